/** The cause of a change of leader, in the log and in the status of a group. */

import { expect, test } from "vitest";
import type { GroupState } from "../../../../src/client/index.ts";
import { presets } from "../../../../src/tools/config/defaults.ts";
import { profiles } from "../../../../src/support/settings/timing.ts";
import { describeLeaderChange } from "../../../../src/tools/shared/leader-change.ts";
import { inProject, type World } from "../world.ts";

const write = (project: World) => project.ask("enam", "PUT", "kv/k", { body: "v" });
const transfer = (project: World, to: string) =>
  project.ask("enam", "POST", "cluster/transfer", { body: JSON.stringify({ to }) });

/** Plays an event in an active group of five that n4 leads. Returns the log lines from then on, and the status. */
function after(event: (project: World) => Promise<unknown>) {
  return inProject({ layout: presets.world }, async (project) => {
    await write(project);
    await project.sleep(1000);
    await transfer(project, "n4");
    await write(project);
    const lines: Record<string, unknown>[] = [];
    project.onLog = (line) => void (line["group"] === "default" && lines.push(line));
    await event(project);
    const state = (await project.ask("enam", "GET", "cluster")).json as GroupState;
    return { lines, state, change: state.leader_change!, campaign: lines.find(({ role }) => role === "candidate") };
  });
}

test("the log and the status name an operator as the cause of a transfer, and the status gives its age", async () => {
  const { lines, change, campaign } = await after((project) => transfer(project, "n2").then(() => project.sleep(2000)));
  expect(lines.filter(({ event }) => event === "transfer")).toMatchObject([
    { node: "n4", to: "n2", result: "started", cause: "operator" },
    { node: "n4", to: "n2", result: "moved", cause: "operator" },
  ]);
  expect(campaign).toMatchObject({ node: "n2", cause: "transfer" });
  expect(change).toMatchObject({ leader: "n2", cause: "transfer", transfer_cause: "operator" });
  expect(describeLeaderChange(change)).toMatch(/^n2 was elected 2(\.\d+)? ?s ago: an operator asked for a transfer\.$/);
});

test("the status names the cause of a transfer after the former leader was removed", async () => {
  const { change, state } = await after((project) => project.ask("enam", "DELETE", "cluster/members/n4"));
  expect(state.nodes.map(({ id }) => id)).not.toContain("n4");
  expect(change).toMatchObject({ cause: "transfer", transfer_cause: "membership" });
});

test("the status names an outage as the cause of a transfer, while callers can't reach the former leader", async () => {
  const { change, state } = await after(async (project) => {
    const deliver = project.network.deliveryOf.bind(project.network);
    project.network.deliveryOf = (passage) => {
      const ends = [passage.from, passage.to];
      const isLost = ends.includes("default/n4") && !ends.every((end) => end.startsWith("default/"));
      return isLost ? { kind: "lost", noticedAfterMs: null } : deliver(passage);
    };
    for (let left = 10; left > 0 && project.leader() === "n4"; left -= 1) await write(project);
  });
  expect(state.nodes.find(({ id }) => id === "n4")?.reachable).toBe(false);
  expect(change).toMatchObject({ cause: "transfer", transfer_cause: "outage" });
});

test("the status keeps the cause of a transfer after the successor has tried one in vain", async () => {
  const { change } = await after(async (project) => {
    await transfer(project, "n2");
    project.object("n4").suspend();
    expect((await transfer(project, "n4")).status).not.toBe(200);
  });
  expect(change).toMatchObject({ leader: "n2", cause: "transfer", transfer_cause: "operator" });
});

test("a leader that has lost its storage is replaced as fast as one that is down", async () => {
  const durationsMs: number[] = [];
  for (const fault of ["suspend", "wipe"] as const) {
    const { change } = await after(async (project) => {
      project.object("n4")[fault]();
      durationsMs.push(await project.timed(async () => expect((await write(project)).status).toBe(200)));
    });
    expect([fault, change.cause]).toEqual([fault, "leader_unreachable"]);
  }
  expect(durationsMs[1]).toBeLessThan(1.25 * durationsMs[0]!);
});

test("the election after a leader's restart has the cause restart", async () => {
  const { change, campaign } = await after((project) => {
    project.object("n4").crash();
    return write(project);
  });
  expect([campaign?.["cause"], change.cause, change.transfer_cause]).toEqual(["restart", "restart", undefined]);
});

test("the election after failed calls to the leader has the cause leader_unreachable", async () => {
  const { change } = await after((project) => {
    project.fail("eeur", "dark");
    return write(project);
  });
  expect(change.cause).toBe("leader_unreachable");
});

test("the election after a leader's silence logs a timeout, with the time since the last contact", async () => {
  const { change, campaign } = await after((project) => {
    project.fail("eeur", "hanging");
    return project.sleep(8000);
  });
  expect([campaign?.["cause"], change.cause]).toEqual(["timeout", "timeout"]);
  expect(campaign?.["lastContactMs"]).toBeGreaterThanOrEqual(profiles.world.electionMinMs);
});

test("a group that has left memory reports no cause, and its status starts no election", async () => {
  const { state, campaign } = await after((project) => project.sleep(120_000));
  expect(state).toMatchObject({ quiescent: true, leader: "n4" });
  expect([state.leader_change, campaign]).toEqual([undefined, undefined]);
});
