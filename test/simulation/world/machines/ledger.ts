/** Draws calls and faults for a journal, and compares its rows with a ledger of what the callers were told. */

import { expect } from "vitest";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import type { Rule } from "../../system/network.ts";
import { type Caller, ids, inScene, type NodeClass, Scene } from "./scene.ts";

export interface Story {
  /** What a deploy can bring to a node. The group begins with the first. */
  readonly classes: readonly [NodeClass, ...NodeClass[]];
  /** Returns the number of the command's row. @param key differs for each call */
  readonly send: (caller: Caller, text: string, key: string) => Promise<string>;
}

export interface Counts {
  readonly calls: number;
  readonly failed: number;
  readonly snapshots: number;
}

interface Line {
  readonly text: string;
  /** The number of its row, or its error. */
  readonly told: string | ApiError;
}

/** A node that is away for a few commands needs a snapshot. */
const vars = { RAFT_LOG: { keepEntries: 8, maxEntries: 16 } };

/** Plays the story with several seeds, and returns the sums. */
export async function playStories(story: Story, share = 5): Promise<Counts> {
  const all: Counts[] = [];
  for (const seed of seeds({ share, all: 200 })) all.push(await playStory(seed, story));
  const sum = (name: keyof Counts): number => all.reduce((total, counts) => total + counts[name], 0);
  return { calls: sum("calls"), failed: sum("failed"), snapshots: sum("snapshots") };
}

function playStory(seed: number, { classes, send }: Story): Promise<Counts> {
  return inScene(new Scene(seed, classes[0], vars), async (scene) => {
    const random = new Random(seed, "story");
    const lasting = [scene.caller(), scene.caller()];
    const calls: Promise<Line>[] = [];
    const call = (): void => {
      const key = `call ${calls.length}`;
      const text = random.chance(0.4) ? random.pick(["", "1", "2"]) : key;
      const caller = random.chance(0.3) ? scene.caller() : random.pick(lasting);
      const told = scene.begin(caller, () => send(caller, text, key)).catch((error: unknown) => error as ApiError);
      calls.push(told.then((value) => ({ text, told: value })));
    };
    for (let step = 0; step < 30; step += 1) {
      if (random.chance(0.5)) disturb(scene, random, classes);
      for (let count = random.below(5); count > 0; count -= 1) {
        call();
        await scene.pass(random.pick([0, 5, 40]));
      }
      if (random.chance(0.2)) scene.node(scene.leader() ?? "n1").crash();
      await scene.pass(random.pick([10, 200, 2000, 15_000]));
    }
    scene.heal();
    await scene.finish(Promise.all(calls));
    // Late attempts arrive meanwhile. The last call then brings all nodes to the same entry.
    await scene.pass(30_000);
    call();
    const ledger = await scene.finish(Promise.all(calls));
    await scene.pass(30_000);
    expect(ledger.at(-1)?.told).toBeTypeOf("string");
    for (const id of ids) expect(scene.rows(id)).toEqual(scene.rows("n1"));
    compare(ledger, new Map(scene.rows("n1") as [number, string][]));
    const snapshots = scene.logs.filter((line) => line.includes('"result":"installed"')).length;
    return { calls: ledger.length, failed: ledger.filter(({ told }) => typeof told !== "string").length, snapshots };
  });
}

/** Each acknowledged call owns the row that it was told. Each other row needs a call of its own whose outcome is unknown. */
function compare(ledger: readonly Line[], rows: Map<number, string>): void {
  for (const { text, told } of ledger) {
    if (typeof told !== "string") continue;
    expect(rows.get(Number(told)), `the acknowledged row ${told}`).toBe(text);
    rows.delete(Number(told));
  }
  for (const { text, told } of ledger) {
    if (typeof told === "string") continue;
    expect(told).toBeInstanceOf(ApiError);
    const [number] = [...rows].find(([, stored]) => stored === text) ?? [];
    if (told.ambiguous && number !== undefined) rows.delete(number);
  }
  expect([...rows], "rows that no call accounts for").toEqual([]);
}

export function disturb(scene: Scene, random: Random, classes: readonly NodeClass[]): void {
  scene.heal();
  const id = random.chance(0.6) ? (scene.leader() ?? "n1") : random.pick(ids);
  const sometimes =
    (way: string, delivery: () => ReturnType<Rule>): Rule =>
    (passage) =>
      /^\/(propose|bundle)/.test(passage.what) && passage.way === way && random.chance(0.4) ? delivery() : null;
  const lost = () => ({ kind: "lost", noticedAfterMs: 30 }) as const;
  const late = () => ({ kind: "arrives", afterMs: random.between(100, 20_000), givenUpAfterMs: 50 }) as const;
  const faults = [
    () => scene.node(id).crash(),
    () => scene.stop(id),
    () => scene.deploy(random.pick(classes), random.chance(0.5) ? [id] : ids),
    () => scene.network.rules.add(sometimes("request", lost)),
    () => scene.network.rules.add(sometimes("request", late)),
    () => scene.network.rules.add(sometimes("answer", lost)),
  ];
  for (let count = 1 + random.below(2); count > 0; count -= 1) random.pick(faults)();
}
