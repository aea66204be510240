/** A new project that uses the package, in a folder of its own, with the tools that it installs. */

import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { quietEnvironment } from "./quiet.ts";

/** A bound for what hangs: an installation from git fetches all tools of this repository, and compiles. */
const commandMs = 1_200_000;
const startMs = 60_000;

export class CommandError extends Error {
  override readonly name = "CommandError";
}

export class Project {
  readonly folder: string;
  /** Returns what the latest server has printed so far. */
  serverOutput = (): string => "";
  private readonly servers = new Set<ChildProcess>();

  constructor(folder: string) {
    this.folder = folder;
    mkdirSync(folder, { recursive: true });
  }

  write(path: string, text: string): void {
    const file = join(this.folder, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }

  /** Runs a command as a user types it. Throws a `CommandError` with its output if it fails. */
  async run(command: string, limitMs = commandMs): Promise<string> {
    const child = this.spawn(command);
    const output = collect(child);
    const timer = setTimeout(() => end(child), limitMs);
    const code = await new Promise<number | null>((resolve) => child.on("close", resolve));
    clearTimeout(timer);
    if (code !== 0) throw new CommandError(`${command} ended with ${code}:\n${output()}`);
    return output();
  }

  /** Starts `wrangler dev` with these arguments, and returns its address when it serves. */
  serve(words: string): Promise<URL> {
    return this.listen(`npx wrangler dev --ip 127.0.0.1 --port 0 --inspector-port 0 ${words}`, /Ready on (http:\S+)/);
  }

  /** Runs `npm start` with these arguments, and returns its address when it serves. */
  start(words = ""): Promise<URL> {
    return this.listen(`npm start -- --port 0 ${words}`, / on (http:[^\s,]+),[^]*Ctrl-C stops/);
  }

  /** Ends all servers, each with the processes that it has started. */
  async stop(): Promise<void> {
    const ended = [...this.servers].map((child) => new Promise((resolve) => child.on("close", resolve)));
    const running = [...this.servers].filter((child) => child.exitCode === null && child.signalCode === null);
    for (const child of this.servers) end(child);
    this.servers.clear();
    if (running.length > 0) await Promise.all(ended);
  }

  /** Starts a server, and returns the address that the pattern finds in its output. */
  async listen(command: string, ready: RegExp): Promise<URL> {
    const child = this.spawn(command);
    this.servers.add(child);
    const output = collect(child);
    this.serverOutput = output;
    for (const untilMs = performance.now() + startMs; performance.now() < untilMs; await sleep(100)) {
      const [, address] = ready.exec(output()) ?? [];
      if (address !== undefined) return new URL(address);
      if (child.exitCode !== null) break;
    }
    throw new CommandError(`${command} does not serve:\n${output()}`);
  }

  private spawn(command: string): ChildProcess {
    // Without what `npm run` says about this checkout, which would mislead an npm that works elsewhere.
    const own = Object.entries(process.env).filter(([name]) => !name.startsWith("npm_"));
    const env = { ...Object.fromEntries(own), ...quietEnvironment, CI: "true", npm_config_update_notifier: "false" };
    const stdio = ["ignore", "pipe", "pipe"] as const;
    return spawn("sh", ["-c", command], { cwd: this.folder, env, stdio: [...stdio], detached: true });
  }
}

function collect(child: ChildProcess): () => string {
  let output = "";
  const add = (text: string): void => void (output += text);
  for (const stream of [child.stdout, child.stderr]) stream?.setEncoding("utf8").on("data", add);
  return () => output;
}

/** Ends a process with its whole group. */
function end({ pid }: ChildProcess): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // It has ended already.
  }
}
