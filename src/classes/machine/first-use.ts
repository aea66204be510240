/**
 * Keeps a new object from starting empty beside a plain object of its name that has data.
 *
 * Before the first command that would create or use the object, the leader visits the plain object (`former-object.ts`).
 * If that has data, or does not respond, the commands of the batch fail and store nothing. The next batch visits again.
 */

import type { Sql } from "../../support/sql/sql.ts";
import type { ReplicatedClass } from "../base/replicated-class.ts";
import { missingName, nameMethod, storedName } from "../calls/ids.ts";
import { type Command, decodeCommand } from "../codec/call-codec.ts";
import { isUse } from "../transfer/occupancy.ts";

interface FirstUseHost {
  readonly sql: Sql;
  readonly former: ReplicatedClass["former"];
  /** See `occupancyOf`. */
  readonly isAbsent: () => boolean;
  readonly hasTables: () => boolean;
}

export class FirstUse {
  private readonly host: FirstUseHost;
  /** Whether a visit has found no data. */
  private isAllowed: boolean;
  /** The error of the visit for the present batch. */
  private failure: Error | null = null;

  constructor(host: FirstUseHost) {
    this.host = host;
    this.isAllowed = host.former === undefined;
  }

  /** Returns the visit for which this batch has to wait, or null if it needs none. */
  visitFor(commands: readonly Uint8Array[]): Promise<void> | null {
    if (!this.isPending || this.failure !== null) return null;
    const starting = commands.map(decodeCommand).filter((command) => this.starts(command));
    const name =
      starting.length === 0 ? null : (this.name ?? starting.map(nameSentBy).find((one) => one !== undefined));
    if (typeof name !== "string") return null;
    const visit = this.host.former?.requireEmpty(name) ?? Promise.resolve();
    return visit.then(
      () => void (this.isAllowed = true),
      (error: unknown) => void (this.failure = error as Error),
    );
  }

  /** Returns why this command must not run, or null. */
  refusalOf(command: Uint8Array): Error | null {
    return this.isPending && this.starts(decodeCommand(command)) ? (this.failure ?? missingName()) : null;
  }

  endBatch(): void {
    this.failure = null;
  }

  private get isPending(): boolean {
    return !this.isAllowed && this.host.isAbsent();
  }

  private get name(): string | null {
    return this.host.former?.name ?? (this.host.hasTables() ? storedName(this.host.sql) : null);
  }

  /** A move or a restore brings data of its own. A timer creates the tables for a client that has connected. */
  private starts(command: Command | undefined): boolean {
    return isUse(command) || nameSentBy(command) !== undefined || (command?.kind === "timer" && !this.host.hasTables());
  }
}

function nameSentBy(command: Command | undefined): unknown {
  return command?.kind === "call" && command.call.method === nameMethod ? command.call.args[0] : undefined;
}
