/** What the tenants of the story do with each feature, and what must hold for it from then on. */

import assert from "node:assert/strict";
import { z } from "zod";
import type { RaftClient } from "../../../src/client/index.ts";
import { presentCode, type Site } from "./site.ts";

/** A tenant, whose group, deployment and release change in the course of the story. */
export interface User {
  readonly name: string;
  /** Begins its own keys. Empty for one that has a whole group. */
  readonly prefix: string;
  readonly site: Site;
  /** A new client. */
  readonly raft: RaftClient;
  /** A text that no other tenant may ever see. */
  readonly secret: string;
}

/** A use of a feature that was acknowledged. */
export interface Deed {
  /** Where its effect is. A rollback of keys leaves the work of `once` done, and knows nothing of objects. */
  readonly effect: "keys" | "once" | "object";
  /** Throws unless the effect is still there. Repeats a call that promises to take effect once. */
  check(): Promise<void>;
}

/** @param at a prefix for the keys and names of this use alone */
type Feature = (user: User, at: string) => Promise<Deed>;

const keys = (check: Deed["check"]): Deed => ({ effect: "keys", check });
const times = <Result>(length: number, work: (at: number) => Promise<Result>) =>
  Promise.all(Array.from({ length }, (_, at) => work(at)));
const sorted = (numbers: readonly number[]): number[] => numbers.toSorted((one, other) => one - other);
const limit = { max: 3, windowMs: 30 * 86_400_000 };

/** Pays through `once`. The payment is under way until `finished` settles. */
export async function pay(user: User, at: string, finished?: () => Promise<void>): Promise<Deed> {
  let runs = 0;
  const work = async (): Promise<string> => {
    runs += 1;
    await finished?.();
    return user.secret;
  };
  const check = async (): Promise<void> => {
    assert.equal(await user.raft.once(`${at}pay`, { leaseTtlMs: 20_000 }, work), user.secret);
    assert.equal(runs, 1, `once has run ${at}pay twice`);
  };
  await check();
  return { effect: "once", check };
}

/** Lets callers work under a lock or with permits. Returns how many have worked at a time. */
async function crowdAt(
  { site }: User,
  hold: (work: () => Promise<void>) => Promise<void>,
  callers: number,
): Promise<number> {
  let [working, most] = [0, 0];
  const work = async (): Promise<void> => {
    most = Math.max(most, (working += 1));
    await site.sleep(300);
    working -= 1;
  };
  await times(callers, () => hold(work));
  return most;
}

export const features: Readonly<Record<string, Feature>> = {
  once: (user, at) => pay(user, at),

  async update(user, at) {
    const add = (caller: number) =>
      user.raft.update<number>(`${at}count`, (count = 0) => count + 1, { idempotencyKey: `${caller}` });
    const results = await times(2, add);
    assert.deepEqual(sorted(results), [1, 2]);
    return keys(async () => {
      assert.equal(await user.raft.getJson(`${at}count`), 2, `the updates of ${at}count are lost`);
      assert.equal(await add(1), results[1], `an update of ${at}count has run twice`);
    });
  },

  async collection(user, at) {
    await user.raft.putJson(`${at}members/ada`, { name: "Ada", plan: "pro", card: user.secret });
    const members = user.raft.collection(
      `${at}members/`,
      z.object({ name: z.string(), plan: z.enum(["free", "pro"]).catch("free") }),
    );
    await members.update("ada", (member) => ({ plan: "free" as const, ...member, name: "Ada L." }));
    return keys(async () => {
      assert.deepEqual(await user.raft.getJson(`${at}members/ada`), { name: "Ada L.", plan: "pro", card: user.secret });
    });
  },

  /** Tenants number their orders alike. 0.5.0 confuses those of tenants with a common prefix, and shows them to its readers. */
  async receipt(user, at) {
    const [idempotencyKey, result] = user.site.isUpgraded
      ? [at.slice(user.prefix.length), user.secret]
      : [`early/${at}`, at];
    const order = () =>
      user.raft.transaction((tx) => tx.increment(`${at}order`).then(() => result), {
        idempotencyKey,
        idempotencyTtlMs: Infinity,
      });
    assert.equal(await order(), result, `${user.name} has got the result of another tenant`);
    return keys(async () => {
      assert.equal(await user.raft.getText(`${at}order`), "1", `${at}order is lost`);
      assert.deepEqual(
        [await order(), await user.raft.getText(`${at}order`)],
        [result, "1"],
        `${at}order has run twice`,
      );
    });
  },

  async limit(user, at) {
    const name = `${at}uploads`;
    const first = await times(2, () => user.raft.limit(name, limit));
    assert.ok(first.every(({ allowed }) => allowed));
    await user.raft.refundLimit(name, limit);
    return keys(async () => {
      assert.equal((await user.raft.limit(name, { ...limit, cost: 0 })).remaining, 2, `${name} has another count`);
    });
  },

  async lock(user, at) {
    assert.equal(await crowdAt(user, (work) => user.raft.withLock(`${at}lock`, { ttlMs: 20_000 }, work), 2), 1);
    assert.ok(
      (await crowdAt(user, (work) => user.raft.withPermit(`${at}gpu`, { slots: 2, ttlMs: 20_000 }, work), 3)) <= 2,
    );
    await user.raft.put(`${at}rendered`, user.secret);
    return keys(async () => assert.equal(await user.raft.getText(`${at}rendered`), user.secret));
  },

  async copy(user, at) {
    await user.raft.put(`${at}draft/text`, user.secret);
    await user.raft.once(`${at}draft/mail`, {}, () => "sent");
    await user.raft.move({ prefix: `${at}draft/` }, `${at}final/`);
    return keys(async () => {
      assert.equal(await user.raft.getText(`${at}final/text`), user.secret);
      assert.equal(await user.raft.once(`${at}final/mail`, {}, () => "sent again"), "sent");
    });
  },

  /** The transactions contest a list, so they take turns. A tenant with a whole group lists and watches all its keys. */
  async seats(user, at) {
    const callers = 3;
    const isTurn = ({ key }: { key: string }): boolean => key.startsWith("_raft/") && key.endsWith("/turn");
    const span = user.prefix === "" ? { all: true as const } : { prefix: user.prefix };
    // Nodes of 0.5.0 list turns, whichever client asks.
    const nodesHide = user.site.code.nodes === presentCode;
    using watch = await user.raft.watch(span);
    let disturbances = 0;
    const take = (caller: number) =>
      user.raft.transaction(async (tx) => {
        const entries = await tx.list({ prefix: user.prefix });
        assert.ok(!nodesHide || !entries.some(isTurn), "a transaction has listed a turn");
        // The first caller loses twice in any case, so its third run has a turn.
        if (caller === 0 && (disturbances += 1) <= 2) await user.raft.put(`${at}visitor`, "");
        const seat = entries.filter(({ key }) => key.startsWith(`${at}seats/`)).length + 1;
        await tx.put(`${at}seats/${seat}`, user.secret);
        return seat;
      });
    assert.deepEqual(sorted(await times(callers, take)), [1, 2, 3]);
    for (let seen = 0; seen < callers;) {
      const message = await watch.next();
      const changes = message?.type === "changes" ? message.changes : assert.fail("the watch has ended");
      assert.ok(!nodesHide || !changes.some(({ entry }) => isTurn(entry)), "a watch has shown a turn");
      seen += changes.filter(({ entry }) => entry.key.startsWith(`${at}seats/`)).length;
    }
    return keys(async () => assert.equal((await user.raft.list({ prefix: `${at}seats/` })).entries.length, callers));
  },

  async room(user, at) {
    await user.site.room(user.name, (room) => room.say(at));
    const check = async (): Promise<void> => {
      const lines = await user.site.room(user.name, (room) => room.lines());
      assert.deepEqual(
        lines.filter((line) => line === at),
        [at],
        `the room of ${user.name} has lost ${at}`,
      );
    };
    return { effect: "object", check };
  },
};
