import { describe, expect, test, vi } from "vitest";
import { getJson } from "../src/data/request";
import { causeProblem, signInProblem } from "../src/text/failures";

const failure = (status: number, code: string, message = "because of a test") => ({
  status,
  code,
  message,
  fanout: null,
});

describe("a sign-in that failed", () => {
  test.each([
    [signInProblem(failure(401, "invalid_credentials")), /access key or the secret key is wrong/],
    [signInProblem(failure(429, "rate_limited", "try again in 42 seconds")), /^Try again in 42 seconds\.$/],
    [signInProblem(failure(403, "forbidden")), /^Because of a test\. .*--adminReadOnlyAccessKeys/],
    [signInProblem(failure(404, "not_found")), /Sign in at the node’s own admin page/],
    [signInProblem(failure(0, "")), /did not answer/],
  ])("says what to do: %s", (text, expected) => {
    expect(text).toMatch(expected);
  });
});

test("the daemon says why there is no answer about a cell", () => {
  expect(causeProblem(failure(503, "no_node_answered"))).toBe("Because of a test.");
  expect(causeProblem(failure(0, ""))).toContain("did not answer");
});

test("after an overdue answer, the next one of this path is awaited longer", async () => {
  const timeout = vi.spyOn(AbortSignal, "timeout");
  vi.stubGlobal("fetch", () => Promise.reject(new DOMException("too late", "TimeoutError")));
  for (const url of ["/slow?a", "/slow?b", "/slow?c", "/other"]) await getJson(url);
  vi.unstubAllGlobals();
  expect(timeout.mock.calls.flat()).toEqual([15_000, 30_000, 60_000, 15_000]);
});
