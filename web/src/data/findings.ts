/** What is unusual in the traffic, as the daemon says it. */

import type { HotKeys } from "./cause";
import type { Series } from "./matrix";

/** What a finding is about. */
export type Subject =
  /** `key` is base64. */
  | { kind: "key"; key: string; name: string }
  | { kind: "pattern"; pattern: string; name: string }
  | { kind: "ranges"; name: string }
  | { kind: "command"; command: string }
  | { kind: "table"; table: string }
  | { kind: "node"; id: string }
  | { kind: "cluster" };

/** Older daemons and their saved incidents lack the optional fields. Then the page shows the `summary`. */
export interface Finding {
  /** For example `hot_range`. A newer daemon may know more kinds. */
  kind: string;
  severity: "warning" | "info";
  series: Series;
  /** The start of the first unusual window. */
  since_unix_ms: number;
  /** Null while it lasts. */
  until_unix_ms: number | null;
  /** Base64. Empty if the range has no first or last key, or if the whole series is affected. */
  start: string;
  end: string;
  /** The affected rows. Empty if the whole series is affected. */
  bucket_ids: string[];
  /** What is affected, as people call it. Empty if it is the whole series. */
  name?: string;
  /** Of the series, from 0 to 1. */
  share: number;
  subject?: Subject;
  /** The answer in large letters. `title` says what kind of incident it is. */
  headline?: { title: string; before: string; subject: string; after: string };
  /** What clients notice. */
  effect?: string | null;
  first_step?: string;
  /** The daemon did not look beyond `until_unix_ms`. */
  may_still_last?: boolean;
  /** During the finding and before. */
  rate?: number;
  usual_rate?: number;
  /** Of both, such as `requests/s` or `ms`. Empty if it has no rate. */
  unit?: string;
  raft_group_id: number | null;
  leader: string | null;
  /** Null if not known. */
  shape: HotKeys["shape"] | null;
  /** As text, the hottest first. */
  top_keys: string[];
  /** The same keys as people call them. */
  top_names?: string[];
  /** The id of a more important finding about the same incident. */
  part_of?: string | null;
  summary: string;
  advice: { text: string; command: string | null }[];
}

export interface Findings {
  generated_at: string;
  /** All nodes are in the data. */
  complete: boolean;
  /** The most important first. */
  findings: Finding[];
  /** What comes each day or each week, at its latest time. Older daemons don't say it. */
  returning?: Finding[];
  /** Null if no node has restarted. Older daemons don't say it. */
  restarts?: { summary: string; since_unix_ms: number } | null;
  /** What to say if no warning lasts. If it is not `known`, this is no all-clear. */
  quiet?: { known: boolean; text: string };
  /** The usual count per second of each row, by its id: for each series, and for `patterns`. */
  baselines?: Record<string, Record<string, number> | undefined>;
}

/** Without a time range, the daemon looks at the last 24 hours. */
export const USUAL_MS = 86_400_000;

/** For this long, what has ended stays at the top of the page. */
const RECENT_MS = 3_600_000;

/** What the top of the page is about: what needs attention now, or what has just ended, or what may be normal. */
export function headlineOf({ findings, generated_at }: Findings): Finding | undefined {
  const now = Date.parse(generated_at);
  const lasting = findings.filter(({ until_unix_ms }) => until_unix_ms === null);
  const isUrgent = ({ severity }: Finding) => severity === "warning";
  const ended = findings
    .filter((one) => isUrgent(one) && !one.part_of && (one.until_unix_ms ?? 0) > now - RECENT_MS)
    .sort((a, b) => (b.until_unix_ms ?? 0) - (a.until_unix_ms ?? 0));
  // What needs no attention is the answer only if the picture can show it.
  const hasRows = ({ bucket_ids, subject }: Finding) => bucket_ids.length > 0 || isAboutKeys(subject);
  return lasting.find(isUrgent) ?? ended[0] ?? lasting.find(hasRows);
}

/** Nodes count no cells for large reads such as `HGETALL` and `Scan`, so no series shows them better than another. */
export const isInCells = ({ kind }: Finding) => kind !== "costly";

export const isAboutKeys = (subject?: Subject) => ["key", "pattern", "table"].includes(subject?.kind ?? "");

/** `kind:series:since`, then its first row, if it has one. */
export const idOf = ({ kind, series, since_unix_ms, bucket_ids }: Finding) =>
  [kind, series, since_unix_ms, ...bucket_ids.slice(0, 1)].join(":");

/** How links name a finding. Hot keys of one range can share an id, and so can nodes. Then `~` and its name follow. */
export function linkOf(finding: Finding, all: Finding[]): string {
  const id = idOf(finding);
  return all.some((one) => one.name !== finding.name && idOf(one) === id) ? `${id}~${finding.name}` : id;
}

/** The start can move a little, for example when a slow node reports, or when the history has longer windows. */
const SHIFT_MS = 1_200_000;

/** The finding of a link. If the link has no time, as those from alerts, it is the most important one. */
export function findingOf(all: Finding[], link: string): Finding | undefined {
  const [id, name] = link.split(/~(.*)/s);
  if (name === undefined) return withId(all, id);
  const named = all.filter((one) => one.name === name);
  // Who may not see user keys gets their ranges.
  const ranges = all.filter(({ subject }) => subject?.kind === "ranges");
  return withId(named, id) ?? withId(ranges, id);
}

function withId(all: Finding[], id: string): Finding | undefined {
  const [kind, series, since, ...row] = id.split(":");
  const isSame = ({ bucket_ids }: Finding) => row.length === 0 || bucket_ids.includes(row.join(":"));
  const same = all.filter((one) => one.kind === kind && one.series === series && isSame(one));
  if (!since) return same.find(({ until_unix_ms }) => until_unix_ms === null) ?? same[0];
  const shift = ({ since_unix_ms }: Finding) => Math.abs(since_unix_ms - Number(since));
  const nearest = (among: Finding[]) =>
    among.filter((one) => shift(one) <= SHIFT_MS).sort((a, b) => shift(a) - shift(b))[0];
  // Later windows can show that a hot range is one hot key. Then the link of an alert still leads to the same incident.
  return nearest(same) ?? (row.length > 0 ? nearest(all.filter(isSame)) : undefined);
}
