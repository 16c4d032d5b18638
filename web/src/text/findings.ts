/** Texts about findings. */

import type { Finding } from "../data/findings";
import { bytes, figure, span } from "./numbers";
import { minuteAmong, zone } from "./times";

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
  const [ended, least] = finding.may_still_last ? ["", "at least "] : [`Ended ${roughly(now - until)} ago. `, ""];
  return `${ended}It began at ${at}, and lasted ${least}${roughly(until - since)}`;
}

/** Seconds matter only in the first minute. */
const roughly = (ms: number) => span(ms < 60_000 ? Math.max(ms, 1000) : Math.round(ms / 60_000) * 60_000);

/** Most rates are estimates, so a third digit would only be noise. */
const plain = (value: number) => figure(value < 100 ? Number(value.toPrecision(2)) : value);

/** Its rate now with its unit, and the usual one. Empty if the daemon does not say it. */
export function ratesOf({ rate = 0, unit = "", until_unix_ms, usual_rate = 0 }: Finding): [now: string, usual: string] {
  if (!unit) return ["", ""];
  const text = (value: number) => withUnit(value, unit);
  const usual = usual_rate ? (unit.startsWith("bytes") ? text : plain)(usual_rate) : "none";
  return [text(rate), `${until_unix_ms === null ? "" : "then, "}usually ${usual}`];
}

/** For example `527 requests/s` or `1.20 MiB/s`. */
export const withUnit = (value: number, unit: string) =>
  unit.startsWith("bytes") ? bytes(value) + unit.slice(5) : `${plain(value)} ${unit}`;

/** What is hot, as people call it. */
export const nameOf = ({ name = "", subject }: Finding) => (subject && "name" in subject ? subject.name : name);

/** The daemon writes times in UTC. The page has only one clock, so they become its own. */
export function withClock(text: string, { since_unix_ms }: Pick<Finding, "since_unix_ms">, utc: boolean): string {
  if (utc) return text;
  return text.replace(/\b(\d\d):(\d\d) UTC\b/g, (_, hours, minutes) => {
    const time = new Date(since_unix_ms).setUTCHours(hours, minutes);
    return minuteAmong([time], time, false);
  });
}
