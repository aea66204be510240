/** The faults of groups under test, set by tests and applied by their nodes in the same isolate. */

import type { Env } from "../../../src/support/settings/env.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";

export interface Activity {
  calls: number;
  alarmsSet: number;
  alarmsFired: number;
}

/** Objects have the platform's names: `group/node`. */
class Faults {
  /** Pairs of objects whose calls and responses are lost, as `from>to`. */
  private readonly cuts = new Set<string>();
  private readonly variables = new Map<string, Partial<Env>>();
  /** The number of times that each object has started. */
  readonly starts = new Map<string, number>();
  /** The state machines of these objects always throw after they have written. */
  readonly broken = new Set<string>();
  /** The statements that the platform refuses in the next instances of an object. */
  readonly overQuota = new Map<string, RegExp>();
  /** Every state machine throws at a command that contains this text. */
  poison: string | null = null;
  /** Replaces members of the state machines of numbers that start. */
  members: Partial<StateMachine> = {};
  /** The statements that the state machines of numbers run at each start. */
  startSql: readonly string[] = [];
  private readonly failing = new Set<string>();
  private readonly spoiling = new Set<string>();
  /** Each call in these groups is made twice, the second time after the response to the first. */
  readonly repeatingGroups = new Set<string>();
  /** Pages of snapshots do not reach these objects. */
  readonly refusesSnapshots = new Set<string>();
  /** How many more pages of snapshots these objects take. Further ones wait. */
  readonly pagesLeft = new Map<string, number>();
  /** Calls to these objects fail at once. */
  readonly down = new Set<string>();
  /** Another Worker responds for these objects. */
  readonly missing = new Set<string>();

  /** The activity of each group's objects: calls received, alarms set and alarms fired. */
  readonly activity = new Map<string, Activity>();
  /** The number of calls that one event of these objects may make. The platform refuses more. */
  readonly budgets = new Map<string, number>();
  /** Calls that were refused because of this limit. */
  refusedCalls = 0;

  /** These objects accept calls without responding while they are in this set. */
  readonly silent = new Set<string>();

  /** Loses all calls between two objects, in both directions. */
  cut(one: string, other: string): void {
    this.cuts.add(`${one}>${other}`).add(`${other}>${one}`);
  }

  /** Ends the cuts of a group, or of all groups. */
  heal(group?: string): void {
    for (const cut of this.cuts) if (group === undefined || cut.startsWith(`${group}/`)) this.cuts.delete(cut);
  }

  isCut(from: string, to: string): boolean {
    return this.cuts.has(`${from}>${to}`);
  }

  /** Changes the variables of an object from its next start on. */
  configure(object: string, variables: Partial<Env>): void {
    this.variables.set(object, { ...this.variables.get(object), ...variables });
  }

  variablesOf(object: string): Partial<Env> {
    return this.variables.get(object) ?? {};
  }

  /** Makes an object's state machine throw once, after it has written. */
  failApply(object: string): void {
    this.failing.add(object);
  }

  takeFailure(object: string): boolean {
    return this.failing.delete(object);
  }

  /** Throws if one of these commands is the one that no state machine can apply. */
  meetPoison(commands: readonly { readonly command: Uint8Array }[]): void {
    const { poison } = this;
    if (poison === null) return;
    if (commands.some(({ command }) => new TextDecoder().decode(command).includes(poison))) throw new Error("poisoned");
  }

  /** Makes the next write of an object's hard state succeed, but its commit fail. */
  spoilApply(object: string): void {
    this.spoiling.add(object);
  }

  takeSpoil(object: string): boolean {
    return this.spoiling.delete(object);
  }

  /** The counters of an object's group. */
  activityOf(object: string): Activity {
    const group = object.slice(0, object.indexOf("/"));
    const activity = this.activity.get(group) ?? { calls: 0, alarmsSet: 0, alarmsFired: 0 };
    this.activity.set(group, activity);
    return activity;
  }

  clear(): void {
    const { cuts, variables, failing, spoiling, repeatingGroups, missing, silent } = this;
    for (const set of [cuts, variables, failing, spoiling, repeatingGroups, missing, silent]) set.clear();
    this.activity.clear();
    this.budgets.clear();
    this.starts.clear();
    this.broken.clear();
    this.overQuota.clear();
    this.refusesSnapshots.clear();
    this.pagesLeft.clear();
    this.down.clear();
    this.poison = null;
    this.members = {};
    this.startSql = [];
    this.refusedCalls = 0;
  }
}

export const faults = new Faults();
