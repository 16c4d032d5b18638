// A busy cluster with each kind of finding, made up for tests and screenshots.
import type { Page } from "playwright-core";
import { QUIET } from "./findings";
import { MINUTE } from "./sample";

const base64 = (key: string) => Buffer.from(key, "latin1").toString("base64");

/** The first keys of the ranges, by prefix. The daemon names what is stored under `!`. */
const PREFIXES: [prefix: string, ranges: number, perMinute: number, name?: string][] = [
  ["!ddb|", 64, 600, "some DynamoDB tables"],
  ["!s3|", 24, 200, "some S3 objects"],
  ["cart:", 16, 600],
  ["order:", 32, 2400],
  ["product:", 24, 1600],
  ["session:", 32, 400],
  ["user:", 40, 1400],
  ["vote:", 8, 500],
];

const STARTS = PREFIXES.flatMap(([prefix, ranges, perMinute, name]) =>
  Array.from({ length: ranges }, (_, at) => ({
    start: `${prefix}${String(Math.round((at * 100_000) / ranges)).padStart(5, "0")}`,
    perMinute,
    name,
  })),
);
const rowOf = (start: string) => STARTS.findIndex((one) => one.start === start);

/** Noise that is the same in every run. */
const noise = (row: number, column: number) => (((row * 2_654_435_761 + column * 40_503) >>> 5) % 1000) / 1000 - 0.5;

interface Incident {
  /** How often the usual count of this cell it is. `at` are windows since the incident began. */
  factor?(row: number, at: number): number;
  /** Additional writes in this cell. */
  more?(row: number, at: number): number;
  /** The leaders of Raft groups 1 to 4. */
  leaders?: string[];
  /** Its rates and its share are those of the matrix, unless they are given here. So are `{before}`, `{now}` and `{share}`. */
  finding: Record<string, unknown>;
}

const range = (first: string, last: string) => {
  const rows = [rowOf(first), rowOf(last)];
  return {
    has: (row: number) => rows[0] <= row && row <= rows[1],
    start: base64(first),
    end: base64(STARTS[rows[1] + 1]?.start ?? ""),
    bucket_ids: Array.from({ length: rows[1] - rows[0] + 1 }, (_, at) => `route:${rows[0] + at + 1}`),
  };
};
const HOT = 250_000;
const session = range("session:65625", "session:65625");
const votes = range("vote:25000", "vote:50000");
const orders = range("order:21875", "order:81250");
const later = range("user:20000", "vote:87500");
const place = ({ start, end, bucket_ids }: typeof votes) => ({ start, end, bucket_ids });
const headline = (title: string, before: string, subject: string, after: string) => ({ title, before, subject, after });
const say = (text: string, command: string | null = null) => ({ text, command });
const findClient = (node: string, sends = "sends something", pattern = "Flags \\[P") =>
  say(
    `To see which client it is, run this on ${node}. It counts for ten seconds how often each address ${sends}. The last number of an address is its port: on that host, \`ss -tnp\` shows the process. 6379 is the port of the nodes' option --redisAddress.`,
    `sudo timeout 10 tcpdump -i any -lnA 'tcp dst port 6379' | awk '/ IP6? .* > / { for (i = 1; i < NF; i++) if ($(i + 1) == ">") from = $i } /${pattern}/ { n[from]++ } END { for (from in n) print n[from], from }' | sort -rn | head`,
  );

export const SCENES: Record<string, Incident> = {
  hot_key: {
    more: (row) => (session.has(row) ? HOT : 0),
    finding: {
      headline: headline("A hot key", "", "session:a80042", " gets 51% of all writes"),
      unit: "stored writes/s",
      ...place(session),
      name: "session:a80042",
      top_keys: ["session:a80042"],
      shape: "one_key",
      summary: "Writes to the key session:a80042 rose from {before}/s to {now}/s at 11:41 UTC and are still high.",
      advice: [
        say(
          "Find the client that writes this key (see the next command), and slow it down or stop it: undo its last release, or pause its job. So that it does not come back, let it collect changes and write them together. A counter can be spread over several keys, which are added up when they are read. Splitting the key range does not help, because one key can't be divided. It worked if its rate here falls.",
        ),
        findClient("n1", "sends session:a80042", "session:a80042"),
      ],
    },
  },
  hot_range: {
    more: (row) => (votes.has(row) ? HOT / 3 : 0),
    finding: {
      headline: headline("Hot keys", "Keys that begin with ", "vote:", " get 51% of all writes"),
      unit: "stored writes/s",
      ...place(votes),
      name: "keys that begin with vote:",
      top_keys: ["vote:3750027", "vote:2500075"],
      shape: "many_keys",
      summary: "Writes to keys that begin with vote: rose from {before}/s to {now}/s at 11:41 UTC and are still high.",
      advice: [
        say(
          "Find the client that writes these keys (see the next command), and slow it down or stop it. It can be a batch job, an import, or a new release. Splitting the key range does not help: both halves stay in the same Raft group, with the same leader.",
        ),
        findClient("n1", "sends vote:", "vote:"),
      ],
    },
  },
  moving: {
    more: (row, at) => (row === rowOf("order:21875") + at ? HOT : 0),
    finding: {
      headline: headline("One hot place", "Many new keys are written in ", "order:21875–order:84375", ""),
      unit: "stored writes/s",
      ...place(orders),
      name: "order:21875–order:84375",
      summary: "Writes come in key order: since 11:41 UTC, a hot spot has moved through order:21875–order:84375.",
      advice: [
        say(
          "If the store is slow, find the client that writes these keys (see the next command), and slow it down. Otherwise, do nothing: clients that write logs or events do this. So that it does not come back, let the keys begin with a part that differs, such as the id of a user: new keys follow each other, so they are all written in one place. Splitting the key range does not help, because the next keys are again in one place.",
        ),
        findClient("n1"),
      ],
    },
  },
  scan: {
    more: (row, at) => (Math.floor(row / 12) === at ? HOT / 24 : 0),
    finding: {
      headline: headline("An import?", "A client writes ", "all keys", ", one after the other"),
      unit: "stored writes/s",
      start: "",
      end: "",
      bucket_ids: STARTS.map((_, row) => `route:${row + 1}`),
      name: "all keys",
      share: 0.35,
      rate: 2083,
      usual_rate: 0,
      leader: null,
      summary:
        "A client has been writing all keys, one after the other, since 11:41 UTC: {now}/s in all ranges together.",
      advice: [
        say(
          "If the store is slow, find the client that does this (see the next command), and slow it down. Otherwise, let it finish. It can be an import, or a job that changes all keys.",
        ),
        findClient("each node"),
      ],
    },
  },
  surge: {
    factor: () => 3.6,
    finding: {
      headline: headline("Much more traffic", "All writes are ", "3.6 times", " as high as usual"),
      unit: "stored writes/s",
      name: "",
      leader: null,
      summary: "All writes rose from {before}/s to {now}/s at 11:41 UTC and are still high.",
      advice: [
        say(
          "Find the clients that send so much (see the next command), and slow them down. It can be a new release, a batch job, or retries after errors. Splitting key ranges or another leader does not help.",
        ),
        findClient("each node"),
      ],
    },
  },
  drop: {
    factor: () => 0.2,
    finding: {
      headline: headline("Much less traffic", "All writes are at ", "20%", " of their usual rate"),
      unit: "stored writes/s",
      name: "",
      leader: null,
      summary: "All writes fell from {before}/s to {now}/s at 11:41 UTC and are still low.",
      advice: [
        say(
          "Read the clients' logs: do they run, get errors, or wait? If they wait, check the CPU and the disk of the nodes. All nodes counted in these windows, so this is no gap in the data.",
        ),
      ],
    },
  },
  leader_skew: {
    leaders: ["n1", "n1", "n3", "n1"],
    finding: {
      headline: headline("One busy leader", "", "n1", " handles 79% of all writes"),
      unit: "",
      name: "",
      severity: "info",
      share: 0.79,
      rate: 0,
      summary:
        "n1 leads Raft groups 1, 2 and 4, with {share} of all writes, since 11:41 UTC. This alone slows nothing down.",
      advice: [
        say(
          "If the store is slow, check the CPU and the disk of this node: all these writes go through it. If both have room, read the clients' logs: the reason is elsewhere. Otherwise, give the node a faster machine. Don't give one of its Raft groups to another node: reads of DynamoDB tables can fail then.",
        ),
      ],
    },
  },
  leaders_apart: {
    leaders: ["n1", "n1", "n1", "n2"],
    finding: {
      headline: headline("Wrong leader", "Redis writes fail on ", "user:20000 and all keys after it", ""),
      unit: "",
      ...place(later),
      name: "the keys from user:20000 on",
      leader: "n2",
      share: 0,
      rate: 0,
      summary:
        "Redis SET, HSET, INCR and MULTI/EXEC fail on the keys from user:20000 on, since 11:41 UTC. Redis needs one leader for all keys, but n2 leads those of Raft group 2, and n1 the others.",
      advice: [
        say(
          'Let n1 lead these keys, too (Raft group 2). This moves no data. It worked if the command prints "ok: true", and if this warning ends within a minute. If it comes back within seconds, the nodes run with --leaderBalance, which moves the groups apart again: switch it off first.',
          "raftadmin 10.0.0.2:50052 leadership_transfer_to_server n1 10.0.0.1:50052",
        ),
      ],
    },
  },
  hot_reads: {
    more: (row) => (session.has(row) ? HOT : 0),
    finding: {
      headline: headline("Many more reads", "", "session:a80042", " has 51% of all reads"),
      unit: "requests/s",
      ...place(session),
      series: "reads",
      name: "session:a80042",
      summary: "Reads of session:a80042 rose from {before}/s to {now}/s at 11:41 UTC and are still high.",
      advice: [
        say(
          "Find the client that reads so much (see the next command), and slow it down or stop it. So that it does not come back, let it keep the answers for some seconds. Only the leader answers reads, so more nodes do not help.",
        ),
        findClient("n1", "sends session:a80042", "session:a80042"),
      ],
    },
  },
  errors: {
    finding: {
      headline: headline("Clients get errors", "", "12%", " of all SET requests fail"),
      unit: "errors/s",
      name: "SET",
      share: 0.12,
      rate: 180,
      usual_rate: 0,
      leader: null,
      summary: "12% of all SET requests have failed since 11:41 UTC.",
      advice: [
        say(
          "Read the errors in the clients' logs. If they say that a request is wrong, undo the client's last release. If they say NOTLEADER or a timeout, read the nodes' logs: a node or the network between them has a problem.",
        ),
      ],
    },
  },
  slow: {
    finding: {
      headline: headline("Slow", "Clients wait longer for ", "SET", ""),
      unit: "",
      share: 0,
      rate: 0,
      leader: null,
      summary: "SET has taken 180 ms instead of 4 ms since 11:41 UTC, and no key is hot.",
      name: "SET",
      advice: [
        say(
          "Check the CPU and the disk of each node, first of the leader: another program may use them, or the disk may be full. Then check the network between the nodes. Each write waits for the disks of most nodes. Splitting key ranges does not help.",
        ),
      ],
    },
  },
};

export interface Scene {
  /** The end of the newest column. */
  now: number;
  kind?: string | undefined;
  /** The incident has ended so many minutes ago. */
  ended?: number;
  more?: Record<string, unknown>;
  /** In place of the usual ranges. */
  ranges?: string[];
  /** A node does not answer. */
  isShort?: boolean;
  /** With a history of ten days. A comparison with an earlier time needs it. */
  isRecorded?: boolean;
  /** What comes each day, in a sentence. It runs now. */
  returning?: string;
  /** What somebody noted, by how many minutes ago. */
  notes?: Record<number, string>;
}

const COLUMNS = 60;
/** How long ago incidents began. */
const BEGAN = 19;

/** Answers all questions in place of the daemon. */
export async function showScene(page: Page, scene: Scene): Promise<void> {
  const context = page.context();
  const reply = (path: string, json: object) =>
    context.route(`**/admin/api/v1/${path}`, (route) => route.fulfill({ json }));
  // With Redis, one node leads all groups.
  const { leaders: ids = ["n1", "n1", "n1", "n1"] } = SCENES[scene.kind ?? ""] ?? {};
  const leaders = ids.map((leader_id, at) => ({ group_id: at + 1, leader_id }));
  // Only one incident has latencies. Other daemons don't record them.
  if (scene.kind === "slow") await reply("keyviz/commands?*", commandsOf(scene));
  else await context.route("**/keyviz/commands?*", (route) => route.fulfill({ status: 404, json: {} }));
  await reply("keyviz/signals?*", { signals: [] });
  await reply("cluster", { groups: leaders });
  if (scene.isShort) {
    const last_success = new Date(scene.now - 4 * MINUTE).toISOString();
    await reply("keyviz/config", { peers: [{ entry: "10.0.0.3:8080", url: "http://10.0.0.3:8080", last_success }] });
  }
  await reply("keyviz/findings?*", findingsOf(scene));
  const notes = Object.entries(scene.notes ?? {}).map(([ago, text], at) => ({
    id: at + 1,
    unix_ms: scene.now - Number(ago) * MINUTE,
    text,
  }));
  await reply("keyviz/notes", { notes, may_write: true });
  await context.route("**/keyviz/matrix?*", (route) => {
    const query = new URL(route.request().url()).searchParams;
    return route.fulfill({ json: matrixOf(scene, query) });
  });
  await context.route("**/keyviz/compare?*", (route) => {
    const query = new URL(route.request().url()).searchParams;
    return route.fulfill({ json: comparisonOf(scene, query) });
  });
}

function commandsOf({ now }: Scene) {
  const columns = Array.from({ length: COLUMNS }, (_, at) => now - (COLUMNS - 1 - at) * MINUTE);
  const command = (command: string, rate: number, before: number, since: number) => ({
    protocol: "redis",
    command,
    rate: columns.map(() => rate),
    failed: columns.map(() => 0),
    median_ms: columns.map((time, at) => (at === 5 ? null : time > now - BEGAN * MINUTE ? since : before)),
    p99_ms: columns.map((time) => 5 * (time > now - BEGAN * MINUTE ? since : before)),
  });
  const commands = [command("GET", 3000, 1, 2), command("SET", 1500, 4, 180), command("KEYS", 0.1, 900, 900)];
  return { column_unix_ms: columns, step_ms: MINUTE, commands };
}

/** How much the rows of the finding have in the matrix, before it and in its newest window. */
function measure(scene: Scene, ids: unknown) {
  const { column_unix_ms: columns, rows } = matrixOf(scene, new URLSearchParams());
  const rate = (column: number, among: typeof rows) =>
    among.reduce((sum, { values }) => sum + values[column], 0) / (MINUTE / 1000);
  const own = Array.isArray(ids) ? rows.filter(({ bucket_id }) => ids.includes(bucket_id)) : rows;
  const last = columns.length - 1 - (scene.ended ?? 0);
  const now = rate(last, own);
  return { rate: now, usual_rate: rate(columns.length - 1 - BEGAN, own), share: now / rate(last, rows) };
}

function findingsOf(scene: Scene) {
  const { now, kind, ended, more } = scene;
  const { finding } = (kind && SCENES[kind]) || { finding: null };
  const usual = {
    kind,
    severity: "warning",
    series: "writes",
    since_unix_ms: now - BEGAN * MINUTE,
    until_unix_ms: ended === undefined ? null : now - ended * MINUTE,
    start: "",
    end: "",
    bucket_ids: [],
    raft_group_id: 1,
    leader: "n1",
    shape: null,
    top_keys: [],
    part_of: null,
  };
  const began = new Date(now - BEGAN * MINUTE).toISOString().slice(11, 16);
  const findings = [finding].flatMap((finding) => {
    if (!finding) return [];
    const one = { ...usual, ...measure(scene, finding.bucket_ids), ...finding };
    const text = (value: number) => value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 });
    const summary = String(finding.summary)
      .replace("11:41", began)
      .replace("{before}", text(one.usual_rate))
      .replace("{now}", text(one.rate))
      .replace("{share}", `${text(one.share * 100)}%`);
    const [{ text: advice }] = finding.advice as { text: string }[];
    return [{ ...one, summary, first_step: advice.slice(0, advice.indexOf(". ") + 1), ...more }];
  });
  const returning = scene.returning
    ? [{ ...usual, severity: "info", summary: scene.returning, returns: { every: "day", first_unix_ms: 0 } }]
    : [];
  const { rows } = matrixOf({ ...scene, kind: undefined }, new URLSearchParams());
  const usually = Object.fromEntries(rows.map(({ bucket_id, values }) => [bucket_id, values[0] / (MINUTE / 1000)]));
  const known = { quiet: QUIET, baselines: { writes: usually, reads: usually } };
  return { generated_at: new Date(now).toISOString(), step_ms: MINUTE, complete: true, findings, returning, ...known };
}

/** The other time is quiet. Its first minutes are not recorded, and one row had traffic only then. */
function comparisonOf(scene: Scene, query: URLSearchParams) {
  const matrix = matrixOf(scene, query);
  const quiet = matrixOf({ ...scene, kind: undefined }, query);
  const gone = rowOf("cart:50000");
  const rows = matrix.rows.map((row, at) => ({
    ...row,
    values: at === gone ? row.values.map(() => 0) : row.values,
    before: quiet.rows[at].values.map((count, column) => (column < 4 ? null : at === gone ? 30_000 : count)),
  }));
  const change = (kind: string, of: string, name: string, row: number, rate: number, rate_before: number) => {
    const text = (rate: number) => `${rate.toLocaleString("en")}${of === "key" ? " requests" : ""}/s`;
    const [now, before] = [rate, rate_before].map((rate) => (rate ? text(rate) : "nothing"));
    const summary = `${name}: ${now}, before ${before}`;
    const bucket_id = of === "range" ? `route:${row + 1}` : null;
    return { kind, of, name: name.replace("led by ", ""), bucket_id, rate, rate_before, at_most: false, summary };
  };
  const changes = [
    change("new", "key", "session:a80042", 0, 1389, 0),
    change("grown", "range", "session:65625–session:68750", rowOf("session:65625"), 4175, 7),
    change("gone", "key", "cart:50001", 0, 0, 165),
    change("gone", "range", "cart:50000–cart:56250", gone, 0, 500),
    change("grown", "node", "led by n1", 0, 8229, 4060),
  ];
  return { ...matrix, rows, shift_ms: Number(query.get("shift_ms")), rate: 8229, rate_before: 4560, changes };
}

function matrixOf({ now, kind, ended = 0, isRecorded, isShort, ranges }: Scene, query: URLSearchParams) {
  const starts = ranges?.map((start) => ({ start, perMinute: 600, name: undefined })) ?? STARTS;
  const incident = kind ? SCENES[kind] : undefined;
  const from = Number(query.get("from_unix_ms") ?? 0);
  const columns = Array.from({ length: COLUMNS }, (_, at) => now - (COLUMNS - 1 - at) * MINUTE).filter(
    (time) => time >= from,
  );
  const isOn = (time: number) => time > now - BEGAN * MINUTE && time <= now - ended * MINUTE;
  const rows = starts.map(({ name, start, perMinute }, row) => {
    const usual = (perMinute * 8 * (1 + noise(row, 0))) / 8;
    const count = (time: number) => {
      const column = Math.round(time / MINUTE);
      const at = BEGAN - 1 - Math.round((now - time) / MINUTE);
      const quiet = usual * (1 + noise(row, column) * 0.5 + 0.2 * Math.sin(column / 9 + row));
      if (!isOn(time)) return Math.round(quiet);
      return Math.round(quiet * (incident?.factor?.(row, at) ?? 1) + (incident?.more?.(row, at) ?? 0));
    };
    return {
      bucket_id: `route:${row + 1}`,
      label: kind === "leader_skew" ? "rawkv" : "redis",
      name,
      start: base64(start),
      end: row + 1 < starts.length ? base64(starts[row + 1].start) : null,
      route_count: 1,
      values: columns.map(count),
      raft_group_ids: columns.map(() => 1 + (Math.floor(row / 40) % 4)),
      leader_terms: columns.map(() => 5),
    };
  });
  const nodes = [1, 2, 3].map((at) => ({
    node: `10.0.0.${at}:8080`,
    node_id: `n${at}`,
    role: "peer",
    ok: at < 3 || !isShort,
    ...(at === 3 && isShort && { reason: "refused", error: "connection refused" }),
  }));
  const responded = isShort ? 2 : 3;
  return {
    series: query.get("series"),
    generated_at: new Date(now).toISOString(),
    step_ms: MINUTE,
    column_unix_ms: columns,
    column_nodes: columns.map((_, at) => (at > columns.length - 5 ? responded : 3)),
    rows_dropped: 0,
    ...(isRecorded && { history: { from_unix_ms: now - 14_400 * MINUTE, columns: 0, events: [], leaders: [] } }),
    rows,
    fanout: { nodes, unlisted: [], responded, expected: 3, complete: !isShort },
  };
}
