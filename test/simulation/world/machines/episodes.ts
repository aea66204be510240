/** The episodes of the oracle's stories, each of which is followed by a `check`. */

// oxlint-disable vitest/no-standalone-expect -- tests call them

import { expect } from "vitest";
import { concatenate } from "../../../../src/support/bytes/records.ts";
import { ApiError, returning } from "../../../../src/group/base/errors.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { ObjectNode } from "../../../../src/group/admin.ts";
import type { Rule } from "../../system/network.ts";
import type { Line } from "./drawn-machine.ts";
import { disturb } from "./ledger.ts";
import type { Oracle } from "./oracle.ts";

const confirmed = { confirm: recoveryConfirmation } as const;
const day = 24 * 3_600_000;
const lost = { kind: "lost", noticedAfterMs: 30 } as const;
const plain = { statements: [] };

interface Backup {
  readonly file: Uint8Array;
  readonly history: readonly Line[];
}

async function write(oracle: Oracle, count = 3): Promise<void> {
  for (let left = count; left > 0; left -= 1) await oracle.send();
}

function beginExport({ scene }: Oracle): Promise<Uint8Array> {
  const exporting = scene.begin(scene.caller(), async (caller) => {
    const chunks: Uint8Array[] = [];
    for await (const chunk of await caller.group("own", 60_000).$admin.exportStream()) chunks.push(chunk);
    return concatenate(chunks);
  });
  // It may fail before the episode awaits it.
  exporting.catch(() => undefined);
  return exporting;
}

function exportFile(oracle: Oracle): Promise<Uint8Array> {
  return oracle.scene.finish(beginExport(oracle));
}

/** Exports the group, and then changes it. */
async function backUp(oracle: Oracle): Promise<Backup> {
  const backup = { file: await exportFile(oracle), history: oracle.history };
  await write(oracle);
  await oracle.check();
  return backup;
}

async function restore(oracle: Oracle, { file, history }: Backup): Promise<void> {
  await oracle.admin((admin) => admin.restore(file, confirmed));
  oracle.history = history;
}

async function setNodes(oracle: Oracle, nodes: readonly ObjectNode[]): Promise<void> {
  await oracle.admin((admin) => admin.setNodes(nodes));
  oracle.members = nodes;
}

async function erase(oracle: Oracle): Promise<void> {
  await oracle.admin((admin) => admin.delete());
  oracle.history = [];
  oracle.members = ["n1", "n2", "n3"].map((id) => ({ id }));
}

function newNode({ scene }: Oracle, role: ObjectNode["role"] = "voter"): ObjectNode {
  return { id: `m${scene.objects.size}`, role, locationHint: "weur" };
}

async function addLearner(oracle: Oracle): Promise<void> {
  const voters = oracle.members.filter(({ role }) => role !== "learner");
  await setNodes(oracle, [...voters, newNode(oracle, "learner")]);
}

/** Lets a restore fail by a fault that begins when its node is the only member. Then does what the error advises. */
async function interruptRestore(oracle: Oracle, fault: Rule, isRepeated: boolean): Promise<void> {
  const { scene } = oracle;
  const backup = await backUp(oracle);
  const isAlone = (id: string): boolean => scene.node(id).node?.membership.members.length === 1;
  scene.network.rules.add((passage) => (oracle.ids.some(isAlone) ? fault(passage) : null));
  const error = await restore(oracle, backup).catch(returning());
  expect(error).toBeInstanceOf(ApiError);
  const { message } = error!;
  await scene.pass(30_000);
  const journal = await oracle.journal();
  const states = message.includes("Nothing was restored") ? [] : [backup.history];
  expect(message.includes("The state is restored") ? states : [...states, oracle.history]).toContainEqual(journal);
  oracle.history = journal;
  await write(oracle);
  scene.heal();
  const [, nodes] = /setNodes\((\[.*\])\)/.exec(message) ?? [];
  if (isRepeated || message.includes("Repeat the restore")) {
    await oracle.admin((admin) => admin.restore(backup.file, confirmed));
  } else if (nodes !== undefined) await oracle.admin((admin) => admin.setNodes(JSON.parse(nodes) as ObjectNode[]));
}

export const episodes = {
  "writes under faults": async (oracle) => {
    const { scene, random } = oracle;
    for (let step = 0; step < 6; step += 1) {
      disturb(scene, random, [scene.nodeClass]);
      for (let count = 1 + random.below(5); count > 0; count -= 1) {
        void oracle.begin();
        await scene.pass(random.pick([0, 5, 40]));
      }
      await scene.pass(random.pick([10, 200, 2000, 15_000]));
    }
  },

  "commands that throw, while the leader is lost": async (oracle) => {
    const { scene, random } = oracle;
    const throwing = { isCareless: true, statements: ["INSERT INTO ballast VALUES ('no number', '')"] };
    const [apartMs, lostAt] = [random.pick([10, 25, 50]), 10 + random.below(20)];
    const correct: Promise<void>[] = [];
    for (let step = 0; step < 40; step += 1) {
      if (step === lostAt) scene.stop(oracle.leader);
      void oracle.begin(oracle.command(throwing));
      // A plain command fails if its leader is lost with its result.
      if (step % 4 === 0 && oracle.machine.isWrapped) correct.push(oracle.expectProgress());
      correct.at(-1)?.catch(() => undefined);
      await scene.pass(apartMs);
    }
    await scene.finish(Promise.all(correct));
    await scene.pass(5000);
    await scene.finish(oracle.expectProgress());
  },

  "a node that misses much, and then leads": async (oracle) => {
    const away = oracle.members.find(({ id, role }) => id !== oracle.leader && role !== "learner")!;
    oracle.scene.stop(away.id);
    await write(oracle, 20);
    await oracle.check();
    const { node } = oracle.scene.node(oracle.leader);
    await oracle.scene.run(async () => node?.driver.transfer(away.id, node.nowMs()));
    await write(oracle);
  },

  "a lost response, and retries that arrive after their call": async (oracle) => {
    const { scene } = oracle;
    let attempts = 0;
    scene.network.rules.add(({ what, way }) => {
      if (!what.startsWith("/propose")) return null;
      if (way === "answer") return lost;
      return attempts++ === 0 ? null : { kind: "arrives", afterMs: 6000, givenUpAfterMs: 500 };
    });
    await oracle.send(oracle.command(plain), { timeoutMs: 2000 });
    scene.heal();
    await scene.pass(1000);
    await write(oracle);
  },

  "reads at once": async (oracle) => {
    const reads = [1, 22, 333].map((number) => oracle.query(`SELECT ${number} AS n`));
    expect(await oracle.scene.finish(Promise.all(reads))).toEqual([[{ n: 1 }], [{ n: 22 }], [{ n: 333 }]]);
    if (!oracle.machine.has("a query that writes")) return;
    await expect(oracle.scene.finish(oracle.query("DELETE FROM journal"))).rejects.toBeInstanceOf(ApiError);
  },

  "a new voter and a new learner": async (oracle) => {
    await setNodes(oracle, [newNode(oracle), ...oracle.members.slice(1)]);
    await write(oracle);
    await addLearner(oracle);
  },

  "a deploy": async (oracle) => {
    const good = { ...oracle.version, isLater: !oracle.version.isLater };
    if (oracle.machine.has("a start that throws")) {
      oracle.deploy({ ...good, isBroken: true });
      expect(await oracle.send(oracle.command(plain), { timeoutMs: 3000 })).toBeInstanceOf(ApiError);
    }
    oracle.deploy(good);
    await write(oracle);
  },

  "an export while the leader crashes": async (oracle) => {
    const { scene, random } = oracle;
    // The results of these commands can be predicted, so their callers have them before the leader stores their effects.
    for (const _ of [1, 2, 3]) await oracle.send(oracle.command(plain));
    const [exporting, { length }] = [beginExport(oracle), oracle.history];
    await scene.pass(random.between(0, 200));
    scene.node(oracle.leader).crash();
    const file = await scene.finish(exporting).catch(() => exportFile(oracle));
    await oracle.check();
    await restore(oracle, { file, history: oracle.history.slice(0, length + 3) });
  },

  "an export whose node begins again as an empty learner": async (oracle) => {
    const { scene, history } = oracle;
    let asked: string | undefined;
    scene.network.rules.add(({ what, to }) => {
      if (what !== "/export-state" || asked !== undefined) return null;
      asked = to;
      return { kind: "arrives", afterMs: 15_000 };
    });
    const exporting = beginExport(oracle);
    await scene.timeline.run(scene.nowMs + 10_000, () => asked !== undefined);
    const isAsked = ({ id }: ObjectNode): boolean => `own/${id}` === asked;
    const { id } = oracle.members.find(isAsked)!;
    await setNodes(oracle, [
      ...oracle.members.filter((one) => !isAsked(one) && one.role !== "learner"),
      newNode(oracle),
    ]);
    scene.network.rules.add(({ what, to }) => (to === asked && ["/raft", "/snapshot"].includes(what) ? lost : null));
    await setNodes(oracle, [...oracle.members, { id, role: "learner" }]);
    await scene.pass(15_000);
    scene.heal();
    await restore(oracle, { file: await scene.finish(exporting), history });
  },

  "a restore of a group with a learner": async (oracle) => {
    const backup = await backUp(oracle);
    await addLearner(oracle);
    await restore(oracle, backup);
    await write(oracle);
  },

  "two restores at once": async (oracle) => {
    const { scene, random } = oracle;
    const { file, history } = await backUp(oracle);
    await addLearner(oracle);
    const begin = () => scene.begin(scene.caller(), (caller) => caller.group().$admin.restore(file, confirmed));
    const first = Promise.allSettled([begin()]);
    await scene.pass(random.between(0, 400));
    const outcomes = await scene.finish(Promise.all([first, Promise.allSettled([begin()])]));
    if (outcomes.flat().some(({ status }) => status === "rejected")) await restore(oracle, { file, history });
    oracle.history = history;
  },

  "a restore whose other nodes are cut off": (oracle) =>
    interruptRestore(oracle, ({ what }) => (what === "/join" ? lost : null), oracle.random.chance(0.5)),

  "a restore whose last step arrives late": (oracle) =>
    interruptRestore(
      oracle,
      ({ what, way }) =>
        what === "/import-state" && way === "request" ? { kind: "arrives", afterMs: 22_000, givenUpAfterMs: 50 } : null,
      false,
    ),

  "deletions, and two creations at once": async (oracle) => {
    const { scene, random } = oracle;
    const begin = () => scene.begin(scene.caller(), (caller) => caller.group().$admin.create());
    for (const apartMs of [random.between(0, 10), random.between(10, 200)]) {
      await erase(oracle);
      const first = begin();
      await scene.pass(apartMs);
      await scene.finish(Promise.all([first, begin()]));
      await oracle.check();
    }
  },

  "new rules, their rollback, and a restore after a deletion": async (oracle) => {
    oracle.deploy({ ...oracle.version, rules: 7 });
    await write(oracle);
    await oracle.check();
    const backup = await backUp(oracle);
    oracle.deploy({ ...oracle.version, rules: 6 });
    await erase(oracle);
    await restore(oracle, backup);
  },

  "days of time": async (oracle) => {
    const { scene, random } = oracle;
    if (!oracle.machine.isWrapped) return await scene.pass(3 * day);
    await write(oracle, 5);
    const [command, key] = [oracle.command(plain), `key ${scene.nowMs}`];
    const first = await oracle.send(command, { key });
    await scene.pass(random.between(0.1, 0.9) * day);
    expect(await oracle.repeat(command, { key })).toEqual(first);
    await scene.pass(random.between(1, 3) * day);
    await oracle.send(command, { key });
  },

  "a full group": async (oracle) => {
    if (!oracle.machine.isWrapped) return;
    const [command, key] = [oracle.command(plain), `key ${oracle.scene.nowMs}`];
    const first = await oracle.send(command, { key });
    let told = first;
    const filling = { statements: ["INSERT INTO ballast VALUES (?, zeroblob(100000))"] };
    while (!(told instanceof Error)) told = await oracle.send(oracle.command(filling));
    for (const refused of [told, await oracle.send(oracle.command(plain))]) {
      expect(refused).toMatchObject({ code: "store_full", ambiguous: false });
    }
    expect(await oracle.repeat(command, { key })).toEqual(first);
    const freeing = oracle.command({ statements: ["DELETE FROM ballast"] });
    expect(await oracle.send(freeing, { frees: true })).not.toBeInstanceOf(Error);
  },
} satisfies Record<string, (oracle: Oracle) => Promise<void>>;

export type EpisodeName = keyof typeof episodes;
