/**
 * Runs the methods that only read on the applied rows of any node, without the log.
 *
 * A method that a class lists in `static reads` needs no entry, so it runs on the leader or on a follower. It does need
 * an instance that was constructed on the applied rows. A turn of the node is synchronous, but the method and the
 * constructor can await. Such reads run together after the turn, in a "round": one transaction that keeps all other
 * events out, so that each read sees one state.
 */

import { pause } from "../../support/time/time.ts";
import { jsonUpTo, maxJsonLength } from "../codec/bounded-json.ts";
import { type Call, decodeResult, encodeResult } from "../codec/call-codec.ts";
import type { LateAnswer } from "../../node/contract/internal.ts";
import { outsideRuns } from "../sandbox/late-code.ts";
import type { LiveHost } from "../sockets/live.ts";
import type { Methods } from "./methods.ts";
import type { MethodsHost } from "./methods-host.ts";
import type { ClassState } from "./class-state.ts";
import { isHalfRestored } from "../base/marks.ts";
import { MustAwait, type Steps, undone } from "../base/steps.ts";

/** If the constructor has failed and the rows have not changed, it is tried again after this time. */
const retryMs = 1000;
/** A round ends when its results have this many bytes, so that they can be sent before more are read. */
const maxRoundBytes = 1024 * 1024;

interface ReadsHost extends MethodsHost {
  readonly methods: Methods;
  readonly state: ClassState;
  /** Sends the calls to bindings that a read has made, which were delayed while it ran. */
  readonly makeCalls: () => void;
  /** Whether only a command can run a read at present. */
  readonly needsLog: () => boolean;
  readonly appliedIndex: () => number;
}

/** A read that waits for its round. */
interface Queued {
  readonly steps: Steps<Uint8Array | null>;
  /** Called as soon as the round has ended. `answer` throws if the storage has failed. */
  readonly done: (answer: () => LateAnswer) => void;
}

/** The reads of each object's present machine. A former machine must run no code on the rows of a snapshot. */
const present = new WeakMap<object, ClassReads>();

export class ClassReads {
  /** Settles when the next round has ended. A batch waits for it, because it would put the instance ahead of the rows. */
  round: Promise<void> | null = null;
  private readonly queue: Queued[] = [];
  /** Settles when the constructor that is running has ended. */
  private constructing: Promise<void> | null = null;
  private failedAtMs = 0;
  private readonly host: ReadsHost;

  constructor(host: ReadsHost) {
    this.host = host;
    present.set(host.object, this);
  }

  /** Returns null if an instance exists now, or can't. Otherwise returns a promise for the end of a constructor that awaits. */
  construct(): Promise<void> | null {
    if (this.constructing !== null || !this.needsInstance()) return this.constructing;
    try {
      this.host.runner.now(this.constructionSteps());
    } catch (error) {
      if (!(error instanceof MustAwait)) throw error;
      this.constructing = this.constructLater();
    }
    return this.constructing;
  }

  /** Returns the encoded result, or null if the steps have to be taken `later`. */
  now(method: string, steps: Steps<Uint8Array>): Uint8Array | null {
    const { runner, methods, object } = this.host;
    // A method that turns out to await would cost its instance.
    if (methods.mayAwait(method)) return null;
    try {
      const result = runner.now(steps);
      this.finish();
      return result;
    } catch (error) {
      if (!(error instanceof MustAwait)) throw error;
      // The rest of the method's code now fails at its next use of the storage. This call keeps that from being
      // reported as a bug of the class.
      void object.hasGoneOn?.();
      return null;
    }
  }

  later(steps: Queued["steps"]): Promise<LateAnswer> {
    return new Promise((resolve) => this.enqueue({ steps, done: (answer) => resolve(Promise.try(answer)) }));
  }

  /** Runs a caller's read, or returns the result that makes the caller send it as a command. */
  *query({ method, args }: Call): Steps<Uint8Array> {
    const { needsLog, methods, state } = this.host;
    if (this.host.object.instances.forReads === null && !needsLog()) yield* this.constructionSteps();
    return needsLog() ? onlyInLog(method) : yield* methods.query(method, args, state.now());
  }

  /** Reads the state that a client receives over a connection from `connect()`. */
  readonly json: LiveHost["read"] = (method, later) => {
    const { object, state } = this.host;
    if (!object.reads.includes(method)) throw new TypeError(`${method}() is not among the class's reads.`);
    if (state.version === 0) {
      throw object.validationError() ?? state.failure ?? notStarted();
    }
    const result = this.now(method, this.stateSteps(method));
    if (result !== null) return jsonOf(method, result);
    const done: Queued["done"] = (answer) =>
      later(() => {
        const { result: late, index } = answer();
        return late === null || index !== this.host.appliedIndex() ? null : jsonOf(method, late);
      });
    this.enqueue({ steps: this.stateSteps(method), done });
    return null;
  };

  private *stateSteps(method: string): Steps<Uint8Array> {
    yield* this.constructionSteps();
    return yield* this.host.methods.query(method, [], this.host.state.now());
  }

  private enqueue(read: Queued): void {
    this.queue.push(read);
    this.beginRound();
  }

  private beginRound(): void {
    if (this.queue.length > 0) this.round ??= outsideRuns(() => this.runRound());
  }

  /** The results are handed over only after the transaction, which would undo what the node writes in response. */
  private async runRound(): Promise<void> {
    const answers = new Map<Queued, () => LateAnswer>();
    try {
      await this.host.runner.later(this.roundSteps(answers));
      this.finish();
    } catch (error) {
      for (const read of [...answers.keys(), ...this.queue.splice(0)]) answers.set(read, throwing(error));
    }
    this.round = null;
    if (this.queue.length > 0) void pause(1).then(() => this.beginRound());
    for (const [{ done }, answer] of answers) done(answer);
  }

  /** The runner takes these steps before any batch that is begun later, although they first wait for the end of the turn. */
  private *roundSteps(answers: Map<Queued, () => LateAnswer>): Steps<void> {
    yield { event: this.host.object.nextEvent?.() ?? Promise.resolve() };
    yield* undone(this.queuedSteps(answers));
  }

  private *queuedSteps(answers: Map<Queued, () => LateAnswer>): Steps<void> {
    const { object, methods, appliedIndex } = this.host;
    for (let bytes = 0; bytes < maxRoundBytes;) {
      const read = this.queue.shift();
      if (read === undefined) return;
      try {
        const answer = { result: present.get(object) === this ? yield* read.steps : null, index: appliedIndex() };
        answers.set(read, () => answer);
        bytes += answer.result?.length ?? 0;
      } catch (error) {
        answers.set(read, throwing(error));
      }
      methods.lock.release();
    }
  }

  private finish(): void {
    this.host.makeCalls();
    this.host.refusals.store();
  }

  private needsInstance(): boolean {
    const { object, state, partTables } = this.host;
    const { instances } = object;
    if (instances.failure !== null && Date.now() - this.failedAtMs >= retryMs) instances.failure = null;
    if (object.isWrapped === true || instances.forReads !== null) return false;
    return instances.failure === null && state.version > 0 && !isHalfRestored(partTables);
  }

  private async constructLater(): Promise<void> {
    await this.later(this.constructionSteps()).catch((error: unknown) => this.failed(error));
    this.constructing = null;
  }

  private *constructionSteps(): Steps<null> {
    try {
      if (this.needsInstance()) yield* this.host.methods.reader(this.host.state.now());
    } catch (error) {
      if (error instanceof MustAwait) throw error;
      this.failed(error);
    }
    return null;
  }

  private failed(error: unknown): void {
    [this.host.object.instances.failure, this.failedAtMs] = [error as Error, Date.now()];
  }
}

export function notStarted(): never {
  throw new Error("The object has not started. Call any of its methods to see the error.");
}

/** The result that makes a caller send its read as a command. */
export function onlyInLog(method: string): Uint8Array {
  return encodeResult({ kind: "notARead", needsLog: true }, method);
}

function jsonOf(method: string, result: Uint8Array): string {
  const decoded = decodeResult(result);
  if (decoded.kind === "threw") throw decoded.error;
  const value = decoded.kind === "returned" ? decoded.value : undefined;
  return jsonUpTo(value, maxJsonLength, `The state from ${method}()`) ?? "null";
}

function throwing(error: unknown): () => never {
  return () => {
    throw error;
  };
}
