/** What is unusual in the picture: where, since when, and how much of all traffic it is. */

import { computed } from "@preact/signals";
import { changeShades } from "../data/changes";
import type { Finding } from "../data/findings";
import { idAt, latestColumn, windowMs } from "../data/matrix";
import { drawn } from "../data/parents";
import type { Unusual } from "../data/shades";
import { limitOf, marked } from "../data/shades";
import { meanOf, recentOf } from "../data/stats";
import { affectedBy, findingBlock, hasRows } from "../picture/finding";
import type { Block } from "../picture/marks";
import { nameOf } from "../text/findings";
import { startText } from "../text/keys";
import type { Group } from "../text/names";
import { span } from "../text/numbers";
import { known, latest, main } from "./findings";
import { leaders } from "./leaders";
import * as store from "./store";

/** These change the traffic of all rows. */
const WIDE = ["surge", "drop"];
/** These do not change the traffic. */
const OF_LEADERS = ["leader_skew", "leaders_apart"];

interface Place extends Unusual {
  finding: Finding;
}

/** The warnings about cells of the picture. The one at the top of the page comes first. */
const found = computed<Place[]>(() => {
  const current = store.matrix.value;
  if (!current) return [];
  const { by, rows, series } = current;
  const seconds = (windowMs(current) ?? 0) / 1000;
  const baselines = latest.value?.baselines?.[by === "range" ? series : "patterns"];
  const first = main.value;
  return [...known.value]
    .sort((a, b) => Number(b === first) - Number(a === first))
    .flatMap((finding) => {
      const { kind, severity, unit = "/s", usual_rate = 0 } = finding;
      const isWide = WIDE.includes(kind);
      if (finding.series !== series || severity === "info" || (!isWide && !hasRows(finding, current))) return [];
      const block = findingBlock(finding, current, store.shown.value);
      if (!block || OF_LEADERS.includes(kind)) return [];
      const among = [...rows.keys()].filter(isWide ? () => true : affectedBy(finding, current));
      // Without a baseline, its rows share the usual rate of the finding.
      const share = unit.endsWith("/s") ? usual_rate / among.length : 0;
      const usual = (row: number) => (baselines?.[rows[row].id] ?? share) * seconds;
      const isPale = finding.until_unix_ms !== null && first?.until_unix_ms === null && first.severity === "warning";
      return [{ finding, isPale, rows: among, column: block.column, columnEnd: block.columnEnd, usual }];
    });
});

/** Without those that have less traffic than usual. */
const hot = computed(() => found.value.filter(({ finding }) => finding.kind !== "drop"));

/** The cells of the rows shown: how unusual they are, or how much traffic they have. */
export const cells = computed(() => {
  const current = store.matrix.value;
  if (!current) return new Uint16Array(0);
  const isUnusual = store.scaleName.value === "unusual";
  const all = current.before ? changeShades(current) : isUnusual ? marked(current, hot.value) : current.codes;
  const shown = store.shown.value;
  if (shown.length === current.rows.length && current.by !== "pattern") return all;
  const width = current.columns.length;
  const from = drawn(current, all);
  const out = new Uint16Array(shown.length * width);
  shown.forEach((row, at) => void out.set(from.subarray(row * width, (row + 1) * width), at * width));
  return out;
});

/** Where writes fail, although the traffic of these rows is as usual: the picture has a frame there. */
export const failing = computed<Block | null>(() => {
  const current = store.matrix.value;
  const finding = main.value;
  if (!current || finding?.kind !== "leaders_apart" || finding.severity === "info") return null;
  return finding.series === current.series ? findingBlock(finding, current, store.shown.value) : null;
});

/** Whether a row with this count is a part of a warning that lasts. */
export const isHigh = (row: number, count: number) =>
  hot.value.some((one) => one.finding.until_unix_ms === null && one.rows.includes(row) && count >= limitOf(one, row));

/** If more than this part of all rows is affected, it is visible without additional room. */
const FEW_ROWS = 0.2;
const MOST_NAMES = 5;

/** With its count per window, now or during the incident. */
export interface Named extends Group {
  finding: Finding;
  count: number;
  isNow: boolean;
}

/** In a comparison, what has changed, the largest change first. */
export const changes = computed(() => {
  const { changes = [], pattern_changes } = store.matrix.value?.comparison ?? {};
  // A hot key is in both lists.
  const more = (pattern_changes ?? []).filter(({ bucket_id }) => !changes.some((one) => one.bucket_id === bucket_id));
  const all = [...changes];
  for (const one of more) {
    const at = all.findIndex(({ share = 0 }) => share <= (one.share ?? 0));
    all.splice(at < 0 ? all.length : at, 0, one);
  }
  return all;
});

/** In a comparison, the rows that have changed most. `change` is per second. */
export const changed = computed<(Group & { change: number })[]>(() => {
  const { rows = [] } = store.matrix.value ?? {};
  const found = changes.value.flatMap(({ bucket_id, name, rate, rate_before }) => {
    const row = store.shown.value.findIndex((row) => rows[row].id === bucket_id);
    return row < 0 ? [] : { name, row, rowEnd: row + 1, change: rate - rate_before };
  });
  return found.slice(0, MOST_NAMES);
});

/** Rows that need room and a name. Indices among the rows shown. */
export const named = computed<Named[]>(() => {
  const current = store.matrix.value;
  if (!current || current.comparison) return [];
  const shown = store.shown.value;
  const recent = recentOf(current);
  const isRanges = current.by === "range";
  const out: Named[] = [];
  for (const { column, columnEnd, finding, isPale, rows } of hot.value) {
    const isMany = rows.length > Math.max(shown.length * FEW_ROWS, 1);
    if (isPale || WIDE.includes(finding.kind) || (isMany && current.by !== "pattern")) continue;
    const isNow = columnEnd > latestColumn(current);
    const time =
      isNow && column < recent.to
        ? { from: Math.max(recent.from, column), to: recent.to }
        : { from: column, to: columnEnd };
    const places = rows.map((row) => shown.indexOf(row)).filter((row) => row >= 0);
    for (const row of places.sort((a, b) => a - b)) {
      const last = out.at(-1);
      const count = meanOf(current, shown[row], time);
      if (out.some((one) => one.row <= row && row < one.rowEnd)) continue;
      if (isRanges && last?.rowEnd === row && last.finding === finding) {
        last.rowEnd++;
        last.count += count;
      } else if (out.length < MOST_NAMES) {
        const name = (isRanges && nameOf(finding)) || startText(current.rows[shown[row]]);
        out.push({ finding, name, row, rowEnd: row + 1, count, isNow });
      }
    }
  }
  return out;
});

/**
 * The unusual part of the sum of each column, as far as its rows are in view. Below 0 if traffic is missing. In a comparison,
 * what there is more than at the other time.
 */
export const excess = computed(() => {
  const current = store.matrix.value;
  const out = new Float64Array(current?.columns.length ?? 0);
  if (!current || !store.stats.value) return out;
  const inView = new Set(store.stats.value.all.map(({ row }) => row));
  const { before, values } = current;
  if (before) {
    for (const row of inView)
      for (let column = 0, cell = row * out.length; column < out.length; column++, cell++)
        out[column] += values[cell] - before[cell] || 0;
    return out;
  }
  // Several findings can be about the same row, and about different ones at the same time.
  const places = found.value.map((place) => ({ ...place, rows: place.rows.filter((row) => inView.has(row)) }));
  const counted = new Int32Array(current.rows.length).fill(-1);
  for (let column = 0; column < out.length; column++) {
    for (const { column: from, columnEnd, finding, rows, usual } of places) {
      if (column < from || column >= columnEnd) continue;
      let sum = 0;
      for (const row of rows) {
        if (counted[row] < column) sum += values[row * out.length + column] - usual(row);
        counted[row] = column;
      }
      out[column] += finding.kind === "drop" ? Math.min(sum, 0) : Math.max(sum, 0);
    }
  }
  return out;
});

/** See `Frame.isPale`. */
export const isPaleColumn = computed(() => {
  const strong = found.value.filter(({ isPale }) => !isPale);
  const isCompared = !!store.matrix.value?.before;
  return (at: number) => !isCompared && !strong.some(({ column, columnEnd }) => column <= at && at < columnEnd);
});

/** How far the pass through all keys is that the top of the page is about. Null if that is not clear. */
export const scanned = computed<{ part: number; left: string } | null>(() => {
  const current = store.matrix.value;
  const scan = found.value.find(({ finding }) => finding === main.value && finding.kind === "scan");
  if (!current || !scan || current.by !== "range" || scan.finding.until_unix_ms !== null) return null;
  const { column, rows, usual } = scan;
  const newest = recentOf(current).to - 1;
  const hottest = (at: number) => {
    const more = rows.map((row) => current.values[row * current.columns.length + at] - usual(row));
    return more.indexOf(Math.max(...more));
  };
  const [first, now] = [column, newest].map((at) => hottest(at) / Math.max(rows.length - 1, 1));
  // It can also begin with the last key.
  const part = first < 0.5 ? now : 1 - now;
  const passed = current.columns[newest] - scan.finding.since_unix_ms;
  return part > 0.1 && part < 0.99 ? { part, left: span(roundToMinute((passed * (1 - part)) / part)) } : null;
});
const roundToMinute = (ms: number) => Math.max(Math.round(ms / 60_000), 1) * 60_000;

/** More leaders than this are not listed. */
export const MOST_LEADERS = 8;

export interface Load {
  /** The leader, or the Raft group if its leader is not known. */
  name: string;
  /** Of all traffic, from 0 to 1. */
  share: number;
  /** The part of the incident at the top of the page. */
  hot: number;
}

/**
 * What each leader carries now, by its name. Nodes don't tell the Raft groups of single keys. Where that leaves out 1% of
 * the traffic, which is what the page rounds to, there is no list: its shares would be too small.
 */
export const loads = computed<Load[]>(() => {
  const current = store.matrix.value;
  if (!current?.groups) return [];
  const { rows, to, total } = recentOf(current);
  const own = hot.value.find(({ finding }) => finding === main.value && finding.until_unix_ms === null);
  const known = new Map<string, Load>();
  let unknown = 0;
  for (const { id } of leaders.value.values()) if (id) known.set(id, { name: id, share: 0, hot: 0 });
  rows.forEach((count, row) => {
    if (count === 0) return;
    const group = idAt(current.groups, row * current.columns.length + to - 1);
    if (!group) {
      unknown += count;
      return;
    }
    const name = leaders.value.get(group)?.id || `group ${group}`;
    const load = known.get(name) ?? { name, share: 0, hot: 0 };
    known.set(name, load);
    load.share += count / total;
    if (own?.rows.includes(row)) load.hot += Math.max(count - own.usual(row), 0) / total;
  });
  if (unknown > total / 100) return [];
  // Nodes that lead nothing, if there is room for all.
  const ids = (store.lastFanout.value?.nodes ?? []).flatMap(({ node_id, role }) =>
    node_id && role !== "duplicate" ? [node_id] : [],
  );
  if (leaders.value.size > 0 && ids.length <= MOST_LEADERS)
    for (const id of ids) if (!known.has(id)) known.set(id, { name: id, share: 0, hot: 0 });
  return [...known.values()].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
});

/** The leader with the most traffic. */
export const busiest = computed<Load | undefined>(() => [...loads.value].sort((a, b) => b.share - a.share)[0]);
