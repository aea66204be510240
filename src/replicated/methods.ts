/** Runs the methods of a class, completely or not at all. */

import type { Sql } from "../state-machine.ts";
import { type CallResult, encodeResult } from "./call-codec.ts";
import type { CommandContext } from "./parts.ts";
import type { Recorder } from "./recorder.ts";
import { differenceOf, type Run } from "./rehearsal.ts";
import { type Parts, type ReplicatedClass, type Scope, StorageFailure } from "./replicated-class.ts";
import { inSameWorld, type Moment } from "./same-world.ts";
import { decodeValue, encodeValue } from "./values.ts";

/** SQLite's rows have at most 2 MB. */
const maxResultBytes = 1_500_000;
/** What a method writes is in the log at once, and in the memory of the nodes. */
export const maxChangeBytes = 8_000_000;

type WriteScope = Scope & { readonly command: CommandContext };

export class Methods {
  private readonly sql: Sql;
  private readonly object: ReplicatedClass;
  private readonly parts: Parts;
  private readonly recorder: Recorder;
  /** Undoes all changes of its work, and their record, if that throws. */
  private readonly attempt: ReplicatedClass["attempt"];

  /** @param recorder records the changes of `sql` */
  constructor(sql: Sql, object: ReplicatedClass, parts: Parts, recorder: Recorder) {
    this.sql = sql;
    this.object = object;
    this.parts = parts;
    this.recorder = recorder;
    this.attempt = recorder.watchAttempt((work) => object.attempt(work));
  }

  /** Runs a method that only reads. Returns its encoded result. */
  read(method: string, args: readonly unknown[], moment: Moment): Uint8Array {
    const { sql, parts, attempt } = this;
    return this.undone(() => this.outcome(method, args, moment, { sql, parts, attempt, changes: "nothing" }));
  }

  /** Returns the encoded result, or the error of a method that threw and therefore has no effect. */
  run(method: string, args: readonly unknown[], moment: Moment, command: CommandContext): Uint8Array {
    const { sql, parts, object, attempt } = this;
    const scope = { sql, parts, attempt, changes: "rows" } as const;
    return object.checksMethods
      ? this.runTwice(method, args, moment, { ...scope, command })
      : this.outcome(method, args, moment, { ...scope, command });
  }

  /** Refuses a method that does not do the same twice. */
  private runTwice(method: string, args: readonly unknown[], moment: Moment, scope: WriteScope): Uint8Array {
    const once = (command: CommandContext): Run => {
      const { length } = this.recorder;
      // The method may change its arguments.
      const copied = decodeValue(encodeValue(args, "")) as readonly unknown[];
      const result = this.outcome(method, copied, moment, { ...scope, command });
      return { changes: this.recorder.since(length), result };
    };
    const rehearsed = this.undone(() => once(scope.command.copy()));
    try {
      return this.attempt(() => {
        const performed = once(scope.command);
        const difference = differenceOf(method, rehearsed, performed);
        if (difference !== null) throw difference;
        return performed.result;
      });
    } catch (error) {
      if (error instanceof StorageFailure) throw error;
      return encodeError(error, method);
    }
  }

  /** What can't be encoded counts as an error of the method, which then has no effect. */
  private outcome(method: string, args: readonly unknown[], moment: Moment, scope: Scope): Uint8Array {
    try {
      return this.attempt(() => inSameWorld(moment, () => this.call(method, args, scope)));
    } catch (error) {
      if (error instanceof StorageFailure) throw error;
      return encodeError(error, method);
    }
  }

  private call(method: string, args: readonly unknown[], scope: Scope): Uint8Array {
    const called = this.object.methodOf(method);
    if (called === undefined) throw new TypeError(`There is no method ${method}() that can be called from elsewhere.`);
    const { bytes } = this.recorder;
    const value = this.object.use(scope, () => called(...args));
    if (isPromise(value)) {
      // Its later steps would run on their own, and nobody would see how they end.
      value.then(undefined, () => undefined);
      throw new TypeError(
        `${method}() is async. A replicated method can't wait: it ends before anything else happens.`,
      );
    }
    if (this.recorder.bytes - bytes > maxChangeBytes) {
      throw new RangeError(`${method}() wrote more than ${maxChangeBytes} bytes. Divide its work into several calls.`);
    }
    const result = encodeResult({ kind: "returned", value }, method);
    if (result.length <= maxResultBytes) return result;
    throw new RangeError(`${method}() returned more than ${maxResultBytes} bytes.`);
  }

  /** Runs `work` without any effect on the tables. */
  undone<Result>(work: () => Result): Result {
    const results: Result[] = [];
    const undo = new Error("undo");
    try {
      return this.attempt(() => {
        results.push(work());
        throw undo;
      });
    } catch (error) {
      if (error !== undo) throw error;
      return results[0] as Result;
    }
  }
}

export function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof value === "object" && value !== null && "then" in value && typeof value.then === "function";
}

function encodeError(error: unknown, method: string): Uint8Array {
  try {
    const result: CallResult = { kind: "threw", error };
    const encoded = encodeResult(result, method);
    if (encoded.length <= maxResultBytes) return encoded;
  } catch {
    // Then its text has to do.
  }
  return encodeResult({ kind: "threw", error: new Error(String(error).slice(0, 1000)) }, method);
}
