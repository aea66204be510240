/** The figures of the world's benchmark, and the steps that their scenes share. */

import { type MapName, type Place, placesOf } from "../map.ts";
import { type Answer, User } from "../user.ts";
import type { World } from "../world.ts";

export interface Conditions {
  readonly map: MapName;
  readonly commitMs: number;
  readonly keepLeader: boolean;
  /** A share of the usual number of runs. */
  readonly scale: number;
}

export interface Measured {
  /** For each caller, or as the figure's name says. */
  readonly values: readonly number[];
  /** The trips, commits or rows behind them. */
  readonly detail: string;
  /** Further values in the same unit, by name. `--trace` prints them, and `--against` compares them. */
  readonly parts?: Readonly<Record<string, readonly number[]>>;
  readonly trace?: readonly string[];
}

export interface Figure {
  readonly name: string;
  readonly unit: "ms" | "$" | "a second" | "MB/s" | "times" | "rows" | "calls";
  /** The bounds on map A with commits of 15 ms, unless the name says otherwise: at most, or at least for a rate. */
  readonly targets?: readonly number[];
  /** Replaces `targets` with bounds that follow from any map. */
  targetsOn?(conditions: Omit<Conditions, "scale">): readonly number[];
  /** The bounds with `--next`, on map A with commits of 15 ms. */
  readonly nextTargets?: readonly number[];
  /** Whether it takes so long that it runs only with `--only`. */
  readonly isLong?: true;
  measure(conditions: Conditions): Promise<Measured>;
}

/** After so long without a request, the nodes have left memory. */
export const restMs = 50_000;

export function served<Result extends Answer>(answer: Result): Result {
  if (answer.status >= 300) throw new Error(`${answer.status} ${answer.text}`);
  return answer;
}

function homeOf({ settings }: World): Place {
  return placesOf(settings.map)[0];
}

export function homeOfLeader(world: World): Place {
  return world.settings.map === "B" ? "us" : homeOf(world);
}

/** Puts a group in use whose leader is n1, and returns its administrator. */
export async function begin(world: World): Promise<User> {
  const admin = new User(world, homeOf(world));
  if (world.settings.nodeClass === undefined) {
    served(await admin.put());
    await world.sleep(1000);
    served(await admin.ask("POST", "cluster/transfer", { body: '{"to":"n1"}' }));
  } else {
    // Such an object has no transfer. Its first caller is next to n1.
    served(await new User(world, homeOfLeader(world)).add(0));
  }
  await world.sleep(9000);
  return admin;
}

/** An isolate that has used the group a moment ago. */
export async function warm(world: World, place: Place): Promise<User> {
  const user = new User(world, place);
  await (world.settings.nodeClass === undefined ? user.get() : user.add(1));
  await world.sleep(700 + world.random.next() * 500);
  return user;
}

/** The headers of a caller with a stored token. */
export async function bearer(world: World): Promise<Record<string, string>> {
  return { authorization: `Bearer ${await namedToken(world)}` };
}

export async function namedToken(world: World, name = "t"): Promise<string> {
  const body = JSON.stringify({ name, role: "writer" });
  return tokenIn(await new User(world, homeOf(world)).ask("POST", "tokens", { body }));
}

export function tokenIn(answer: Answer): string {
  return String((JSON.parse(served(answer).text) as { readonly token: unknown }).token);
}

/** Plays a scene with one seed after another. */
export async function repeat<Value>(count: number, play: (seed: number) => Promise<Value>): Promise<Value[]> {
  const values: Value[] = [];
  for (let seed = 0; seed < Math.max(1, Math.round(count)); seed += 1) values.push(await play(seed));
  return values;
}

export function quantile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((one, other) => one - other);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

/** Starts a call at each of these intervals, and returns all answers. */
export async function every<Result = Answer>(
  world: World,
  intervalMs: () => number,
  count: number,
  call: (number: number) => Promise<Result>,
): Promise<readonly Result[]> {
  const calls: Promise<Result>[] = [];
  for (let number = 0; number < count; number += 1) {
    calls.push(call(number));
    await world.sleep(intervalMs());
  }
  return await Promise.all(calls);
}

/** The intervals of callers that know nothing of each other. */
export function atRandom(world: World, perSecond: number): () => number {
  return () => (-Math.log(1 - world.random.next()) * 1000) / perSecond;
}
