/** Tests groups whose commands share rows of kept results. */

import { expect, test } from "vitest";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { CommittedCommand } from "../../../../src/node/state-machine.ts";
import { playStories } from "./ledger.ts";
import { readMembers } from "../../../../src/support/settings/env.ts";
import { previous } from "./released.ts";
import { type Caller, decode, encode, ids, inScene, journal, nodeClassOf, Scene } from "./scene.ts";

const wrapped = nodeClassOf((sql) => exactlyOnce(sql, journal(sql)));

const nodeClassNoting = (note: (command: Uint8Array, result: Uint8Array) => unknown) =>
  nodeClassOf((sql) => {
    const machine = exactlyOnce(sql, journal(sql));
    const apply = machine.apply.bind(machine);
    return Object.assign(machine, {
      apply(commands: readonly CommittedCommand[]) {
        const results = apply(commands);
        for (const [at, { command }] of commands.entries()) note(command, results[at]!);
        return results;
      },
    });
  });

const burst = (scene: Scene, count: number, text = "order"): Promise<Uint8Array[]> =>
  scene.run((caller) => Promise.all(Array.from({ length: count }, () => caller.group().propose(text))));

test("under drawn faults each command is applied at most once, while nodes and callers change between releases", async () => {
  let calls = 0;
  const send = async (caller: Caller, text: string): Promise<string> =>
    decode(await ((calls += 1) % 8 < 6 ? caller.group() : previous.groupOf(caller)).propose(text));
  expect((await playStories({ classes: [previous.wrapping(journal), wrapped], send })).snapshots).toBeGreaterThan(0);
});

test("each command of a burst gets its result again after a snapshot, and from a restored group", async () => {
  const sent = new Map<number, Uint8Array>();
  const noting = nodeClassNoting((command, result) => sent.set(Number(decode(result.subarray(1))), command));
  await inScene(new Scene(1, noting, { RAFT_LOG: { keepEntries: 4, maxEntries: 8 } }), async (scene) => {
    const expectRepetitions = async (group: string): Promise<void> => {
      for (const [number, envelope] of new Map(sent)) {
        const { body } = await scene.run(({ cluster, env }) =>
          cluster.propose({ env, group, members: readMembers(env), timeoutMs: 10_000 }, envelope, false),
        );
        expect(decode(body.subarray(1))).toBe(String(number));
      }
      expect(await scene.run((caller) => caller.group(group).query())).toEqual(encode("42"));
    };
    await burst(scene, 1);
    const away = ids.find((id) => id !== scene.leader())!;
    scene.stop(away);
    await burst(scene, 40);
    await scene.pass(10_000);
    scene.heal();
    await burst(scene, 1);
    await scene.pass(10_000);
    expect(scene.logs.join()).toContain('"result":"installed"');
    expect(scene.rows(away, "replicated_calls")).toHaveLength(3);
    for (const id of ids) expect(scene.rows(id, "replicated_calls")).toEqual(scene.rows(away, "replicated_calls"));
    await scene.run((caller) => caller.group().$admin.setNodes([{ id: away }]));
    await expectRepetitions("own");
    await scene.run(async (caller) => {
      const file = new Uint8Array(await new Response(await caller.group().$admin.exportStream()).arrayBuffer());
      await caller.group("copy").$admin.restore(file, { confirm: recoveryConfirmation });
    });
    await expectRepetitions("copy");
  });
});

test("an attempt that arrives minutes after the timeout of its call is not applied again", async () => {
  const sent: Uint8Array[] = [];
  const noting = nodeClassNoting((command) => sent.push(command));
  await inScene(new Scene(1, noting), async (scene) => {
    await burst(scene, 1);
    await scene.pass(4 * 60_000);
    await burst(scene, 1);
    await scene.run((caller) => caller.cluster.propose(caller.target(), sent[0]!, false));
    expect(await scene.run((caller) => caller.group().query())).toEqual(encode("2"));
  });
});

test("sweeps that name a shared row never reach apply, and let a key expire", () =>
  inScene(new Scene(1, wrapped), async (scene) => {
    const fee = (text: string) => scene.run((caller) => caller.group().propose(text, { key: "monthly" }));
    const patient = (caller: Caller) => Promise.all([1, 2].map(() => caller.group("own", 30 * 3_600_000).propose("a")));
    await fee("fee");
    // Results that were a day older would be deleted without sweeps.
    await scene.pass(23 * 3_600_000);
    for (let count = 0; count < 10; count += 1) {
      await burst(scene, 2);
      // The ids of a quiet isolate begin alike for eight seconds, so each burst gets its own row.
      await scene.pass(9000);
    }
    // These results outlive the key, so the sweeps name their row.
    await scene.run(patient);
    await scene.pass(2 * 3_600_000);
    expect(decode(await fee("other fee"))).toBe("24");
    await scene.pass(5000);
    for (const id of ids) expect(scene.rows(id, "replicated_calls")).toHaveLength(2);
  }));
