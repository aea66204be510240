/**
 * Runs the methods that only read on the applied rows of any node, without the log.
 *
 * A method that a class lists in `static reads` needs no entry, so it runs on the leader or on a follower. It does need
 * an instance that was constructed on the applied rows. A query is synchronous, but a constructor can await. In that
 * case the construction runs in later events, and the read waits for `constructing`.
 */

import { jsonUpTo, maxJsonLength } from "../codec/bounded-json.ts";
import { decodeResult } from "../codec/call-codec.ts";
import type { Methods } from "./methods.ts";
import type { MethodsHost } from "./methods-host.ts";
import type { ClassState } from "./class-state.ts";
import { isHalfRestored } from "../base/marks.ts";
import { MustAwait, type Steps, undone } from "../base/steps.ts";

/** If the constructor has failed and the rows have not changed, it is tried again after this time. */
const retryMs = 1000;

interface ReadsHost extends MethodsHost {
  readonly methods: Methods;
  readonly state: ClassState;
  /** Sends the calls to bindings that a read has made, which were delayed while it ran. */
  readonly makeCalls: () => void;
  /** Called when a constructor that awaits has ended. */
  readonly constructed: () => void;
}

export class ClassReads {
  /** Settles when the constructor that is running has ended. */
  constructing: Promise<void> | null = null;
  private failedAtMs = 0;
  private readonly host: ReadsHost;

  constructor(host: ReadsHost) {
    this.host = host;
  }

  /**
   * Call it before a read. Returns null if the read can run now. Otherwise returns a promise for the end of a
   * constructor that awaits, which can only run between two turns of the node.
   */
  construct(): Promise<void> | null {
    const { instances } = this.host.object;
    if (instances.failure !== null && Date.now() - this.failedAtMs >= retryMs) instances.failure = null;
    if (!this.needsInstance) return null;
    try {
      if (this.constructing === null) this.host.runner.now(this.constructionSteps());
    } catch (error) {
      if (!(error instanceof MustAwait)) throw error;
      this.constructing = this.constructLater();
    }
    return this.constructing;
  }

  /** Returns null for a method that awaits, which only a command can run. */
  read(method: string, args: readonly unknown[]): Uint8Array | null {
    const { runner, methods, state, object, refusals } = this.host;
    try {
      const result = runner.now(methods.query(method, args, state.now()));
      this.host.makeCalls();
      refusals.store();
      return result;
    } catch (error) {
      if (!(error instanceof MustAwait)) throw error;
      // The rest of the method's code now fails at its next use of the storage. This call keeps that from being
      // reported as a bug of the class.
      void object.hasGoneOn?.();
      return null;
    }
  }

  /**
   * Runs a read method and returns its result as JSON. This is the state that a client receives over a connection from
   * `connect()`.
   */
  json(method: string): string {
    const { object, state } = this.host;
    if (!object.reads.includes(method)) throw new TypeError(`${method}() is not among the class's reads.`);
    if (state.version === 0) {
      throw state.failure ?? new Error("The object has not started. Call any of its methods to see the error.");
    }
    const result = this.read(method, []);
    const decoded = result === null ? null : decodeResult(result);
    if (decoded?.kind === "threw") throw decoded.error;
    if (decoded?.kind !== "returned") {
      throw new TypeError(`${method}() is async, so it can't be the state of a connection.`);
    }
    return jsonUpTo(decoded.value, maxJsonLength, `The state from ${method}()`) ?? "null";
  }

  private get needsInstance(): boolean {
    const { object, state, partTables } = this.host;
    if (object.isWrapped === true) return false;
    const { forReads, failure } = object.instances;
    return forReads === null && failure === null && state.version > 0 && !isHalfRestored(partTables);
  }

  private async constructLater(): Promise<void> {
    const { object, runner, methods } = this.host;
    try {
      await object.nextEvent?.();
      await runner.later(undone(this.constructionSteps()));
    } catch (error) {
      this.failed(error);
    }
    methods.lock.release();
    this.constructing = null;
    this.host.constructed();
  }

  private *constructionSteps(): Steps<void> {
    try {
      if (this.needsInstance) yield* this.host.methods.reader(this.host.state.now());
    } catch (error) {
      if (error instanceof MustAwait) throw error;
      this.failed(error);
    }
  }

  private failed(error: unknown): void {
    [this.host.object.instances.failure, this.failedAtMs] = [error as Error, Date.now()];
  }
}
