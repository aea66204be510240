/** The results that the reference expects of a generated log. */

import { idempotencyRings } from "../../../src/store/model/limits.ts";
import type { Command, CommandResult } from "../../../src/store/model/model.ts";
import type { LogStep } from "./arbitraries.ts";
import type { Timed } from "./store-over.ts";
import { ReferenceStore } from "./reference.ts";

/** Low enough for the generated logs to exceed them. */
const limits = { idempotencyKeys: 3, sessions: 2 };
/** How many keys the present rules keep. */
const presentKeys = limits.idempotencyKeys * idempotencyRings;

export interface Applied extends Timed {
  readonly expected: CommandResult;
  /** The other reasons for which the command could have been refused. */
  readonly reasons: ReadonlySet<string>;
}

/** Applies a log to the reference, and records the commands with their expected results. */
export class Expectations {
  readonly limits = limits;
  readonly reference: ReferenceStore;
  private timeMs = 1_700_000_000_000;
  private index = 0;

  /** @param rules those of the whole log, 0 for the rules of the first release */
  constructor(rules?: number) {
    const idempotencyKeys = rules === 0 ? limits.idempotencyKeys : presentKeys;
    this.reference = new ReferenceStore({
      ...limits,
      idempotencyKeys,
      refusesKeys: rules !== 0,
      refusesOrigins: rules === 0,
    });
  }

  next({ body, idempotency, origin, passedMs }: LogStep): Applied {
    this.timeMs += passedMs;
    this.index += 1;
    const session = idempotency && sessionOf(idempotency.session, this.reference);
    const once = idempotency && { ...idempotency, session: session ?? "" };
    const command: Command = { body, idempotency: once, ...(origin !== null && { origin }) };
    const expected = this.reference.apply(command, this.index, this.timeMs);
    return { command, timeMs: this.timeMs, expected, reasons: this.reference.possibleReasons };
  }
}

/** One of the open sessions. Without any, no session or an unknown one. */
function sessionOf(place: number, { sessionIds }: ReferenceStore): string {
  if (place < 0) return "";
  return sessionIds[place] ?? (place === 0 ? "" : "unknown");
}
