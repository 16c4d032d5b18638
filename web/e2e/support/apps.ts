// A cluster with one range and some applications, made up for tests and screenshots.
import type { Page } from "playwright-core";
import { MINUTE } from "./sample";

const base64 = (key: string) => Buffer.from(key, "latin1").toString("base64");
const SITE = "birds.example:";
export const HOT_KEY = `${SITE}limit:9a55079`;
const COLUMNS = 60;
/** How many minutes ago incidents began. */
const BEGAN = 12;

/** In the daemon's order, with their requests per minute. */
const PATTERNS: [text: string, perMinute: number, label?: string, name?: string][] = [
  [`${SITE}cache:user:*`, 400],
  [`${SITE}limit:*`, 300],
  [`${SITE}list:homeTimeline:*`, 320],
  [`${SITE}notifications:*`, 60],
  [`${SITE}queue:webhook:*`, 500],
  [`${SITE}queue:webhook:*:lock`, 50],
  ["dynamodb://orders/*", 90, "dynamo", "table orders"],
  ["lock:cart:*", 200],
  ["s3://media/*", 20, "s3"],
  ["sqs://mail", 70, "sqs", "queue mail"],
];

const aboutNode = (kind: string, title: string, after: string, first_step: string) => ({
  kind,
  subject: { kind: "node", id: "n2" },
  headline: { title, before: "", subject: "n2", after },
  summary: `n2${after}.`,
  first_step,
});

export const INCIDENTS = {
  hot_key: {
    kind: "hot_key",
    subject: { kind: "key", key: base64(HOT_KEY), name: HOT_KEY },
    bucket_ids: ["route:1"],
    headline: { title: "A hot key", before: "", subject: HOT_KEY, after: " gets 60% of all writes" },
    summary: `Writes to ${HOT_KEY} rose to 50 requests/s.`,
    first_step: "Find the client that writes this key, and slow it down.",
    rate: 50,
    unit: "requests/s",
  },
  node_down: aboutNode("node_down", "Node down", " does not answer", "Start n2 again."),
  node_slow: aboutNode("node_slow", "Slow node", " is slow", "Check the CPU and the disk of n2."),
};

/** Answers in place of the daemon. Returns the queries for pictures. */
export async function showApps(page: Page, now: number, kind?: keyof typeof INCIDENTS): Promise<URLSearchParams[]> {
  const asked: URLSearchParams[] = [];
  const reply = (path: string, json: object) =>
    page.context().route(`**/keyviz/${path}?*`, (route) => route.fulfill({ json }));
  const columns = Array.from({ length: COLUMNS }, (_, at) => now - (COLUMNS - 1 - at) * MINUTE);
  const during = <T>(before: T, since: T) => columns.map((time) => (time > now - BEGAN * MINUTE ? since : before));
  const usual = { severity: "warning", series: "writes", start: "", end: "", bucket_ids: [], top_keys: [], advice: [] };
  const times = { since_unix_ms: now - BEGAN * MINUTE, until_unix_ms: null };
  await reply("findings", {
    generated_at: new Date(now).toISOString(),
    findings: kind ? [{ ...usual, ...times, ...INCIDENTS[kind] }] : [],
    quiet: { known: true, text: "All has been as usual for 24 hours." },
  });
  const isDown = kind === "node_down";
  const signal = (id: string, measure: string, before: number, since: number) => ({
    subject: { kind: "node", id },
    measure,
    first_unix_ms: columns[0],
    step_ms: MINUTE,
    values: during(before, isDown ? since : before),
  });
  const up = [signal("n1", "up", 1, 1), signal("n2", "up", 1, 0), signal("n3", "up", 1, 1)];
  await reply("signals", { signals: [...up, signal("n2", "leads", 1, 0), signal("n3", "leads", 0, 1)] });
  await page.context().route("**/keyviz/matrix?*", (route) => {
    const query = new URL(route.request().url()).searchParams;
    asked.push(query);
    const hot = kind === "hot_key" ? [keyRow(HOT_KEY, during(0, 3000))] : [];
    return route.fulfill({ json: matrixOf(query, columns, hot, isDown) });
  });
  return asked;
}

const keyRow = (key: string, values: number[]) => ({
  bucket_id: `key:${base64(key)}`,
  start: base64(key),
  name: key,
  label: "redis",
  values,
});

function rowsOf(by: string | null, columns: number[], hot: ReturnType<typeof keyRow>[]) {
  // In steps of one sample, and once ten times as much.
  const sampled = (mean: number, row: number) =>
    columns.map((_, at) => 16 * Math.round((mean / 16) * (at === 7 + row ? 10 : ((row + at * at) % 7) / 3)));
  if (!by) return [{ bucket_id: "route:1", name: "all keys", values: sampled(20_000, 0) }];
  if (by === "key") {
    const keys = [`${SITE}limit:91`, `${SITE}limit:92`, "lock:cart:7"];
    return [...keys.map((key, row) => keyRow(key, sampled(8, row))), ...hot];
  }
  const patterns = PATTERNS.map(([text, perMinute, label = "redis", name = text], row) => ({
    bucket_id: `pattern:${text}`,
    start: base64(text),
    name,
    label,
    values: sampled(perMinute, row),
  }));
  const rest = { bucket_id: "other:keys", name: "all other keys", values: sampled(40, 20) };
  return [rest, ...patterns.slice(0, 2), ...hot, ...patterns.slice(2)];
}

function matrixOf(query: URLSearchParams, columns: number[], hot: ReturnType<typeof keyRow>[], isDown: boolean) {
  const by = query.get("by");
  const nodes = [1, 2, 3].map((at) => ({
    node: `10.0.0.${at}:8080`,
    node_id: `n${at}`,
    role: "peer",
    ...(at === 2 && isDown ? { ok: false, reason: "refused", error: "connection refused" } : { ok: true }),
  }));
  return {
    series: query.get("series"),
    generated_at: new Date(columns[COLUMNS - 1]).toISOString(),
    step_ms: MINUTE,
    column_unix_ms: columns,
    column_nodes: columns.map(() => 3),
    rows: rowsOf(by, columns, hot),
    history: { from_unix_ms: columns[0] },
    fanout: { nodes, responded: isDown ? 2 : 3, expected: 3, complete: !isDown },
    ...(by && { approximate: true, column_measured: columns.map(() => true) }),
  };
}
