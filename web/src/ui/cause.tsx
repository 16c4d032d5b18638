/** Shows where the traffic of the pinned cell comes from: the nodes' parts and the hot keys. */

import type { ComponentChildren } from "preact";
import type { CellReport, HotKeys } from "../data/cause";
import { nodeParts } from "../data/cause";
import type { Failure } from "../data/request";
import { cause, inspect } from "../state/cause";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import { keyLines, missingText, SHAPES } from "../text/cause";
import { causeProblem } from "../text/failures";
import { shorten } from "../text/keys";
import { gapTexts } from "../text/nodes";
import { full, percent, rate } from "../text/numbers";
import { zoned } from "../text/times";
import { Bar } from "./parts";

/** How many nodes or keys are listed; the rest is collapsed. */
const LISTED = 5;

/** The nodes know only whole columns. */
const columnTime = (time: number) => store.matrix.peek()?.columns[store.pinnedCell.peek()?.column ?? -1] ?? time;

export function Cause() {
  const cell = store.pinned.value;
  const asked = cause.value;
  if (!cell) return null;
  if (asked?.cell !== cell || asked.series !== store.matrix.value?.series) {
    return (
      <button type="button" class="button cause" onClick={() => inspect({ ...cell, time: columnTime(cell.time) })}>
        Show its nodes and hot keys
      </button>
    );
  }
  const { keys, report, series } = asked;
  return (
    <>
      <Part title="Counted by">
        {!report && <Asking />}
        {report && ("json" in report ? <Nodes report={report.json} /> : <p>{causeProblem(report.failure)}</p>)}
      </Part>
      <Part title="Hot keys">
        {series !== "writes" && <p class="muted">Nodes know hot keys only for writes. Choose “Writes” to see them.</p>}
        {series === "writes" && !keys && <Asking />}
        {keys && ("json" in keys ? <Keys keys={keys.json} time={cell.time} /> : <p>{keysProblem(keys.failure)}</p>)}
      </Part>
    </>
  );
}

function Part({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <section class="cause" aria-label={title}>
      <h3>{title}</h3>
      {children}
    </section>
  );
}

const keysProblem = (failure: Failure) =>
  failure.code === "no_snapshot" ? "No hot keys are known for this range and time." : causeProblem(failure);

const Asking = () => <p class="muted">Asking the nodes…</p>;

const ONLY_HISTORY = "The nodes’ own counts are not kept in the history.";

function Nodes({ report }: { report: CellReport }) {
  const { fanout, value } = report;
  const parts = nodeParts(report);
  const ids = new Map(fanout.nodes.map(({ node, node_id }) => [node, node_id]));
  return (
    <>
      <Shares
        lines={parts.map(({ node, counted, repeated }) => ({
          name: node,
          more: ids.get(node) ?? "",
          figures: full(counted),
          share: value > 0 ? counted / value : 0,
          note: repeated > 0 ? `and ${full(repeated)} that another node also reported` : "",
        }))}
      />
      {store.nodeShown.value && <p class="muted">All nodes together: {full(value)}.</p>}
      {parts.length === 0 && <p class="muted">{value > 0 ? ONLY_HISTORY : "No node counted anything here."}</p>}
      <Missing text={missingText(fanout)} />
    </>
  );
}

function Keys({ keys, time }: { keys: HotKeys; time: number }) {
  const lines = keyLines(keys);
  const all = keys.total_requests && rate("writes", keys.total_requests, keys.step_ms ?? null);
  const at = Date.parse(keys.snapshot_at);
  const [title, meaning] = SHAPES[keys.shape];
  return (
    <>
      {at > time && (
        <p class="cause-older">
          These keys are from {zoned(at, isUtc())}, not from the time of this cell. Nodes know them only for their
          newest window.
        </p>
      )}
      {lines.length > 0 ? (
        <p>
          <strong>{title}</strong> {meaning}
        </p>
      ) : (
        <p class="muted">The nodes recorded no keys here.</p>
      )}
      <Shares lines={lines} />
      {lines.length > 0 && (
        <p class="muted">
          {all ? `Of about ${all} requests per second` : "Estimates"}: each key has at least this share.
        </p>
      )}
      <Missing text={missingText(keys.fanout) || gapTexts(keys.coverage, isUtc()).join(". ")} />
    </>
  );
}

const Missing = ({ text }: { text: string }) => (text ? <p class="cause-older">{text}</p> : null);

interface ShareLine {
  name: string;
  more?: string;
  figures?: string;
  /** From 0 to 1. */
  share: number;
  note?: string;
}

/** The largest shares, each with a bar. */
function Shares({ lines }: { lines: ShareLine[] }) {
  const rest = lines.slice(LISTED);
  return (
    <>
      <ul class="shares">{lines.slice(0, LISTED).map(Share)}</ul>
      {rest.length > 0 && (
        <details>
          <summary>{full(rest.length)} more</summary>
          <ul class="shares">{rest.map(Share)}</ul>
        </details>
      )}
    </>
  );
}

function Share({ name, more, figures, share, note }: ShareLine) {
  return (
    <li key={name}>
      <span class="share-name">
        <span class="key" title={name}>
          {shorten(name, 64)}
        </span>
        {more && <span class="muted"> {more}</span>}
      </span>
      <span class="share-figures">
        {figures && <span class="muted">{figures}</span>} {percent(share)}
      </span>
      <Bar share={share} />
      {note && <span class="muted share-note">{note}</span>}
    </li>
  );
}
