// A slow link to a daemon, like an SSH tunnel. Chromium's own throttling leaves out the requests of workers.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Running } from "./program";

/** Connections take turns with so many bytes. */
const PIECE = 16_384;

/** Answers share `bitsPerSecond`. A new connection takes one more round trip. */
export async function slowLink(url: string, bitsPerSecond: number, roundTripMs: number): Promise<Running> {
  const sockets = new Set<Socket>();
  let freeAt = 0;
  const pass = async (from: Socket, to: Socket, msPerByte: number) => {
    let sent = Promise.resolve();
    for await (const chunk of from as AsyncIterable<Buffer>) {
      for (let at = 0; at < chunk.length; at += PIECE) {
        const piece = chunk.subarray(at, at + PIECE);
        if (msPerByte > 0) freeAt = Math.max(freeAt, performance.now()) + piece.length * msPerByte;
        const wait = msPerByte > 0 ? freeAt - performance.now() : 0;
        sent = Promise.all([sent, sleep(wait + roundTripMs / 2)]).then(() => void to.write(piece));
        // Some pieces are on their way, so that a late timer does not leave the link idle.
        if (wait > roundTripMs) await sleep(wait - roundTripMs);
      }
    }
    await sent;
    to.end();
  };
  const server = createServer({ noDelay: true }, async (client) => {
    const daemon = connect({ host: "127.0.0.1", port: Number(new URL(url).port), noDelay: true });
    for (const socket of [client, daemon]) sockets.add(socket.on("error", () => socket.destroy()));
    await sleep(roundTripMs);
    await Promise.allSettled([pass(client, daemon, 0), pass(daemon, client, 8000 / bitsPerSecond)]);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    stop: async () => {
      for (const socket of sockets) socket.destroy();
      await once(server.close(), "close");
    },
  };
}
