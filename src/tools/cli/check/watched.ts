/**
 * Follows a watch, and compares its changes with the writes of the clients.
 *
 * Even while nodes restart, the watch must report every acknowledged write once and in order. It may also report a
 * write whose client got no response, because that write may have taken effect.
 */

import type { RaftWatch } from "../../../client/index.ts";
import { messageOf } from "../exit.ts";
import type { Scratch } from "./scratch.ts";
import type { KeyOperation } from "./workload.ts";

interface SeenChange {
  readonly key: string;
  /** Null for a deletion. */
  readonly value: string | null;
  readonly revision: number;
}

const maxDelayMs = 10_000;

export class WatchedChanges {
  readonly changes: SeenChange[] = [];
  private readonly watch: RaftWatch;
  /** Why the watch has ended by itself. */
  private end: string | undefined;

  constructor(watch: RaftWatch) {
    this.watch = watch;
    void this.follow().then(
      () => (this.end ??= "The watch has ended."),
      (error: unknown) => (this.end = `The watch has failed: ${messageOf(error)}`),
    );
  }

  close(): void {
    this.watch.close();
  }

  /**
   * Waits up to `maxDelayMs` for the watch to report the last acknowledged write, and then compares its changes with
   * `operations`. Returns one line for each violation.
   */
  async compare(scratch: Scratch, operations: readonly KeyOperation[]): Promise<string[]> {
    const written = operations.flatMap(({ call, completion }): SeenChange[] => {
      if (completion?.answer.kind !== "written" || !("key" in call)) return [];
      const { revision = 0 } = completion.answer;
      return [{ key: call.key, value: call.kind === "put" ? call.value : null, revision }];
    });
    const last = Math.max(0, ...written.map(({ revision }) => revision));
    const endMs = performance.now() + maxDelayMs;
    while ((this.changes.at(-1)?.revision ?? 0) < last && this.end === undefined && performance.now() < endMs) {
      await scratch.wait(50);
    }
    const [acknowledged, seen] = [new Set(written.map(describe)), new Set(this.changes.map(describe))];
    const unknown = operations.filter(({ completion }) => completion === null).map(({ call }) => call);
    // Each write with an unknown outcome explains at most one change.
    const isExplained = (change: SeenChange): boolean => {
      const at = unknown.findIndex((call) =>
        call.kind === "put" ? call.value === change.value : change.value === null,
      );
      return at >= 0 && unknown.splice(at, 1).length > 0;
    };
    return [
      ...(this.end === undefined ? [] : [this.end]),
      ...this.changes
        .filter(({ revision }, at) => revision <= (this.changes[at - 1]?.revision ?? 0))
        .map((change) => `repeated or out of order: ${describe(change)}`),
      ...[...acknowledged].filter((line) => !seen.has(line)).map((line) => `never reported: ${line}`),
      ...this.changes
        .filter((change) => !acknowledged.has(describe(change)) && !isExplained(change))
        .map((change) => `written by no client, or written twice: ${describe(change)}`),
    ];
  }

  private async follow(): Promise<void> {
    for await (const message of this.watch) {
      if (message.type !== "changes") continue;
      for (const { type, entry } of message.changes) {
        const value = type === "put" ? new TextDecoder().decode(entry.value ?? undefined) : null;
        this.changes.push({ key: entry.key, value, revision: entry.modRevision });
      }
    }
  }
}

function describe({ key, value, revision }: SeenChange): string {
  return `${value === null ? `delete ${key}` : `put ${key} = ${value}`} at revision ${revision}`;
}
