/** Fetches and decodes answers in a worker, so that 20 MB of JSON don't block the page. */

import { Decoder } from "./decode";
import type { Matrix } from "./matrix";
import type { Answer, FromWorker, ToWorker } from "./request";
import { failureOf } from "./request";

/** The global object of a worker. TypeScript's DOM types only know the one of a window. */
interface Scope {
  onmessage: ((event: MessageEvent<ToWorker>) => void) | null;
  postMessage(message: FromWorker, transfer: Transferable[]): void;
}

const scope = self as unknown as Scope;

scope.onmessage = async ({ data }) => {
  const answer = await ask(data.url);
  scope.postMessage({ id: data.id, answer }, "matrix" in answer ? buffers(answer.matrix) : []);
};

/** Longer than the largest possible `fanout.timeout`, so only dead connections reach it. */
const TIMEOUT_MS = 330_000;

async function ask(url: string): Promise<Answer> {
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const asked = fetch(url, { headers: { accept: "application/json" }, cache: "no-store", signal });
    const response = await asked.catch(unreachable);
    if (response.status !== 200)
      return { failure: failureOf(response.status, await response.text().catch(unreachable)) };
    // Each process of the daemon counts its generations from 1, so the process is part of the name.
    const generation = ["x-keyviz-instance", "x-keyviz-config-generation"]
      .map((name) => response.headers.get(name))
      .join();
    const answeredBy = response.headers.get("x-keyviz-answered-by");
    return {
      ...(await read(response, new Decoder(url.includes("by=pattern")))),
      answeredBy,
      generation,
      saved: response.headers.has("x-keyviz-saved"),
    };
  } catch (error) {
    const [status, code] = error instanceof Unreachable ? [0, ""] : [-1, "decode"];
    return { failure: { status, code, message: String((error as Error).message ?? error), fanout: null } };
  }
}

/** Decodes a body while it arrives. */
async function read({ body }: Response, decoder: Decoder): Promise<{ matrix: Matrix; arrivedAt: number }> {
  const reader = body?.getReader();
  let arrivedAt = 0;
  try {
    for (;;) {
      const part = await reader?.read().catch(unreachable);
      arrivedAt = performance.timeOrigin + performance.now();
      if (!part || part.done) return { matrix: decoder.finish(), arrivedAt };
      decoder.push(part.value);
    }
  } finally {
    // After an error, stop the download.
    void reader?.cancel().catch(() => {});
  }
}

/** The connection failed. Other errors mean that the answer can't be read. */
class Unreachable extends Error {}

function unreachable(error: unknown): never {
  throw new Unreachable(String((error as Error).message ?? error));
}

function buffers(matrix: Matrix): ArrayBuffer[] {
  const { before, columns, values, codes, groups, terms, conflicts, columnNodes } = matrix;
  return [before, columns, values, codes, groups?.cells, terms?.cells, conflicts, columnNodes].flatMap((array) =>
    array ? [array.buffer as ArrayBuffer] : [],
  );
}
