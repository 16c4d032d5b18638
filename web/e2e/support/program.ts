// Starts and stops processes of `keyviz-fanout`.
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { fileURLToPath } from "node:url";

/** The debug binary from `cargo test`, or the path in `KEYVIZ_FANOUT`. */
const BINARY =
  process.env.KEYVIZ_FANOUT ?? fileURLToPath(new URL("../../../target/debug/keyviz-fanout", import.meta.url));

/** Much longer than a start takes, because the machine may be busy. */
const START_TIMEOUT_MS = 120_000;

export interface Running {
  /** The URL without a slash at the end. */
  readonly url: string;
  stop(): Promise<void>;
}

export interface Daemon extends Running {
  /** Replaces the configuration file. */
  edit(toml: string): void;
}

/** Starts `keyviz-fanout demo`. */
export function startDemo(...options: string[]): Promise<Running> {
  return start(["demo", "--listen", "127.0.0.1:0", ...options], "stdout", /Open\s+(http:\S+)\/admin\/keyviz\//);
}

/** Starts a daemon with its own configuration file and port. */
export async function startDaemon(toml: string, listen = "127.0.0.1:0"): Promise<Daemon> {
  const folder = mkdtempSync(join(tmpdir(), "keyviz-e2e-"));
  const file = join(folder, "config.toml");
  const edit = (text: string) => writeFileSync(file, `server.listen = "${listen}"\n${text}`);
  edit(toml);
  const running = await start(["run", "--config", file], "stderr", /listening on (http:\/\/[^,\s]+)/);
  const stop = async () => {
    await running.stop();
    rmSync(folder, { recursive: true, force: true });
  };
  return { url: running.url, edit, stop };
}

/** Starts `keyviz-fanout open` for a file with this content. */
export async function openIncident(content: Buffer): Promise<Running> {
  const folder = mkdtempSync(join(tmpdir(), "keyviz-e2e-"));
  const file = join(folder, "incident.json");
  writeFileSync(file, content);
  const running = await start(["open", file], "stdout", /Open\s+(http:\S+)\/admin\/keyviz\//);
  rmSync(folder, { recursive: true });
  return running;
}

async function start(args: string[], stream: "stdout" | "stderr", ready: RegExp): Promise<Running> {
  const { RUST_LOG: _, ...env } = process.env;
  const child = spawn(BINARY, args, { env, stdio: ["ignore", "pipe", "pipe"] });
  const ended = new Promise<void>((resolve) => child.once("close", () => resolve()));
  const url = await waitForOutput(child, stream, ready, `keyviz-fanout ${args[0]}`);
  return {
    url,
    stop: async () => {
      child.kill("SIGKILL");
      await ended;
    },
  };
}

type Child = ChildProcessByStdio<null, Readable, Readable>;

/** Waits for a line of output that matches, and returns the first group of the pattern. */
function waitForOutput(child: Child, stream: "stdout" | "stderr", pattern: RegExp, what: string): Promise<string> {
  return new Promise((resolve, reject) => {
    let output = "";
    const fail = (why: string) => reject(new Error(`${what} ${why}\n${output}`));
    const timer = setTimeout(() => fail("did not print its address in time"), START_TIMEOUT_MS);
    child.once("error", (error) => fail(`does not start (build it with \`cargo build\`): ${error.message}`));
    child.once("close", (code) => fail(`ended with ${code}`));
    for (const source of [child.stdout, child.stderr]) {
      source.setEncoding("utf8").on("data", (text: string) => {
        output += text;
        const found = source === child[stream] && pattern.exec(output);
        if (found) {
          clearTimeout(timer);
          resolve(found[1]);
        }
      });
    }
  });
}
