/** Tests the time of a project's groups after short faults. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { profiles } from "../../../../src/support/settings/timing.ts";
import { loadRelease } from "../../../releases/nodes.ts";
import { epochMs } from "../../system/timeline.ts";
import { day, hour, inProject, minute, type World } from "../world.ts";

const europe = ["weur", "eeur"];

/** Restarts all objects while reads that need the leader keep the group active. */
async function deployDuringReads(project: World): Promise<void> {
  const reader = project.caller("weur");
  for (let count = 0; count < 200; count += 1) {
    if (count === 60) void project.deploy();
    void project.ask(reader, "GET", "kv/flag");
    await project.sleep(project.random.exponential(100));
  }
}

test("a deploy during reads does not lose the days since the last write", async () => {
  await inProject({}, async (project) => {
    await project.ask("weur", "PUT", "kv/flag?ttl=6d", { body: "off" });
    await project.sleep(5 * day);
    await deployDuringReads(project);
    await project.sleep(day - minute);
    expect((await project.ask("weur", "GET", "kv/flag")).status).toBe(200);
    await project.sleep(2 * minute);
    expect((await project.ask("weur", "GET", "kv/flag")).status).toBe(404);
  });
});

test("an outage across the end of a lifetime delays it by minutes", async () => {
  await inProject({}, async (project) => {
    expect((await project.ask("weur", "PUT", "kv/link?ttl=1d", { body: "v" })).status).toBe(201);
    await project.sleep(day - minute);
    for (const region of europe) project.fail(region, "dark");
    await project.sleep(4 * minute);
    for (const region of europe) project.heal(region);
    await project.sleep(8 * minute);
    expect((await project.ask("weur", "GET", "kv/link")).status).toBe(404);
  });
});

test("a group that 0.3.0 has left days behind dates new writes rightly, and keeps its leases", async () => {
  const { KeyValueNode: released } = await loadRelease("05641c9");
  const vars = { RAFT_FORMAT: "0.3", RAFT_PROFILE: "world", RAFT_TIMINGS: { world: profiles.world } };
  await inProject({ nodeClass: released, vars }, async (project) => {
    project.placement = null;
    const put = (path: string) => project.ask("weur", "PUT", `kv/${path}`, { body: "v" });
    const ageMs = async (key: string): Promise<number> => {
      const { status, text } = await project.ask("weur", "GET", `kv/${key}?format=json`);
      expect(status).toBe(200);
      return epochMs + project.nowMs - Date.parse((JSON.parse(text) as { updated_at: string }).updated_at);
    };
    const deploy = async (nodeClass: typeof KeyValueNode): Promise<void> => {
      for (const object of project.objects.values()) object.nodeClass = nodeClass;
      await project.deploy();
    };
    await put("flag");
    await project.sleep(5 * day);
    await deployDuringReads(project);
    await put("leased?ttl=1h");
    const endMs = project.nowMs + hour;
    expect(await ageMs("leased")).toBeGreaterThan(4 * day);

    await deploy(KeyValueNode);
    await put("new");
    const writtenMs = project.nowMs;
    expect(Math.abs(await ageMs("new"))).toBeLessThan(1000);
    expect(await ageMs("flag")).toBeGreaterThan(5 * day);

    await deploy(KeyValueNode);
    expect(Math.abs((await ageMs("new")) - (project.nowMs - writtenMs))).toBeLessThan(1000);

    await project.sleep(endMs - project.nowMs - 1000);
    expect((await project.ask("weur", "GET", "kv/leased")).status).toBe(200);
    await project.sleep(2 * minute);
    expect((await project.ask("weur", "GET", "kv/leased")).status).toBe(404);
  });
});

test("the first write after an outage of an active group has the right date", async () => {
  await inProject({}, async (project) => {
    await project.ask("weur", "PUT", "kv/k", { body: "before" });
    for (const region of europe) project.fail(region, "dark");
    await project.sleep(10 * minute);
    for (const region of europe) project.heal(region);
    await project.ask("weur", "PUT", "kv/k", { body: "after" });
    const { text } = await project.ask("weur", "GET", "kv/k?format=json");
    const { updated_at: date } = JSON.parse(text) as { updated_at: string };
    expect((await project.ask("weur", "GET", "kv/k?history=true")).text).toContain(date);
    expect(Math.abs(epochMs + project.nowMs - Date.parse(date))).toBeLessThan(2000);
  });
});
