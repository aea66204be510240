/** Runs a server that ends with this process, in whatever way this process ends. */

import { type ChildProcess, spawn } from "node:child_process";
import { createServer } from "node:net";
import type { Writable } from "node:stream";

/**
 * File descriptor 3 is one end of a socket pair, and reading it ends when this process is gone. `$$` is the server's
 * process id, because `exec` keeps it.
 */
const guard = `{ cat <&3; case $(ps -o args= -p $$) in "$1"*) kill -9 $$ ;; esac; } >/dev/null 2>&1 & exec "$@"`;

export class ServerProcess {
  private readonly child: ChildProcess;

  constructor(command: string, words: readonly string[]) {
    this.child = spawn("sh", ["-c", guard, "sh", command, ...words], { stdio: ["ignore", "ignore", "ignore", "pipe"] });
    // Otherwise the guard would wait, and with it this process.
    this.child.once("exit", () => (this.child.stdio[3] as Writable).destroy());
  }

  get hasEnded(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }

  async stop(): Promise<void> {
    if (this.hasEnded) return;
    const ended = new Promise((resolve) => this.child.once("exit", resolve));
    this.child.kill("SIGKILL");
    await ended;
  }
}

/** Returns free addresses of the loopback interface. */
export async function freeUrls(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer());
  const urls = await Promise.all(
    servers.map(async (server) => {
      await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
      const address = server.address();
      if (address === null || typeof address === "string") throw new Error("no port is free");
      return `http://127.0.0.1:${address.port}`;
    }),
  );
  for (const server of servers) server.close();
  return urls;
}
