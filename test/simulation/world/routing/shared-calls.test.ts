/** Tests the failover of one request whose many calls of the binding share its six calls to nodes. */

import { expect, test } from "vitest";
import type { Raft } from "../../../../src/store/binding/entrypoint.ts";
import type { RaftClient } from "../../../../src/client/index.ts";
import { AppWorker } from "../app-worker.ts";
import { restMs } from "../benchmark/scenes.ts";
import { onStage, within } from "../stage.ts";
import { loadBinding } from "../transports.ts";
import { inProject } from "../world.ts";

const regions = ["weur", "enam", "eeur", "wnam", "apac"];

const getOrPut = (store: Raft | RaftClient, at: number): Promise<unknown> =>
  at % 2 === 0 ? store.put(`k${at}`, "v") : store.get(`k${at}`);

function callTogether(worker: AppWorker, length: number, isRpc = false): Promise<unknown> {
  return worker.request((raft) => {
    const call = (_: unknown, at: number) =>
      isRpc ? worker.rpc((binding) => getOrPut(binding, at)) : getOrPut(raft, at);
    return Promise.all(Array.from({ length }, call));
  });
}

test.each([
  { calls: 8, from: "enam", hanging: 1, withinMs: 2200 },
  { calls: 100, from: "weur", hanging: 1, withinMs: 3000 },
  { calls: 30, from: "enam", hanging: 2, withinMs: 3500 },
  { calls: 30, from: "apac", hanging: 2, withinMs: 3500 },
])(
  "$calls calls of a new isolate in $from end within $withinMs ms, while $hanging regions with the leader's hang",
  async ({ calls, from, hanging, withinMs }) => {
    const members = regions.slice(0, 2 * hanging + 1).map((locationHint, at) => ({ id: `n${at + 1}`, locationHint }));
    for (const isRpc of [true, false]) {
      const binding = await loadBinding();
      await inProject({ vars: { RAFT_MEMBERS: members } }, async (project) => {
        await project.ask("weur", "PUT", "kv/ready");
        expect(project.leader()).toBe("n1");
        for (const region of regions.slice(0, hanging)) project.fail(region, "hanging");
        const sinceMs = project.nowMs;
        await callTogether(new AppWorker(project, `@${from}`, binding), calls, isRpc);
        expect(project.nowMs - sinceMs).toBeLessThan(withinMs);
      });
    }
  },
);

test("after a pause of their isolate, 30 puts reach a healthy leader without waiting for each other", () =>
  onStage({ isolates: 1, at: ["as"] }, async (stage) => {
    await stage.keepActive(10);
    const [tookMs] = await stage.fromEach((worker) =>
      worker.request((raft) => Promise.all(Array.from({ length: 30 }, (_, at) => raft.put(`k${at}`, "v")))),
    );
    expect(tookMs).toBeLessThan(within(({ write, majority, commit }) => write + majority + 2 * commit)()[2]!);
  }));

test("the first calls of a visitor who has left delay the next request by less than a second", () =>
  onStage({ isolates: 1, at: ["us"] }, async (stage) => {
    await stage.sleep(restMs);
    const visit = stage.worker(0).visit((raft) => Promise.all([raft.put("a", ""), raft.get("a"), raft.get("b")]));
    await stage.sleep(20);
    visit.leave();
    expect(await stage.timed(() => callTogether(stage.worker(0), 8))).toBeLessThan(1000);
  }));
