/** Records the clients' requests and responses for the checkers. */

import { createWriteStream } from "node:fs";
import { finished } from "node:stream/promises";
import type { Operation } from "../../../src/tools/linearizability/history.ts";
import type { KeyValueAnswer, KeyValueCall } from "../../../src/tools/linearizability/key-value-call.ts";
import { keyValueModel } from "../../../src/tools/linearizability/key-value-model.ts";
import type { RevisionSeen } from "../../../src/tools/linearizability/revision-order.ts";
import type { Result } from "./client-api.ts";

export type KeyValueOperation = Operation<KeyValueCall, KeyValueAnswer>;

/** A read that may return an older state, with its lower bound. */
export interface StaleSeen {
  readonly client: string;
  readonly key: string;
  readonly promise: "any state" | "what its client has seen" | "what was acknowledged some time ago";
  readonly invokedAtMs: number;
  readonly atMs: number;
  readonly value: string | null;
  /** 0 for a missing key. */
  readonly revision: number;
  /** The oldest revision that the read may return. */
  readonly floor: number;
}

export class Record {
  readonly operations: KeyValueOperation[] = [];
  readonly revisions: RevisionSeen[] = [];
  readonly stale: StaleSeen[] = [];
  readonly counts = { answered: 0, refused: 0, unknown: 0 };
  /** The number of successful operations by API. */
  readonly apis = new Map<string, number>();
  /** The times of acknowledged writes. */
  readonly acknowledgedMs: number[] = [];
  /** For each key, the newest acknowledged revision and when it changed. */
  private readonly newest = new Map<string, { readonly atMs: number; readonly revision: number }[]>();

  add(client: string, call: KeyValueCall, invokedAtMs: number, atMs: number, result: Result): void {
    this.counts[result.kind] += 1;
    if (result.kind === "refused") return;
    const isRead = call.kind === "get" || call.kind === "list";
    if (result.kind === "unknown") {
      if (!isRead) this.operations.push({ client, call, invokedAtMs, completion: null });
      return;
    }
    const { answer, revision } = result;
    this.operations.push({ client, call, invokedAtMs, completion: { atMs, answer } });
    const isWrite = !keyValueModel.observes(call, answer);
    if (isWrite) this.acknowledgedMs.push(atMs);
    if (revision === undefined) return;
    this.revisions.push({ text: keyValueModel.describe(call, answer), invokedAtMs, atMs, revision, isWrite });
    if (answer.kind === "written" && call.kind === "put") this.wrote(call.key, atMs, revision);
  }

  countApi(name: string, { kind }: Result): void {
    if (kind === "answered") this.apis.set(name, (this.apis.get(name) ?? 0) + 1);
  }

  /** The newest revision of a key that was acknowledged before the given time. */
  acknowledgedBefore(key: string, atMs: number): number {
    return this.newest.get(key)?.findLast((write) => write.atMs < atMs)?.revision ?? 0;
  }

  /** Writes all records to a file, one line each. */
  async save(path: string, header: object): Promise<void> {
    const file = createWriteStream(path);
    file.write(`${JSON.stringify(header)}\n`);
    for (const operation of this.operations) file.write(`${JSON.stringify(operation, mapsAsObjects)}\n`);
    for (const read of this.stale) file.write(`${JSON.stringify({ stale: read })}\n`);
    file.end();
    await finished(file);
  }

  private wrote(key: string, atMs: number, revision: number): void {
    const writes = this.newest.get(key) ?? [];
    this.newest.set(key, writes);
    if (revision > (writes.at(-1)?.revision ?? 0)) writes.push({ atMs, revision });
  }
}

function mapsAsObjects(_name: string, value: unknown): unknown {
  return value instanceof Map ? Object.fromEntries(value) : value;
}
