/** The panel on the right: what is hottest, what the leaders carry, the pinned cell and the nodes. */

import { useMemo } from "preact/hooks";
import type { Matrix, NodeStatus } from "../data/matrix";
import { isCurrent, windowMs } from "../data/matrix";
import type { HottestCell } from "../data/stats";
import { hottestCells, recentOf } from "../data/stats";
import { inspect } from "../state/cause";
import type { Command } from "../state/commands";
import { measuredOn, newest, slowest, unmeasured } from "../state/commands";
import { main } from "../state/findings";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import { isHigh, loads, MOST_LEADERS, named } from "../state/unusual";
import { nameOf } from "../text/findings";
import { rangeText, shorten, startText } from "../text/keys";
import { shortNames, without } from "../text/names";
import { countOf, gapText } from "../text/nodes";
import {
  brief,
  bytes,
  COUNTED,
  full,
  isBytes,
  noun,
  percent,
  plural,
  rate,
  rough,
  span,
  unitOf,
} from "../text/numbers";
import { missingNodes } from "../text/signs";
import { minuteAmong } from "../text/times";
import { Banners } from "./banners";
import { PinnedCard } from "./cell";
import { Changes } from "./changes";
import { Line } from "./history";
import { Bar, Card } from "./parts";

export function Side() {
  const matrix = store.matrix.value;
  return (
    <aside class="side" aria-label="Details">
      <Banners />
      <PinnedCard />
      {matrix?.comparison ? (
        <Changes matrix={matrix} />
      ) : (
        <>
          <Hottest />
          <Leaders />
          <Slowest />
        </>
      )}
      <NodesCard />
    </aside>
  );
}

const MOST = 6;

/** From this factor on, the reader wonders why the top of the page has another figure. */
const MUCH_MORE = 1.3;

/** The hottest rows of the whole picture, also those that the zoom or the search hides. */
function Hottest() {
  const matrix = store.matrix.value;
  const hottest = useMemo(() => (matrix ? hottestNow(matrix) : []), [matrix, named.value]);
  if (!matrix || hottest.length === 0) return null;
  const { by, columns, rows, series } = matrix;
  const last = columns[columns.length - 1];
  const isNow =
    !store.isPastRange.value && !store.failure.value && isCurrent(matrix, columns.length - 1, store.daemonTime.value);
  const unit = unitOf(matrix);
  const isShort = hottest.some(({ column }) => missingNodes(matrix, column).nodes);
  const own = named.value.find(({ finding, isNow }) => isNow && finding === main.value);
  const isMore = own && own.count / ((windowMs(matrix) ?? 0) / 1000) > MUCH_MORE * (own.finding.rate ?? 0);
  const note = isShort
    ? "≥ at least: a node is missing"
    : by === "range"
      ? isMore && "Nodes count one SET up to 12 times."
      : by === "key" && "≥ at least";
  const names = hottest.map(({ row }) => without(store.prefix.value, ownRow(row)?.name ?? startText(rows[row])));
  const short = shortNames(names, 21);
  return (
    <Card
      title={isNow ? "Hottest now" : `Hottest at ${minuteAmong(columns, last, isUtc())}`}
      aside={
        <span class="muted" title={by === "range" ? COUNTED[series] : undefined}>
          {isBytes(series) || !windowMs(matrix) ? unit : `${unit}/s`}
        </span>
      }
    >
      <ul class="hottest">
        {hottest.map((cell, nth) => (
          <Hot key={rows[cell.row].id} matrix={matrix} cell={cell} name={short[nth]} />
        ))}
      </ul>
      {note && <p class="muted">{note}</p>}
      {rows.length > hottest.length && (
        <button type="button" class="link" onClick={() => document.querySelector(".below")?.scrollIntoView()}>
          All {full(rows.length)} {by}s
        </button>
      )}
    </Card>
  );
}

/** Single windows have much noise, so a row has its mean of some seconds. But a new hot spot is there at once. */
function hottestNow(matrix: Matrix): HottestCell[] {
  const recent = recentOf(matrix);
  if (matrix.by === "pattern") {
    // One sample in the newest window is no hot spot. What the daemon has found is, and it has its rate since it began.
    const value = (row: number) => (ownRow(row)?.isNow ? (ownRow(row)?.count ?? 0) : recent.rows[row]);
    const all = matrix.rows.map((_, row) => ({ row, column: recent.to - 1, value: value(row) }));
    return hottestOf(all.filter(({ value }) => value > 0));
  }
  const cells = hottestCells(matrix, matrix.rows.keys(), 2 * MOST).map((cell) => {
    const mean = recent.rows[cell.row];
    return cell.value > 2 * mean ? cell : { ...cell, column: recent.to - 1, value: mean };
  });
  return hottestOf(cells);
}

const hottestOf = (cells: HottestCell[]) => cells.sort((a, b) => b.value - a.value).slice(0, MOST);

/** What is unusual in this row alone. */
const ownRow = (row: number) =>
  named.value.find((one) => store.shown.value[one.row] === row && one.rowEnd === one.row + 1);

function Hot({ matrix, cell: { column, row, value }, name }: { matrix: Matrix; cell: HottestCell; name: string }) {
  const described = matrix.rows[row];
  const shown = store.shown.value.indexOf(row);
  const { bound, nodes } = missingNodes(matrix, column);
  const width = windowMs(matrix);
  const perSecond = width ? value / (width / 1000) : value;
  const speed = isBytes(matrix.series)
    ? rate(matrix.series, value, width)
    : perSecond < 10
      ? brief(matrix.by === "range" ? perSecond : rough(perSecond))
      : full(Math.round(perSecond));
  const { y0, y1 } = store.visible.value;
  return (
    <li class={isHigh(row, value) ? "is-hot" : ""}>
      <button
        type="button"
        class="key"
        title={rangeText(described)}
        onClick={() => {
          if (shown < y0 || shown >= y1) store.showAll();
          inspect({ bucket: described.id, time: matrix.columns[column] });
        }}
      >
        {name}
      </button>
      <Line matrix={matrix} row={row} most={48} />
      <span title={nodes}>
        {bound}
        {speed}
      </span>
    </li>
  );
}

/** How long the common commands take now. */
function Slowest() {
  if (slowest.value.length === 0) return null;
  const ms = (values: Command["median_ms"]) => span(newest(values) ?? 0);
  return (
    <Card title="Slowest commands" aside={<span class="muted">median, 99th percentile</span>}>
      <ul class="slowest">
        {slowest.value.slice(0, MOST).map(({ command, median_ms, p99_ms, protocol }) => (
          <li key={`${protocol} ${command}`}>
            <span class="key" title={protocol}>
              {command}
            </span>
            <strong>{ms(median_ms)}</strong>
            <span class="muted">{ms(p99_ms)}</span>
          </li>
        ))}
      </ul>
      {measuredOn.value && (
        <p class="muted">
          Only{measuredOn.value}. {unmeasured.value}
        </p>
      )}
    </Card>
  );
}

/** What each leader carries, with the part of the incident. */
function Leaders() {
  const matrix = store.matrix.value;
  if (!matrix || loads.value.length === 0) return null;
  const isHot = loads.value.some(({ hot }) => hot > 0);
  const what = noun(matrix.series);
  const isOne = loads.value.length > 1 && loads.value.filter(({ share }) => share > 0).length === 1;
  return (
    <Card title={`${what[0].toUpperCase()}${what.slice(1)} by leader`}>
      <ul class="loads">
        {loads.value.slice(0, MOST_LEADERS).map(({ hot, name, share }) => (
          <li key={name}>
            <span>{name}</span>
            <span class="load">
              <Bar share={share} />
              <Bar share={hot} />
            </span>
            <span>{percent(share)}</span>
          </li>
        ))}
      </ul>
      {isOne && matrix.rows.some(({ label }) => label === "redis") && (
        <p class="muted">Redis needs one leader for all keys.</p>
      )}
      {isHot && main.value && (
        <p class="muted">
          Orange: <span class="key">{shorten(nameOf(main.value), 40)}</span>
        </p>
      )}
    </Card>
  );
}

/** How many nodes are listed; the rest is collapsed. Nodes with failures or warnings come first. */
const LISTED = 8;

function NodesCard() {
  const fanout = store.lastFanout.value;
  if (!fanout) return null;
  const coverage = store.coverage.value ?? [];
  // About a recorded time, only those are asked that lack in it.
  const unasked = coverage
    .filter(({ entry, node }) => !fanout.unlisted.includes(node) && !fanout.nodes.some(({ node }) => node === entry))
    .map(({ entry, included, is_member, node }): NodeStatus => {
      const names = entry && entry !== node ? { node: entry, node_id: node } : { node };
      return { ...names, ok: included, role: is_member ? "peer" : "left", reason: "missing" };
    });
  const gapOf = (name: string) => {
    const covered = coverage.find(({ entry, node }) => (entry ?? node) === name);
    return covered?.gaps.length ? gapText(covered, isUtc()) : "";
  };
  const order = ({ node, ok, role, warnings }: NodeStatus) =>
    role === "duplicate" ? 3 : !ok ? 0 : warnings?.length || gapOf(node) ? 1 : 2;
  const lines = [...fanout.nodes, ...unasked]
    .sort((a, b) => order(a) - order(b))
    .map((node) => <NodeLine key={node.node} {...node} gap={gapOf(node.node)} />);
  const rest = lines.slice(LISTED);
  const isRecorded = fanout.expected === 0 || unasked.some(({ role }) => role !== "left");
  return (
    <Card
      title="Nodes"
      aside={
        <span class="muted">
          {isRecorded
            ? coverage.length > 0 && `${countOf(coverage).replace("nodes", "recorded")}`
            : `${fanout.responded} of ${fanout.expected} answered`}
          {store.fanoutIsOld.value && " last time"}
        </span>
      }
    >
      {lines.length === 0 && <p class="muted">None was asked: this time range is in the history.</p>}
      {store.answeredBy.value && <p class="muted">Recorded by {store.answeredBy.value}, which was asked for this.</p>}
      <ul class="nodes">
        {lines.slice(0, LISTED)}
        {fanout.unlisted.length > 0 && <UnlistedLine names={fanout.unlisted.join(", ")} />}
      </ul>
      {rest.length > 0 && (
        <details>
          <summary>{plural(rest.length, "more node")}</summary>
          <ul class="nodes">{rest}</ul>
        </details>
      )}
    </Card>
  );
}

/** The members of the cluster that the daemon does not ask. The banner says what to do. */
function UnlistedLine({ names }: { names: string }) {
  return (
    <li>
      <span class="dot dot-amber" aria-hidden="true" />
      <span class="key node-name" title={names}>
        {names}
      </span>
      <span class="tag tag-amber">not asked</span>
    </li>
  );
}

function NodeLine(line: NodeStatus & { gap: string }) {
  const { node, node_id, ok, role, reason, warnings, duration_ms, bytes: size, rows, gap } = line;
  const figures = [rows !== undefined && plural(rows, "row"), duration_ms !== undefined && span(duration_ms)];
  const old = store.fanoutIsOld.value;
  const tone = old ? "old" : !ok ? "bad" : warnings?.length || gap ? "amber" : "ok";
  return (
    <li>
      <span
        class={`dot dot-${tone}`}
        role="img"
        aria-label={`${ok ? "answered" : "failed"}${old ? " last time" : ""}`}
      />
      <span class="key node-name" title={node}>
        {node}
      </span>
      {node_id && <span class="muted">{node_id}</span>}
      {role !== "peer" && <span class="tag">{role}</span>}
      {!ok && <span class="tag tag-bad">{reason ?? "failed"}</span>}
      <span class="node-figures" title={size === undefined ? undefined : bytes(size)}>
        {figures.filter(Boolean).join(" · ")}
      </span>
      {gap && <span class="node-warning muted">{gap}</span>}
      {warnings?.map(({ code, message }) => (
        <span class="node-warning" key={code}>
          <span class="tag tag-amber">{code}</span> {message}
        </span>
      ))}
    </li>
  );
}
