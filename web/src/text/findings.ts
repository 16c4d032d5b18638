/** Texts about findings. */

import type { Finding, Findings } from "../data/findings";
import { USUAL_MS } from "../data/findings";
import type { Series } from "../data/matrix";
import { noun, percent, rate, span } from "./numbers";
import { minuteAmong, zone } from "./times";

/** The answer in large letters. `subject` is what is hot. */
export interface Answer {
  /** What kind of incident it is, in two or three words. */
  kind: string;
  before: string;
  subject: string;
  after: string;
}

/** How a sentence about each kind is made. The texts have a present and a past form. */
type Say = (finding: Finding, is: (now: string, past: string) => string) => Answer;

const gets: Say = ({ kind, name = "", series, shape, share, top_names = [] }, is) => {
  if (kind === "hot_range" && shape === "one_key" && top_names[0]) {
    const after = ` and its neighbours ${is("get", "had")} ${percent(share)} of all ${noun(series)}`;
    return { kind: "One hot key", before: "", subject: top_names[0], after };
  }
  const [, keys = "", subject] = /^(keys that begin with )?(.*)$/s.exec(name) ?? [];
  const verb = keys || subject.startsWith("the keys ") ? is("get", "had") : is("gets", "had");
  return {
    kind: kind === "hot_key" ? "One hot key" : keys ? "Hot keys" : "One hot place",
    before: keys && `K${keys.slice(1)}`,
    subject,
    after: ` ${verb} ${percent(share)} of all ${noun(series)}`,
  };
};

/** "the keys from u on" looks cut off where the line ends. */
const laterKeys = (name: string) => name.replace(/^the keys from (.+) on$/, "$1 and all keys after it");

/** For example " on n1", if only some nodes tell their requests. */
const where = (summary: string) =>
  /(?:requests|all reads)( on .+?)(?: have failed| failed|\. )/.exec(summary)?.[1] ?? "";

const isWrite = (series: Series) => series.startsWith("write");

const SENTENCES: Record<string, Say> = {
  hot_key: gets,
  hot_range: gets,
  moving: ({ name = "" }, is) => ({
    kind: "One hot place",
    before: `Many new keys ${is("are", "were")} written in `,
    subject: name,
    after: "",
  }),
  scan: ({ name = "", series }, is) => ({
    kind: isWrite(series) ? "An import?" : "A backup?",
    before: `A client ${isWrite(series) ? is("writes", "wrote") : is("reads", "has read")} `,
    subject: laterKeys(name),
    after: ", one after the other",
  }),
  surge: ({ rate = 0, series, usual_rate = 0 }, is) => ({
    kind: "Much more traffic",
    before: `All ${noun(series)} ${is("are", "were")} `,
    subject: `${Number((rate / usual_rate).toPrecision(2))} times`,
    after: " as high as usual",
  }),
  drop: ({ rate = 0, series, usual_rate = 0 }, is) => ({
    kind: "Much less traffic",
    before: `All ${noun(series)} ${is("are", "were")} at `,
    subject: percent(rate / usual_rate),
    after: " of their usual rate",
  }),
  hot_reads: ({ name = "", share, summary }, is) => ({
    kind: "Many more reads",
    before: "",
    subject: name,
    after: ` ${is("has", "had")} ${percent(share)} of all reads${where(summary)}`,
  }),
  errors: ({ name, share, summary }, is) => ({
    kind: "Clients get errors",
    before: "",
    subject: percent(share),
    after: ` of all ${name} requests${where(summary)} ${is("fail", "failed")}`,
  }),
  slow: ({ name = "" }, is) => ({
    kind: "Slow",
    before: `Clients ${is("wait", "waited")} longer for `,
    subject: name,
    after: "",
  }),
  leader_skew: ({ leader, series, share }, is) => ({
    kind: "One busy leader",
    before: "",
    subject: leader ?? "One node",
    after: ` ${is("handles", "handled")} ${percent(share)} of all ${noun(series)}`,
  }),
  leaders_apart: ({ name = "", severity }, is) => ({
    kind: "Wrong leader",
    before: `Redis writes ${severity === "info" ? is("would fail", "would have failed") : is("fail", "failed")} on `,
    subject: laterKeys(name),
    after: "",
  }),
};

/** Nothing if only the daemon's own sentence says it: the kind is new, or an older daemon does not send the name. */
export function answerOf(finding: Finding): Answer | undefined {
  const { kind, until_unix_ms } = finding;
  const needsRates = kind === "surge" || kind === "drop";
  const isKnown = needsRates ? finding.usual_rate : finding.name || kind === "leader_skew";
  const say = Object.hasOwn(SENTENCES, kind) && isKnown ? SENTENCES[kind] : null;
  return say?.(finding, (now, past) => (until_unix_ms === null ? now : past));
}

/** What clients notice of it, and why. Large letters don't say that. */
export function effectOf({ kind, summary }: Finding): string | undefined {
  if (kind === "slow") return summary;
  const [, fail, why] =
    /(SET.+ fail(?:ed)?) on .+(Redis needs .*)$/s.exec(kind === "leaders_apart" ? summary : "") ?? [];
  if (why) return `${fail} there. ${why}`;
  return /(Since then,|During this time,|Clients (of .+ )?wait|Not measured on|This alone).*$/s.exec(summary)?.[0];
}

/** For example "since 02:51, for 25 min", or "02:51 – 03:10". */
export function timeText(
  { since_unix_ms: since, until_unix_ms: until }: Pick<Finding, "since_unix_ms" | "until_unix_ms">,
  now: number,
  utc: boolean,
): string {
  const at = (time: number) => minuteAmong([time, now], time, utc);
  return until === null
    ? `since ${at(since)} ${zone(utc, since)}, for ${roughly(now - since)}`
    : `${at(since)} – ${at(until)} ${zone(utc, since)}`;
}

/** The same, but for example "Ended 2 min ago. It began at 02:51, and lasted 14 min". */
export function whenText(finding: Finding, now: number, utc: boolean): string {
  const { since_unix_ms: since, until_unix_ms: until } = finding;
  if (until === null) return timeText(finding, now, utc);
  const at = `${minuteAmong([since, now], since, utc)} ${zone(utc, since)}`;
  const [ended, least] = isCut(finding) ? ["", "at least "] : [`Ended ${roughly(now - until)} ago. `, ""];
  return `${ended}It began at ${at}, and lasted ${least}${roughly(until - since)}`;
}

/** Whether the daemon did not look at the time after it, so that it may still last. */
export const isCut = ({ summary }: Finding) => summary.includes("was still so");

/** Seconds matter only in the first minute. */
const roughly = (ms: number) => span(ms < 60_000 ? Math.max(ms, 1000) : Math.round(ms / 60_000) * 60_000);

/** Its rate now and before. Empty if the daemon does not say it. */
export function ratesOf(finding: Finding): [now: string, usual: string] {
  const { rate: now = 0, series, until_unix_ms, usual_rate = 0 } = finding;
  const then = until_unix_ms === null ? "" : "then, ";
  return now || finding.kind === "drop"
    ? [
        rate(series, now, 1000).replace("/s", finding.kind === "errors" ? " errors/s" : "/s"),
        `${then}usually ${usual_rate ? rate(series, usual_rate, 1000) : "none"}`,
      ]
    : ["", ""];
}

/** The daemon writes times in UTC. The page has only one clock, so they become its own. */
export function withClock(text: string, { since_unix_ms }: Pick<Finding, "since_unix_ms">, utc: boolean): string {
  if (utc) return text;
  return text.replace(/\b(\d\d):(\d\d) UTC\b/g, (_, hours, minutes) => {
    const time = new Date(since_unix_ms).setUTCHours(hours, minutes);
    return minuteAmong([time], time, false);
  });
}

const NO_HELP = /not? help/;
/** About three lines. */
const BRIEF = 130;

/** The first thing to do, in one or two whole sentences if they are short, and why something else does not help. */
export function briefly(text: string): [what: string, more: string] {
  const [first, ...rest] = (text.replace(/ \([^)]*\)/g, "").match(/.+?[.!?](?= |$)/g) ?? [text]).map((one) =>
    one.trim(),
  );
  const short = (sentence: string) => sentence.replace(/: .*$/, ".");
  const second = rest[0] && !NO_HELP.test(rest[0]) ? ` ${short(rest[0])}` : "";
  const what = [first + second, short(first) + second, first].find(({ length }) => length <= BRIEF) ?? short(first);
  const more = rest.find((sentence) => NO_HELP.test(sentence)) ?? "";
  return [what, short(more).replace(/ help, because .*/, " help.")];
}

/**
 * What was looked at, and for how long it has been as usual: since the last finding ended, or as far as we can look back.
 *
 * @param oldest the oldest data that we know of
 * @param hasTimes the nodes also tell how long commands take, and how many fail
 */
export function quietText(
  { findings, generated_at }: Findings,
  oldest: number,
  hasTimes: boolean,
  utc: boolean,
): string {
  const now = Date.parse(generated_at);
  const ended = Math.max(0, ...findings.map(({ until_unix_ms }) => until_unix_ms ?? 0));
  const since = Math.max(oldest, ended);
  const at = `${minuteAmong([since, now], since, utc)} ${zone(utc, since)}`;
  const why = since === ended ? "the last incident ended" : "recording began";
  const time = since > now - USUAL_MS ? `since ${at}, when ${why}` : "for 24 hours";
  const what = hasTimes ? "Reads, writes, bytes, errors and response times" : "Reads, writes and bytes";
  return `${what} have been as usual ${time}.`;
}
