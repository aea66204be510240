/**
 * What the tenants of the story do with each feature.
 *
 * The twin judges the results. The assertions here are for faults that need no operator, and which would therefore be in both twins.
 */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { z } from "zod";
import type { RaftClient } from "../../../../src/client/index.ts";
import type { Stage } from "./tenant.ts";

/** A tenant, whose group, deployment and release change in the course of the story. */
export interface User {
  readonly name: string;
  /** Begins its own keys. Empty for one that has a whole group. */
  readonly prefix: string;
  readonly stage: Stage;
  /** How often the operator has written its keys. The twin counts along. */
  readonly past: { readonly restores: number; readonly imports: number };
  /** Makes each call with a new client, and records its result. */
  readonly raft: RaftClient;
  /** For calls that only an exception of the manual makes necessary. */
  unrecorded(): RaftClient;
  /** Records an outside effect, or what is not the result of a call. */
  see(...seen: unknown[]): void;
  /** A text that no other tenant may ever see. */
  readonly secret: string;
}

/** Returns to a use of a feature: reads its state, or repeats a call that promises to take effect once. */
export type Revisit = () => Promise<unknown>;

/** @param at a prefix for the keys and names of this use alone */
type Feature = (user: User, at: string) => Promise<Revisit>;

const times = <Result>(length: number, work: (at: number) => Promise<Result>) =>
  Promise.all(Array.from({ length }, (_, at) => work(at)));
const sorted = (numbers: readonly number[]): number[] => numbers.toSorted((one, other) => one - other);
const limit = { max: 3, windowMs: 30 * 86_400_000 };

/** Pays through `once`. The payment is under way until `finished` settles. */
export async function pay(user: User, at: string, finished?: () => Promise<void>): Promise<Revisit> {
  const work = async (): Promise<string> => {
    user.see("charges the card");
    await finished?.();
    return user.secret;
  };
  const call = () => user.raft.once(`${at}pay`, { leaseTtlMs: 20_000 }, work);
  await call();
  return call;
}

/** Lets callers work under a lock or with permits. Returns how many have worked at a time. */
async function crowdAt(
  { stage: { site } }: User,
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
    return () => add(results.indexOf(2));
  },

  async collection(user, at) {
    await user.raft.putJson(`${at}members/ada`, { name: "Ada", plan: "pro", card: user.secret });
    const schema = z.object({ name: z.string(), plan: z.enum(["free", "pro"]).catch("free") });
    const members = () => user.raft.collection(`${at}members/`, schema);
    user.see(await members().update("ada", (member) => ({ plan: "free" as const, ...member, name: "Ada L." })));
    return () => user.raft.getJson(`${at}members/ada`);
  },

  async receipt(user, at) {
    const [idempotencyKey, result] = [at, user.secret];
    const order = () =>
      user.raft.transaction((tx) => tx.increment(`${at}order`).then(() => result), {
        idempotencyKey,
        idempotencyTtlMs: Infinity,
      });
    assert.equal(await order(), result, `${user.name} has got the result of another tenant`);
    return order;
  },

  async limit(user, at) {
    const name = `${at}uploads`;
    await user.raft.limit(name, limit);
    const taken = await user.raft.limit(name, limit);
    await user.raft.refundLimit(name, taken, limit);
    return () => user.raft.limit(name, { ...limit, cost: 0 });
  },

  async lock(user, at) {
    assert.equal(await crowdAt(user, (work) => user.raft.withLock(`${at}lock`, { ttlMs: 20_000 }, work), 2), 1);
    assert.ok(
      (await crowdAt(user, (work) => user.raft.withPermit(`${at}gpu`, { slots: 2, ttlMs: 20_000 }, work), 3)) <= 2,
    );
    await user.raft.put(`${at}rendered`, user.secret);
    return () => user.raft.getText(`${at}rendered`);
  },

  async copy(user, at) {
    await user.raft.put(`${at}draft/text`, user.secret);
    await user.raft.once(`${at}draft/mail`, {}, () => "sent");
    await user.raft.move({ prefix: `${at}draft/` }, `${at}final/`);
    return () => user.raft.once(`${at}final/mail`, {}, () => "sent again");
  },

  /** The transactions contest a list, so they take turns. A tenant with a whole group lists and watches all its keys. */
  async seats(user, at) {
    const callers = 3;
    const isTurn = ({ key }: { key: string }): boolean => key.startsWith("_raft/") && key.endsWith("/turn");
    const span = user.prefix === "" ? { all: true as const } : { prefix: user.prefix };
    using watch = await user.raft.watch(span);
    let disturbances = 0;
    const elsewhere = AsyncLocalStorage.snapshot();
    const take = (caller: number) =>
      user.raft.transaction(async (tx) => {
        const entries = await tx.list({ prefix: user.prefix });
        assert.ok(!entries.some(isTurn), "a transaction has listed a turn");
        // The first caller loses twice in any case, so its third run has a turn.
        if (caller === 0 && (disturbances += 1) <= 2) await elsewhere(() => user.raft.put(`${at}visitor`, ""));
        const seat = entries.filter(({ key }) => key.startsWith(`${at}seats/`)).length + 1;
        await tx.put(`${at}seats/${seat}`, user.secret);
        return seat;
      });
    assert.deepEqual(sorted(await times(callers, take)), [1, 2, 3]);
    for (let seen = 0; seen < callers;) {
      const message = await watch.next();
      const changes = message?.type === "changes" ? message.changes : assert.fail("the watch has ended");
      assert.ok(!changes.some(({ entry }) => isTurn(entry)), "a watch has shown a turn");
      seen += changes.filter(({ entry }) => entry.key.startsWith(`${at}seats/`)).length;
    }
    return async () => user.see(await user.raft.list({ prefix: `${at}seats/` }));
  },

  /** An outside service keeps the highest fencing token. "Revisions can jump upward", so only their order counts. */
  async fence(user, at) {
    let [highest, { imports }] = [0, user.past];
    const write = () =>
      user.raft.withLock(`${at}ledger`, { ttlMs: 20_000 }, ({ token }) => {
        // "An import carries no revisions".
        const isAccepted = token > highest || imports !== user.past.imports;
        [highest, imports] = [token, user.past.imports];
        return { isAccepted };
      });
    await write();
    return write;
  },

  /** One editor has an outdated ETag, and another has the current one. */
  async etag(user, at) {
    const key = `${at}page`;
    let outdated = (await user.raft.put(key, "first")).revision;
    let current = (await user.raft.put(key, "second")).revision;
    let past = { ...user.past };
    const save = (text: string, ifRevision: number) =>
      user.raft.put(key, text, { ifRevision, contentType: "text/html", metadata: { text } });
    return async () => {
      // "An import carries no revisions".
      if (past.imports === user.past.imports) await Promise.allSettled([save("outdated", outdated)]);
      // "Restored keys are written anew".
      const read = past.restores === user.past.restores ? null : await user.raft.get(key);
      outdated = read?.modRevision ?? current;
      current = (await save("edited", outdated)).revision;
      past = { ...user.past };
    };
  },

  /** A cache resumes its watch after its last change. It is always one deletion behind when the operator acts. */
  async cache(user, at) {
    const cached = new Map<string, string>();
    let [after, round, past] = ["", 0, { ...user.past }];
    const load = async (): Promise<void> => {
      const { entries, revision } = await user.unrecorded().list({ prefix: at });
      cached.clear();
      for (const entry of entries) cached.set(entry.key, entry.text());
      after = `${revision}`;
    };
    const follow = async (isRestored: boolean): Promise<void> => {
      using watch = await user.raft.watch({ prefix: at, after, progressMs: 5000 });
      while (!cached.has(at + round)) {
        const message = await watch.next();
        if (message?.type !== "changes") throw new Error(`the watch reports ${message?.type} instead of a change`);
        for (const { type, entry } of message.changes) {
          if (!isRestored) user.see(type, entry);
          if (type === "put") cached.set(entry.key, entry.text());
          else cached.delete(entry.key);
          // Unlike an id, a revision does not name its store.
          after = `${entry.modRevision}`;
        }
      }
    };
    const advance = async (): Promise<void> => {
      await user.raft.put(at + (round += 1), user.secret);
      const isRestored = past.restores !== user.past.restores;
      // "An import carries no revisions", and "Restored keys are written anew".
      const ended = (error: unknown) => (isRestored && /compacted/.test(String(error)) ? load() : user.see(error));
      await (past.imports === user.past.imports ? follow(isRestored).catch(ended) : load());
      user.see([...cached]);
      past = { ...user.past };
      await user.raft.delete(at + round);
    };
    await load();
    await advance();
    return advance;
  },
};
