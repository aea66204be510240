/**
 * Handles the calls that the function of a transaction or of `update` makes through a client.
 *
 * A write would be repeated with each run, and would stay if the commit failed, so it is refused. A read is recorded, so
 * that a transaction can guard it (`read-guards.ts`).
 *
 * Without `AsyncLocalStorage`, a call does not show where it comes from. A run then takes all reads that its client makes
 * meanwhile, which can cost a needless conflict, and refuses no write.
 */

import { invalid } from "../base/arguments.ts";
import type { RaftError } from "../base/errors.ts";
import { hasScopes, inScope, openScopes, type Scope } from "../base/scopes.ts";
import { isSameGroup, mayBeSameGroup } from "../transport/same-group.ts";
import type { Server } from "../transport/http.ts";
import type { Read } from "./read-guards.ts";

/** A position in a list of reads. Only the runs refer to earlier positions, so a read is freed with the last run that needs it. */
interface Link {
  next?: Link & { readonly read: Read };
}

class ReadLog {
  last: Link = {};
  runs = 0;

  add(read: Read): void {
    this.last.next = { read };
    this.last = this.last.next;
  }
}

/** Without scopes, all runs of a client share one log. */
const sharedLogs = new WeakMap<Server, ReadLog>();

/**
 * How long a function that has thrown after a refusal is still refused. It is limited, because a timer or a queue that the
 * function has started keeps its context for ever.
 */
const stragglersMs = 60_000;

/** What a refusal recommends, by the owner of the function. */
const alternatives = { "a transaction": "`tx` or `collection.in(tx)`", "`update`": "a transaction for several keys" };
type Owner = keyof typeof alternatives;

export class NestedCalls implements Scope {
  /** The error of the first write. The run fails with it, even if the function has caught it. */
  refusal: RaftError | undefined;
  readonly #server: Server;
  readonly #owner: Owner;
  #log: ReadLog | undefined;
  #openUntilMs = 0;

  constructor(server: Server, owner: Owner) {
    this.#server = server;
    this.#owner = owner;
  }

  get isOpen(): boolean {
    return this.#log !== undefined || Date.now() < this.#openUntilMs;
  }

  /** Runs the function, and returns its result and its reads. */
  async during(work: () => unknown): Promise<{ readonly result: unknown; readonly reads: Read[] }> {
    const log = hasScopes() ? new ReadLog() : sharedLogs.getOrInsertComputed(this.#server, () => new ReadLog());
    const start = log.last;
    this.#log = log;
    log.runs += 1;
    try {
      const [result, reads] = [await inScope(this, work), [] as Read[]];
      for (let link = start.next; link !== undefined; link = link.next) reads.push(link.read);
      return { result, reads };
    } catch (error) {
      // Other branches of a `Promise.all` may still be about to write.
      if (this.refusal !== undefined) this.#openUntilMs = Date.now() + stragglersMs;
      throw error;
    } finally {
      this.#log = undefined;
      log.runs -= 1;
    }
  }

  /** Call it where a write begins. Later steps of a client with `stream` may run in the context of another call. */
  static refuseWrite(server: Server): void {
    for (const scope of openScopes()) {
      if (!(scope instanceof NestedCalls) || !mayBeSameGroup(scope.#server, server)) continue;
      throw (scope.refusal ??= invalid(
        `The function of ${scope.#owner} can't write through the client, because it may run again or fail. ` +
          `Use ${alternatives[scope.#owner]}, or make this call outside that function.`,
      ));
    }
  }

  /** Call it with the result of a read, before the caller gets that. `reads` runs only if a transaction needs them. */
  static noteReads(server: Server, reads: () => readonly Read[]): void {
    const logs = hasScopes()
      ? openScopes().map((scope) =>
          scope instanceof NestedCalls && isSameGroup(scope.#server, server) ? scope.#log : undefined,
        )
      : [sharedLogs.get(server)];
    for (const log of logs) if (log !== undefined && log.runs > 0) for (const read of reads()) log.add(read);
  }
}
