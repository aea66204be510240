/**
 * Ids of commands without an idempotency key, by which a leader recognizes a repetition.
 *
 * If the response to a write is lost, the Worker wants to repeat it, but the write must not take effect twice. So the
 * leader appends 16 bytes to the command, which come from the id of the request. The state machine must declare that it
 * ignores them (`StateMachine.idRules`). For a repetition, `WriteAttempts` looks for that id among the latest results
 * and then in the log.
 */

import { encodeBase64 } from "../../support/bytes/base64.ts";
import { equalBytes } from "../../support/bytes/compare.ts";
import { concatenate } from "../../support/bytes/records.ts";
import type { CallOutcome } from "../protocol/calls.ts";
import type { Raft } from "../../raft/raft.ts";
import { commandIdBytes } from "../contract/versions.ts";

/**
 * The last two bytes of each id. A command without an id can happen to end with them too. The only effect is that a
 * node keeps its result needlessly.
 */
const marker = Uint8Array.of(0xc1, 0xd5);
/**
 * About how many results a node keeps. That is enough, because a repetition comes within a round trip, or after an
 * election, during which nothing is applied.
 */
const maxResults = 1024;
const maxResultBytes = 4096;
const bytesPerResult = 400;
/** How much of the log a leader searches for one repetition. */
const maxSearch = { entries: 8192, bytes: 4 * 1024 * 1024 } as const;

/** @param request a random UUID */
export function withId(command: Uint8Array, request: string): Uint8Array {
  const id = Uint8Array.fromHex(request.replaceAll("-", "")).subarray(0, commandIdBytes - marker.length);
  return concatenate([command, id, marker]);
}

/**
 * Returns the index of the command among the entries after `sinceIndex`. It is `unknown` if these can't all be searched, or if
 * an equal command has no id, which may be another caller's. A leader adds no id until the group has the state
 * machine's `idRules`.
 */
export function findCommand(
  log: Raft["log"],
  identified: Uint8Array,
  sinceIndex: number,
): number | "missing" | "unknown" {
  const count = log.lastIndex - sinceIndex;
  if (sinceIndex + 1 < log.firstIndex || count < 0 || count > maxSearch.entries) return "unknown";
  const plain = identified.subarray(0, -commandIdBytes);
  for (let next = sinceIndex + 1, bytesLeft = maxSearch.bytes; next <= log.lastIndex;) {
    if (bytesLeft <= 0) return "unknown";
    for (const { index, kind, data } of log.read(next, log.lastIndex, bytesLeft)) {
      if (equalBytes(data, identified)) return index;
      if (kind === "command" && equalBytes(data, plain)) return "unknown";
      bytesLeft -= data.length;
      next = index + 1;
    }
  }
  return "missing";
}

/** The results of the latest commands with an id. Each node keeps them, because it may be the next leader. */
export class RecentResults {
  private readonly byId = new Map<string, Extract<CallOutcome, { readonly done: true }>>();
  private bytes = 0;

  get cachedBytes(): number {
    return this.bytes;
  }

  add(command: Uint8Array, index: number, result: Uint8Array): void {
    if (command.at(-1) !== marker[1] || command.at(-2) !== marker[0] || result.length > maxResultBytes) return;
    const id = idOf(command);
    if (this.byId.has(id)) return;
    this.byId.set(id, { done: true, index, result: result.slice() });
    this.bytes += bytesPerResult + result.length;
    this.trimCache(maxResults * bytesPerResult);
  }

  of(identified: Uint8Array): CallOutcome | undefined {
    return this.byId.get(idOf(identified));
  }

  trimCache(maxBytes: number): void {
    for (const [id, { result }] of this.byId) {
      if (this.bytes <= maxBytes) return;
      this.byId.delete(id);
      this.bytes -= bytesPerResult + result.length;
    }
  }
}

function idOf(command: Uint8Array): string {
  return encodeBase64(command.subarray(-commandIdBytes));
}
