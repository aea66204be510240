/**
 * Tests the law of the bucket with drawn stories.
 *
 * A deleted text is in no file two days after `keepDays`, and not gone before
 * `keepDays`. Each group that was not deleted can be restored, also if it is lost.
 */

import assert from "node:assert/strict";
import { expect, test } from "vitest";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { day, hour, minute } from "../world.ts";
import { type Kept, keysWith, kinds, lose, withKept } from "./kept-groups.ts";

const keepDays = 4;
const names = ["ada", "ada-2", "bo", "cy"];
/** The bound assumes an hourly trigger. Two intervals are part of it, and it has room for these. */
const intervalMs = 8 * hour;

class Story {
  private readonly steps: string[] = [];
  private readonly kept: Kept;
  private readonly random: Random;
  /** The texts of the groups that exist or are lost. */
  private readonly groups = new Map<string, Set<string>>();
  private readonly lost = new Set<string>();
  private readonly saved = new Set<string>();
  /** A text is due to go from `dueFromMs` on, which each failed trigger puts off. */
  private readonly deleted = new Map<string, { group: string; atMs: number; dueFromMs: number }>();

  constructor(kept: Kept, seed: number) {
    [this.kept, this.random] = [kept, new Random(seed, "erasure")];
  }

  /** Returns the first violation of the law with the steps before it, or null. */
  async play(): Promise<string | null> {
    try {
      for (let step = 0; step < 24; step += 1) await this.step();
      await this.finish();
      return null;
    } catch (error) {
      return `${String(error)}, after ${this.steps.join(", ")}`;
    }
  }

  private async step(): Promise<void> {
    const { kept, random, groups, lost } = this;
    const name = random.pick(names.filter((one) => !lost.has(one)));
    const texts = groups.get(name);
    const [text] = random.shuffle([...(texts ?? [])]);
    const action = texts === undefined ? "create" : random.pick(actions);
    this.steps.push(`${action} ${name}`);
    if (action === "create") {
      await kept.create(name);
      groups.set(name, new Set());
    }
    if (action === "create" || action === "add") {
      for (const added of ["a", "b"].map((letter) => `MARK${this.steps.length}${letter}`)) {
        await kept.add(name, added);
        groups.get(name)?.add(added);
      }
    } else if (action === "remove" && text !== undefined) {
      await kept.remove(name, text);
      this.noteDeleted(name, [text]);
    } else if (action === "delete") {
      // Nothing else tells the bucket of a deletion that it has missed.
      if (random.chance(0.3)) kept.bucket.failure = () => ({ when: "before", message: "R2 is down" });
      await kept.delete(name);
      kept.bucket.failure = () => undefined;
      this.noteDeleted(name, [...(texts ?? [])]);
      groups.delete(name);
    } else if (action === "lose" && lost.size === 0) {
      await this.pass(hour);
      // A heartbeat on its way would tell an emptied node of its group, which then waits for a majority instead of a restore.
      await kept.world.sleep(minute);
      lose(kept, name);
      lost.add(name);
    } else if (action === "idle") await this.pass(random.between(1, keepDays + 3) * day);
    else if (action === "break") await this.breakTrigger();
    if (random.chance(0.6)) await this.pass(hour);
  }

  private async finish(): Promise<void> {
    const { kept, groups, lost } = this;
    await this.pass((keepDays + 3) * day);
    for (let month = 0; month < 3; month += 1) await this.pass(31 * day, 31 * day);
    const ofDeleted = kept.bucket.keys.filter((key) =>
      names.some((one) => !groups.has(one) && key.split("/").includes(one)),
    );
    assert.deepEqual(ofDeleted, []);
    for (const [name, texts] of groups) {
      if (!lost.has(name)) lose(kept, name);
      const restored = await kept.restore(name);
      assert.equal(restored.status, 200, JSON.stringify(restored));
      assert.deepEqual(new Set(await kept.read(name)), texts);
    }
  }

  /** From one call on, the bucket takes no further one, as if the platform had ended the trigger there. */
  private async breakTrigger(): Promise<void> {
    const { kept, random } = this;
    for (let round = 0; round < 3; round += 1) {
      await kept.world.sleep(random.pick([hour, 13 * hour, day]));
      let [left, when] = [random.below(25), random.pick(["before", "after"] as const)];
      kept.bucket.failure = () => {
        left -= 1;
        if (left < -1) when = "before";
        return left < 0 ? { when, message: "R2 is down" } : undefined;
      };
      await kept.trigger();
    }
    kept.bucket.failure = () => undefined;
    for (const one of this.deleted.values()) one.dueFromMs += 3 * day;
  }

  private noteDeleted(group: string, texts: readonly string[]): void {
    for (const text of texts) {
      this.groups.get(group)?.delete(text);
      this.deleted.set(text, { group, atMs: Date.now(), dueFromMs: Date.now() });
    }
  }

  private async pass(durationMs: number, everyMs = Math.min(durationMs, intervalMs)): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += everyMs) {
      await this.kept.world.sleep(everyMs);
      const failure = await this.kept.trigger();
      if (this.lost.size === 0) assert.equal(failure, null);
      this.check();
    }
  }

  private check(): void {
    const isStored = (text: string): boolean => keysWith(this.kept.bucket, text).length > 0;
    for (const text of [...this.groups.values()].flatMap((texts) => [...texts])) {
      assert(isStored(text), `${text} has no backup`);
      this.saved.add(text);
    }
    for (const [text, { group, atMs, dueFromMs }] of this.deleted) {
      if (this.saved.has(text) && Date.now() < atMs + keepDays * day - 60_000) {
        assert(isStored(text), `${text} is gone before keepDays`);
      }
      // A lost group gets no new backup, and its last one can have the changes of a day.
      const isInLast = this.lost.has(group) && !this.isSuperseded(text, group);
      if (Date.now() > dueFromMs + (keepDays + 2) * day && !isInLast) {
        assert(!isStored(text), `${text} is still in ${keysWith(this.kept.bucket, text).join()}`);
      }
    }
  }

  private isSuperseded(text: string, group: string): boolean {
    const lastCopy = this.kept.bucket.keys.findLast((key) => key.startsWith(`${group}/`) && key.includes("/keys-"));
    const folder = lastCopy?.replace(/keys-.*/, "");
    return folder === undefined || !keysWith(this.kept.bucket, text).some((key) => key.startsWith(folder));
  }
}

const actions = ["add", "add", "remove", "remove", "remove", "delete", "delete", "lose", "idle", "break"] as const;

test.each(kinds.flatMap((kind) => seeds({ share: 1, all: 40 }).map((seed) => [kind, seed] as const)))(
  "deleted data leaves the bucket in time, and all other data can be restored (%s, seed %i)",
  (kind, seed) =>
    withKept(kind, { keepDays }, async (kept) => {
      expect(await new Story(kept, seed).play()).toBeNull();
    }),
);
