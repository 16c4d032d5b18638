// Answers to the question what is unusual, made up for tests.
import type { Page } from "playwright-core";
import { MINUTE } from "./sample";

const base64 = (key: string) => Buffer.from(key, "latin1").toString("base64");

export interface Found {
  kind: string;
  severity: "warning" | "info";
  series: string;
  since_unix_ms: number;
  until_unix_ms: number | null;
  [field: string]: unknown;
}

export const QUIET = { known: true, text: "Reads, writes and bytes have been as usual since 09:30 UTC." };

/** A hot range that still lasts, in a range of `recorded` in `findings.spec.ts`. */
export function hotRange(now: number, more: Partial<Found> = {}): Found {
  return {
    kind: "hot_range",
    severity: "warning",
    series: "writes",
    since_unix_ms: now - 25 * MINUTE,
    until_unix_ms: null,
    start: base64("tenant-04"),
    end: base64("tenant-05"),
    bucket_ids: ["route:5"],
    share: 0.43,
    rate: 2855,
    usual_rate: 12,
    unit: "stored writes/s",
    raft_group_id: 1,
    leader: "n2",
    shape: "many_keys",
    top_keys: ["tenant-04/cart:0003", "tenant-04/cart:0017", "tenant-04/cart:0009"],
    summary: "Writes to tenant-04–tenant-05 rose from 12/s to 2,855/s at 11:52 UTC and are still high. Leader: n2.",
    advice: [
      {
        text: "Split the range at tenant-04/cart:0012. A split alone does not move load: both halves stay in the same Raft group, with the same leader.",
        command: null,
      },
      {
        text: "n2 leads several groups. Transfer the leadership of group 1 to n3, which has the least load.",
        command: "raftadmin 10.0.0.2:50051 leadership_transfer_to_server n3 10.0.0.3:50051",
      },
    ],
    ...more,
  };
}

/** A surge of reads that has ended. */
export function pastSurge(now: number): Found {
  return hotRange(now, {
    kind: "surge",
    series: "reads",
    since_unix_ms: now - 50 * MINUTE,
    until_unix_ms: now - 40 * MINUTE,
    start: "",
    end: "",
    bucket_ids: [],
    share: 1,
    rate: 1200,
    usual_rate: 300,
    raft_group_id: null,
    leader: null,
    shape: null,
    top_keys: [],
    headline: { title: "Much more traffic", before: "All reads were ", subject: "4 times", after: " as high as usual" },
    summary: "All reads rose from 300/s to 1,200/s at 11:27 UTC. This ended at 11:37 UTC.",
    advice: [{ text: "All ranges have more traffic, so look at the clients.", command: null }],
  });
}

/** Answers in place of the daemon. Returns the queries that start a search. */
export async function answerWithFindings(
  page: Page,
  now: number,
  findings: Found[],
  quiet = QUIET,
): Promise<URLSearchParams[]> {
  const asked: URLSearchParams[] = [];
  await page.context().route("**/keyviz/findings?*", async (route) => {
    const query = new URL(route.request().url()).searchParams;
    if (query.has("recent")) return route.fulfill({ status: 204 });
    asked.push(query);
    const json = { generated_at: new Date(now).toISOString(), step_ms: MINUTE, complete: true, findings, quiet };
    await route.fulfill({ json });
  });
  return asked;
}
