/** The "Configuration" view: the active values, where each comes from, and the state of each peer. */

import { useState } from "preact/hooks";
import type { Config, MemberSource, Peer } from "../state/config";
import { config, configAt, configFailure, isFailing } from "../state/config";
import { isUtc } from "../state/prefs";
import { csrfToken, signOut } from "../state/session";
import * as store from "../state/store";
import { plural, span } from "../text/numbers";
import { zoned } from "../text/times";
import { adviceFor } from "./advice";
import { Card, LongText, Pairs, Table, useKeptFocus } from "./parts";
import { SignIn } from "./signin";

export function ConfigView() {
  const current = config.value;
  const failure = configFailure.value;
  const box = useKeptFocus<HTMLElement>();
  if (!current && !failure) return <p class="no-picture muted">Asking the daemon…</p>;
  const explained = failure && adviceFor(failure);
  const at = configAt.value + store.clockOffset.value;
  return (
    <main class="config" ref={box} tabIndex={-1}>
      {explained && (
        <section class={current ? "banner banner-bad" : "no-picture no-picture-bad"} aria-label={explained.title}>
          <div>
            <div role="alert">
              <h2>{explained.title}</h2>
              <p>{explained.advice}</p>
              {current && <p>The values below are from {zoned(at, isUtc())}.</p>}
            </div>
            {explained.signIn && <SignIn />}
          </div>
        </section>
      )}
      {current && (
        <>
          <Running current={current} />
          <Pending current={current} />
          <Peers peers={current.peers ?? []} />
          <Members sources={current.membership ?? []} />
          <Adjusted current={current} />
          <Values current={current} />
        </>
      )}
    </main>
  );
}

function Running({ current }: { current: Config }) {
  const attempt = current.last_attempt;
  const old = configFailure.value !== null;
  const { counts, source, watch } = current;
  return (
    <Card
      title={`Generation ${current.generation}`}
      aside={
        <span class={`pill ${old ? "" : attempt?.ok === false ? "pill-bad" : "pill-ok"}`}>
          {attempt?.ok === false ? "last edit rejected" : old ? "was active" : "active"}
        </span>
      }
    >
      {attempt?.ok === false && (
        <div class="banner banner-bad" role="alert">
          <div>
            <strong>The last edit was rejected. Generation {current.generation} stays active.</strong>
            <ul class="problems">
              {attempt.errors?.map((problem) => (
                <li key={`${problem.line}:${problem.column}:${problem.message}`}>
                  {problem.line && (
                    <span class="key">
                      line {problem.line}
                      {problem.column && `, column ${problem.column}`}
                    </span>
                  )}
                  {problem.key && <span class="key">{problem.key}</span>}
                  <span>{problem.message}</span>
                </li>
              ))}
            </ul>
          </div>
        </div>
      )}
      {watch?.lost?.map((path) => (
        <p key={path} class="banner banner-bad" role="alert">
          Edits of {path} don't arrive: it is mounted, and was replaced on the host. Restart the container.
        </p>
      ))}
      <Pairs
        pairs={[
          [
            "File",
            source ? (
              <>
                <span class="key">{source.path}</span> <span class="muted">found by {source.found_by}</span>
              </>
            ) : (
              "none: another program embeds this daemon and configures it"
            ),
          ],
          ["SHA-256", source && <span class="key hash">{source.sha256}</span>],
          ["Active since", when(current.loaded_at)],
          [
            "Last attempt",
            attempt && `${attempt.ok ? "applied" : "rejected"} (${attempt.trigger}), ${when(attempt.at)}`,
          ],
          [
            "Attempts",
            counts && `${counts.applied} applied, ${counts.rejected} rejected, ${counts.unchanged} unchanged`,
          ],
          ["Watching", watch && `by ${watch.mode}: ${watch.paths.join(", ")}`],
          ["Session", csrfToken() && <SignOut />],
        ]}
      />
    </Card>
  );
}

function SignOut() {
  const [problem, setProblem] = useState("");
  return (
    <>
      <button type="button" class="link" onClick={async () => setProblem(await signOut())}>
        Sign out
      </button>{" "}
      <span role="alert">{problem}</span>
    </>
  );
}

function Pending({ current }: { current: Config }) {
  const pending = current.pending_restart ?? [];
  if (pending.length === 0) return null;
  return (
    <Card title="Waits for a restart" aside={<span class="pill pill-amber">{plural(pending.length, "key")}</span>}>
      <Table
        label="Keys that wait for a restart"
        heads={["Key", "Running", "On disk"]}
        rows={pending.map(({ key, running, on_disk }) => [key, valueText(running), valueText(on_disk)])}
      />
    </Card>
  );
}

function Adjusted({ current: { adjusted = [] } }: { current: Config }) {
  if (adjusted.length === 0) return null;
  return (
    <Card title="Adjusted by the daemon">
      <Table
        label="Values that the daemon has adjusted"
        heads={["Key", "Configured", "In use", "Why"]}
        rows={adjusted.map(({ key, configured, in_use, why }) => [
          key,
          valueText(configured),
          in_use === null ? "nothing" : valueText(in_use),
          why,
        ])}
      />
    </Card>
  );
}

function Values({ current }: { current: Config }) {
  const tables = Object.entries(current.effective ?? {});
  return (
    <Card title="Effective values" aside={<span class="muted">and where each comes from</span>}>
      <div class="values">
        {tables.map(([table, keys]) => (
          <table class="table" key={table}>
            <caption>[{table}]</caption>
            <thead class="sr-only">
              <tr>
                <th scope="col">Key</th>
                <th scope="col">Value</th>
                <th scope="col">Origin</th>
              </tr>
            </thead>
            <tbody>
              {Object.entries(keys).map(([key, value]) => {
                const origin = current.origins?.[`${table}.${key}`] ?? "";
                return (
                  <tr key={key} class={origin === "default" ? "is-default" : ""}>
                    <th scope="row" class="key">
                      {key}
                    </th>
                    <td class="key value">{valueText(value)}</td>
                    <td class="origin">{originText(origin)}</td>
                  </tr>
                );
              })}
            </tbody>
          </table>
        ))}
      </div>
    </Card>
  );
}

function valueText(value: unknown): string {
  if (value === "") return "—";
  if (Array.isArray(value)) return value.length === 0 ? "—" : value.map(valueText).join(", ");
  return typeof value === "string" ? value : JSON.stringify(value);
}

function originText(origin: string): string {
  const line = /^file:(\d+)$/.exec(origin);
  return line ? `line ${line[1]}` : origin;
}

/** How the daemon found a peer. */
const FROM = { file: "fanout.peers", dns: "DNS", raft: "membership.raft" };

function Peers({ peers }: { peers: Peer[] }) {
  const failing = peers.filter(isFailing).length;
  const count = peers.length === 1 ? "1 entry" : `${peers.length} entries`;
  return (
    <Card title="Peers" aside={<span class="muted">{failing ? `${count}, ${failing} failing` : count}</span>}>
      {peers.length === 0 ? (
        <p class="muted">
          There are no peers, so the heat map shows only the local node. List all nodes in <code>fanout.peers</code>, or
          set <code>membership.raft = ["auto"]</code> to find them.
        </p>
      ) : (
        <Table
          label="Peers, their breakers and their last answers"
          heads={["Entry", "From", "Role", "Breaker", "Last success", "Last error"]}
          rows={peers.map(cellsOf)}
        />
      )}
    </Card>
  );
}

function cellsOf(peer: Peer) {
  const { addresses, breaker, consecutive_failures: failures, entry, from, last_error: error, role, url, why } = peer;
  const isBad = isFailing(peer);
  const tone = breaker !== "closed" ? "tag-bad" : failures > 0 ? "tag-amber" : "tag-ok";
  return [
    <>
      <span class="key" title={url}>
        {entry}
      </span>
      <span class="under muted">{addresses?.join(", ")}</span>
    </>,
    FROM[from],
    <>
      <span class="tag">{role}</span>
      <span class="under muted">{why}</span>
    </>,
    <>
      <span class={`tag ${tone}`}>{breaker.replace("_", " ")}</span>
      {failures > 0 && <span class="under muted">{plural(failures, "failure")} in a row</span>}
    </>,
    when(peer.last_success),
    error ? (
      <div class={isBad ? "" : "muted"}>
        <span class={`tag ${isBad ? "tag-bad" : ""}`}>{error.reason}</span> <LongText text={error.message} />
        <span class="under muted">
          {when(error.at)}
          {!isBad && ", answers again"}
        </span>
      </div>
    ) : (
      "none"
    ),
  ];
}

/** The members of the cluster, and where the daemon has read them. */
function Members({ sources }: { sources: MemberSource[] }) {
  if (sources.length === 0) return null;
  return (
    <Card title="Members of the cluster" aside={<span class="muted">{plural(sources.length, "source")}</span>}>
      <Table
        label="Sources of the member list, and the members"
        heads={["Source", "State", "Members read", "Members"]}
        rows={sources.map(({ at, error, members, ok, source }) => [
          <span class="key">{source}</span>,
          <>
            <span class={`tag ${ok ? "tag-ok" : "tag-bad"}`}>{ok ? "ok" : "failed"}</span>{" "}
            {error && <LongText text={error} />}
          </>,
          when(at),
          members.length === 0
            ? "none"
            : members.map(({ node_id, address, url }) => (
                <div key={node_id}>
                  <span class="key">{node_id}</span>{" "}
                  <span class="muted">{url ? `${address}, admin address ${url}` : address}</span>
                </div>
              )),
        ])}
      />
    </Card>
  );
}

/** For example "2 min ago (2026-12-17 08:12:30 UTC)". "never" if there is no time. */
function when(text: string | null | undefined): string {
  const at = Date.parse(text ?? "");
  if (Number.isNaN(at)) return "never";
  return `${span(Math.max(store.daemonTime.value - at, 0))} ago (${zoned(at, isUtc())})`;
}
