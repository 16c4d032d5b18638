/** Shown if there is no picture: why, and what to do next. */

import type { ComponentChildren } from "preact";
import type { Failure } from "../data/request";
import { askedRows, chooseRowsBy, hasHistory } from "../state/history";
import { poll } from "../state/poll";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import { causeProblem } from "../text/failures";
import { noun, plural } from "../text/numbers";
import { between } from "../text/times";
import { adviceFor } from "./advice";
import { FailedNodes } from "./banners";
import { Icon } from "./parts";
import { SignIn } from "./signin";

/** Returns null if there is a picture to show. */
export function NoPicture() {
  const matrix = store.matrix.value;
  const failure = store.failure.value;
  if (!matrix && failure) return <Failed failure={failure} />;
  if (!matrix) return <Waiting />;
  if (matrix.rows.length === 0 || matrix.columns.length === 0) return <NoTraffic />;
  if (store.shown.value.length === 0) return <NoMatch />;
  return null;
}

function Panel({
  title,
  children,
  tone,
  busy,
}: {
  title: string;
  children?: ComponentChildren;
  tone?: string;
  busy?: boolean;
}) {
  return (
    <section class={`no-picture ${tone ?? ""}`} aria-label={title} aria-busy={busy}>
      <div role={tone ? "alert" : "status"}>
        <h2>{title}</h2>
      </div>
      {children}
    </section>
  );
}

function Failed({ failure }: { failure: Failure }) {
  if (askedRows.value !== "range" && [403, 404, 503].includes(failure.status)) return <NoKeys failure={failure} />;
  const { title, advice, signIn } = adviceFor(failure);
  return (
    <Panel title={title} tone="no-picture-bad">
      <p>{advice}</p>
      {signIn && <SignIn />}
      {failure.fanout && <FailedNodes nodes={failure.fanout.nodes} />}
      <p class="muted">
        {failure.status > 0 ? `HTTP ${failure.status}` : failure.status === 0 ? "no answer" : "no usable answer"}
        {failure.code && ` · ${failure.code}`}
      </p>
      {!signIn && <RetryButton />}
    </Panel>
  );
}

/** Somebody chose "Keys" or "Patterns", but the daemon does not show them. */
function NoKeys({ failure }: { failure?: Failure }) {
  return (
    <Panel title={`There are no ${askedRows.value}s to show`}>
      <p>{failure ? causeProblem(failure) : "The history has none in this time range. Choose another one."}</p>
      <button type="button" class="button button-main" onClick={() => chooseRowsBy("range")}>
        Show ranges
      </button>
    </Panel>
  );
}

function RetryButton() {
  return (
    <button type="button" class="button button-main" onClick={() => void poll()}>
      <Icon name="refresh" />
      <span>Try again</span>
    </button>
  );
}

function Waiting() {
  return (
    <Panel title="Asking all nodes…" busy>
      <div class="skeleton" aria-hidden="true" />
    </Panel>
  );
}

function NoTraffic() {
  if (store.matrix.value?.by !== "range") return <NoKeys />;
  return (
    <Panel title={`No ${noun(store.series.value)} in this time range`}>
      <p>{noTrafficText()}</p>
      {store.range.value.kind !== "all" && (
        <button
          type="button"
          class="button button-main"
          onClick={() => {
            store.range.value = { kind: "all" };
          }}
        >
          Show all data
        </button>
      )}
    </Panel>
  );
}

function noTrafficText(): string {
  const asked = store.range.value;
  const time = asked.kind === "span" ? between(asked.from, asked.to, isUtc()) : "";
  if (store.isFutureRange.value) return `${time} is in the future.`;
  if (store.matrix.value?.columns.length) {
    const next =
      time || asked.kind === "last"
        ? "There may be some outside this time range."
        : "Rows appear with their first traffic.";
    return `The nodes answered, but counted no ${noun(store.series.value)}. ${next} Choose another series, or check that the nodes run with --keyvizEnabled.`;
  }
  if (hasHistory.value) return "Nothing was recorded then. The days below the picture have data.";
  if (time)
    return `The nodes answered, but have no data for ${time}. They forget it after a while, and when they restart.`;
  return `The nodes answered, but have no ${asked.kind === "all" ? "data" : "recent data"}. If they have just started, wait a minute. Otherwise, they may have stopped counting, or the clock of a host is wrong.`;
}

function NoMatch() {
  if (store.openPattern.value && askedRows.value === "key") {
    return (
      <Panel title="No key of this pattern is recorded">
        <p>Only the hottest keys of each window are recorded, and none of these was among them.</p>
      </Panel>
    );
  }
  return (
    <Panel title="No row matches the search">
      <p>
        No key range, bucket or label matches <code>{store.filter.value}</code> (
        {plural(store.matrix.value?.rows.length ?? 0, "row")} searched). To search for bytes, type <code>0x…</code>.
      </p>
      <button
        type="button"
        class="button button-main"
        onClick={() => {
          store.search("");
        }}
      >
        Clear the search
      </button>
    </Panel>
  );
}
