/**
 * Keeps the functions and targets of calls on the leader, in memory and at most until the instance ends.
 *
 * Take these calls of a user's Worker:
 *
 *     await stub.importRows(rows, (count) => showProgress(count));
 *     using cursor = await stub.openCursor();
 *     await cursor.next();
 *
 * Neither the callback nor the cursor can be stored in the log. Passing them by plain RPC would bypass the log instead: a retry of
 * `importRows` would run it twice, the callback could report rows that never commit, and the writes of `next` would reach no follower.
 *
 * So the command of `importRows` has only the position of the callback, and commits a claim without starting the method. The caller then
 * sends the callback to the claim's node, where the method starts once, and each call of the callback passes the output gate
 * (`LentReferences`). The cursor stays on the leader under a random name, and `next` is an ordinary command with that name (`Returned`).
 * Any other instance does not know the name, so after a change of leader the call fails instead of reaching another cursor.
 */

import { nameOfCall } from "../codec/call-codec.ts";
import { type Claim, lostReference } from "../codec/claim.ts";
import { callMember, gatedHandle } from "../sandbox/gated-calls.ts";
import { outsideRuns, runAs } from "../sandbox/late-code.ts";
import type { InstanceGates } from "./instance-gates.ts";
import { newClaim } from "./open-calls.ts";

type Stub = (() => Promise<unknown>) & Disposable & { dup(): Stub };

/**
 * How long the node waits for a caller to send its references, or to take the lease of a returned one. After that the
 * caller counts as gone.
 */
const unclaimedMs = 30_000;

/**
 * The references among the arguments of one call. A command can be repeated and travels by `fetch`, so it has only
 * their positions. The command first commits a claim. The caller then sends the references to the claim's node once,
 * and only then does the method start.
 */
export class LentReferences {
  private readonly arrival = Promise.withResolvers<void>();
  /**
   * The caller's stubs. The first one is not an argument of the method. We call it last, to notify the caller that no
   * further callback follows.
   */
  private stubs: readonly Stub[] | null = null;

  /** The platform disposes the given stubs when the RPC that has brought them returns. */
  readonly receive = (stubs: unknown): void => {
    this.stubs ??= (stubs as readonly Stub[]).map((stub) => stub.dup());
    this.arrival.resolve();
  };

  /** Resolves in the segment in which the method starts. */
  async begin(gates: InstanceGates): Promise<void> {
    const late = new Error("The functions and targets of this call have not reached the leader, so it has not run.");
    const timer = outsideRuns(() => setTimeout(() => this.arrival.reject(late), unclaimedMs));
    gates.instance.cleanups.add(this.release);
    try {
      await this.arrival.promise;
    } finally {
      clearTimeout(timer);
      await gates.nextSegment("call");
    }
  }

  get references(): object[] {
    return (this.stubs ?? []).slice(1).map((stub) => gatedHandle(stub, true));
  }

  /** Callbacks that the method has not awaited are still at the output gate, so the release queues behind them. */
  end(gates: InstanceGates): void {
    const make = (): void => {
      if (gates.instance.cleanups.delete(this.release)) this.release();
    };
    gates.hold({ make, refuse: make });
  }

  private readonly release = (): void => {
    const stubs = this.stubs ?? [];
    this.stubs = [];
    void outsideRuns(() => stubs[0]?.().catch(() => undefined));
    for (const stub of stubs) stub[Symbol.dispose]();
  };
}

interface Kept {
  readonly gates: InstanceGates;
  readonly value: object;
  readonly lease: () => object;
}

/** The references that calls have returned. A call of one is a command like any other, and finds it here by its name. */
export class Returned {
  private readonly all = new Map<string, Kept>();

  add(gates: InstanceGates, value: object): Claim {
    const [claim, { instance }, endWait] = [newClaim(gates), gates, gates.busy()];
    const forget = (): boolean => {
      endWait();
      clearTimeout(timer);
      instance.cleanups.delete(forget);
      return this.all.delete(nameOfCall(claim.id));
    };
    const dispose = async (): Promise<void> => {
      await Promise.resolve((value as { [Symbol.dispose]?(): unknown })[Symbol.dispose]?.());
    };
    const release = (): void => {
      if (!forget()) return;
      gates.post(
        () => void runAs({ state: "valid", instance }, dispose).catch((error: unknown) => gates.host.warn(error)),
      );
    };
    const timer = outsideRuns(() => setTimeout(release, unclaimedMs));
    // While a caller holds this function, the platform keeps the node in memory. It calls the disposer when that caller has gone.
    const lease = (): object => {
      clearTimeout(timer);
      return Object.assign(() => undefined, { [Symbol.dispose]: release });
    };
    instance.cleanups.add(forget);
    this.all.set(nameOfCall(claim.id), { gates, value, lease });
    return claim;
  }

  /** Returns null for a reference that is lost. */
  lease(name: string): object | null {
    return this.all.get(name)?.lease() ?? null;
  }

  /** Takes the arguments of `memberMethod`. */
  call(gates: InstanceGates, [name, method, ...args]: readonly unknown[]): unknown {
    const kept = this.all.get(name as string);
    if (kept?.gates !== gates) throw lostReference();
    return callMember(gates, kept.value, method === null ? [] : [method as string], args);
  }
}
