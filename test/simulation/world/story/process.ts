/**
 * The process of one simulated command: its network, its pauses, its output and its signals.
 *
 * A scene can end while a command waits for a file or pauses between two attempts. If the real `fetch` and timers were
 * then back in place, the command would wake up and call the real `localhost`. So the replacements stay installed, and ask
 * which command their caller belongs to. Other code gets the real functions.
 */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import type { TimerOptions } from "node:timers";
import { syncBuiltinESMExports } from "node:module";
import { Socket } from "node:net";
import timers from "node:timers/promises";
import { Output } from "../../../../src/tools/cli/terminal/output.ts";

interface Surroundings {
  fetch(to: string, init: RequestInit): Promise<Response>;
  sleep(durationMs: number): Promise<void>;
}

const current = new AsyncLocalStorage<SimulatedProcess>();
const signals = ["SIGINT", "SIGTERM", "SIGHUP"];

export class SimulatedProcess {
  readonly written: string[] = [];
  readonly notes: string[] = [];
  readonly listeners: (readonly [signal: string, listener: () => void])[] = [];
  private readonly surroundings: Surroundings;
  private hasEnded = false;

  constructor(surroundings: Surroundings) {
    this.surroundings = surroundings;
  }

  get said(): string {
    return [...this.written, ...this.notes].join("\n");
  }

  run(main: () => Promise<unknown>): Promise<unknown> {
    return current.run(this, main).finally(() => this.end());
  }

  fetch(to: string, init: RequestInit = {}): Promise<Response> {
    return this.hasEnded ? new Promise(() => {}) : this.surroundings.fetch(to, init);
  }

  sleep(durationMs: number, value?: unknown, { signal }: TimerOptions = {}): Promise<unknown> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      signal?.addEventListener("abort", () => reject(signal.reason as Error));
      if (!this.hasEnded) void this.surroundings.sleep(durationMs).then(() => resolve(value));
    });
  }

  interrupt(): void {
    // The listener expects a timer of Node.js, and a virtual one is a number.
    const { setTimeout: virtual } = globalThis;
    Object.assign(globalThis, { setTimeout: () => ({ unref() {} }) });
    for (const [signal, listener] of this.listeners) if (signal === "SIGINT") current.run(this, listener);
    globalThis.setTimeout = virtual;
  }

  /** From now on, its requests and pauses never return. */
  end(): void {
    this.hasEnded = true;
    for (const [signal, listener] of this.listeners.splice(0)) process.off(signal, listener);
  }
}

/** Sends the calls of simulated commands to `simulated`. */
function divert(
  target: object,
  name: string,
  simulated: (command: SimulatedProcess, ...inputs: never[]) => unknown,
): void {
  const real = Reflect.get(target, name) as (...inputs: never[]) => unknown;
  Reflect.set(target, name, function (this: unknown, ...inputs: never[]) {
    const command = current.getStore();
    return command === undefined ? real.apply(this, inputs) : simulated(command, ...inputs);
  });
}

divert(globalThis, "fetch", (command, to: string, init?: RequestInit) => command.fetch(to, init));
divert(timers, "setTimeout", (command, ms: number, value: unknown, options?: TimerOptions) =>
  command.sleep(ms, value, options),
);
syncBuiltinESMExports();
divert(Socket.prototype, "connect", () => assert.fail("a simulated command has opened a real socket"));
divert(Output.prototype, "write", async (command, text: unknown) => void command.written.push(String(text)));
divert(Output.prototype, "note", (command, text: string) => void command.notes.push(text));
// A command listens for signals until its process ends, but this process runs many commands.
process.on("newListener", (name: string, listener: () => void) => {
  if (signals.includes(name)) current.getStore()?.listeners.push([name, listener]);
});
