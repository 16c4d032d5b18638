/** What happened at a certain time: it is marked below the time axis. */

import { computed } from "@preact/signals";
import type { Finding } from "../data/findings";
import { idOf } from "../data/findings";
import type { NodeEvent } from "../data/history";
import type { Series } from "../data/matrix";
import { spacingMs } from "../data/matrix";
import { withClock } from "../text/findings";
import { timeAmong } from "../text/times";
import { known, latest, main, returning } from "./findings";
import type { Note } from "./notes";
import { notes } from "./notes";
import { isUtc } from "./prefs";
import { matrix } from "./store";

export interface TimeEvent {
  /** Unix milliseconds. */
  time: number;
  /** One character. */
  sign: string;
  text: string;
  /** A few words that stand beside the mark if there is room. */
  label?: string;
  finding?: Finding;
  /** What the finding is about. */
  series?: Series;
  note?: Note;
}

const SIGNS: Record<NodeEvent["event"], string> = { joined: "+", left: "−", restarted: "↻" };

const began = (finding: Finding) => ({
  series: finding.series,
  time: finding.since_unix_ms,
  text: withClock(finding.summary, finding, isUtc()),
});

export const entryOf = (finding: Finding): TimeEvent => ({ ...began(finding), finding, sign: "!" });

/** All that happened between the first and the last column, the oldest first. */
export const happened = computed<TimeEvent[]>(() => {
  const current = matrix.value;
  if (!current?.columns.length) return [];
  const { columns, history } = current;
  const [from, to] = [columns[0] - spacingMs(current), columns[columns.length - 1]];
  const at = (time: number, text: string) => ({
    time,
    text: `${text}, ${timeAmong(columns, time, isUtc())}`,
  });
  const all: TimeEvent[] = [
    ...(history?.events ?? []).map(({ event, node, time }) => ({
      ...at(time, `${node} ${event}`),
      label: `${node} ${event}`,
      sign: SIGNS[event],
    })),
    ...notes.value.notes.map((note) => ({
      ...at(note.unix_ms, note.text),
      label: note.text,
      sign: "¶",
      note,
    })),
    ...known.value.map(entryOf),
  ];
  const isShown = ({ time }: TimeEvent) => from <= time && time <= to;
  // The latest answer only knows the last day, and the other one what came in the time of the picture.
  const usual = [...(latest.value?.returning ?? []), ...returning.value]
    .map((finding) => ({ ...began(finding), sign: "=", name: finding.name }))
    .filter(isShown)
    .filter(({ name }, nth, some) => some.findIndex((one) => one.name === name) === nth);
  return [...all.filter(isShown), ...usual].sort((a, b) => a.time - b.time);
});

const isMain = (one: Finding) => main.value && (one === main.value || one.part_of === idOf(main.value));

/** Those with a mark in the picture. The finding at the top of the page has a line of its own, also for its parts. */
export const events = computed(() =>
  happened.value.filter(
    ({ finding, series }) =>
      (!series || series === matrix.value?.series) &&
      (!finding || (!isMain(finding) && finding.kind !== "leader_skew")),
  ),
);
