/**
 * Keeps the commands of a class from using an object that has no data, while that data is elsewhere.
 *
 * The store and state machines hold back all calls (`StartGate`). An object's data arrives in commands too, by a move or
 * a restore, so its leader decides for each command. A batch first waits for the checks that its commands need. A command
 * that a check refuses fails, and stores nothing. The next batch checks again.
 */

import type { Sql } from "../../support/sql/sql.ts";
import type { Elsewhere } from "../base/replicated-class.ts";
import { isVacant } from "../base/marks.ts";
import { missingName, nameMethod, storedName } from "../calls/ids.ts";
import { type Command, decodeCommand } from "../codec/call-codec.ts";
import { isUse } from "../transfer/occupancy.ts";
import { notHere, residenceMethod } from "../transfer/residence.ts";

interface FirstUseHost {
  readonly sql: Sql;
  readonly elsewhere: Elsewhere | undefined;
  /** See `occupancyOf`. */
  readonly isAbsent: () => boolean;
  readonly hasTables: () => boolean;
}

export class FirstUse {
  private readonly host: FirstUseHost;
  /** Whether a visit of the plain object has found no data. */
  private isVisited: boolean;
  /** The errors of the checks for the present batch. */
  private failures: { visit?: Error; start?: Error } = {};

  constructor(host: FirstUseHost) {
    this.host = host;
    this.isVisited = host.elsewhere?.requireNoPlainData === undefined;
  }

  /**
   * Whether the object may have its data elsewhere. It can have tables with the rows of its setup, which no read and no
   * schedule may see.
   */
  get isUnchecked(): boolean {
    return this.host.isAbsent() && this.host.elsewhere?.mayStart() === false;
  }

  /** Returns the checks for which this batch has to wait, or null if it needs none. */
  checksFor(encoded: readonly Uint8Array[]): Promise<unknown> | null {
    if (!this.needsVisit && !this.isUnchecked) return null;
    const commands = encoded.map(decodeCommand);
    const checks = [this.visitFor(commands), this.startFor(commands)].filter((check) => check !== null);
    return checks.length === 0 ? null : Promise.all(checks);
  }

  /** Returns why this command must not run, or null. */
  refusalOf(encoded: Uint8Array): Error | null {
    const { elsewhere, isAbsent, sql } = this.host;
    const isUnmoved = elsewhere?.moveIn !== undefined && (isAbsent() || isVacant(sql));
    if (!isUnmoved && !this.needsVisit && !this.isUnchecked) return null;
    const command = decodeCommand(encoded);
    if (this.isUnchecked && begins(command) && this.failures.start !== undefined) return this.failures.start;
    if (this.needsVisit && this.creates(command)) return this.failures.visit ?? missingName();
    if (!isUnmoved || command?.kind !== "call" || !isUse(command)) return null;
    const { name } = this;
    if (name !== null) elsewhere.moveIn(name);
    return notHere();
  }

  endBatch(): void {
    this.failures = {};
  }

  private visitFor(commands: readonly (Command | undefined)[]): Promise<void> | null {
    if (!this.needsVisit || this.failures.visit !== undefined) return null;
    const creating = commands.filter((command) => this.creates(command));
    const name =
      creating.length === 0 ? null : (this.name ?? creating.map(nameSentBy).find((one) => one !== undefined));
    if (typeof name !== "string") return null;
    const visit = this.host.elsewhere?.requireNoPlainData?.(name) ?? Promise.resolve();
    return visit.then(
      () => void (this.isVisited = true),
      (error: unknown) => void (this.failures.visit = error as Error),
    );
  }

  /** A timer is not refused, but the object's schedules wait until the check has passed. */
  private startFor(commands: readonly (Command | undefined)[]): Promise<void> | null {
    if (!this.isUnchecked || this.failures.start !== undefined) return null;
    if (!commands.some((command) => begins(command) || command?.kind === "timer")) return null;
    const check = this.host.elsewhere?.requireStart() ?? Promise.resolve();
    return check.catch((error: unknown) => void (this.failures.start = error as Error));
  }

  private get needsVisit(): boolean {
    return !this.isVisited && this.host.isAbsent();
  }

  private get name(): string | null {
    return this.host.elsewhere?.name ?? (this.host.hasTables() ? storedName(this.host.sql) : null);
  }

  /** A move or a restore brings data of its own. A timer creates the tables for a client that has connected. */
  private creates(command: Command | undefined): boolean {
    return isUse(command) || nameSentBy(command) !== undefined || (command?.kind === "timer" && !this.host.hasTables());
  }
}

/** In a renamed Worker, a move would bring an empty plain object. */
function begins(command: Command | undefined): boolean {
  return isUse(command) || (command?.kind === "call" && command.call.method === residenceMethod);
}

function nameSentBy(command: Command | undefined): unknown {
  return command?.kind === "call" && command.call.method === nameMethod ? command.call.args[0] : undefined;
}
