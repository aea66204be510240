/** Tests that the backups of the cron trigger keep up with a project. */

import { expect, test, vi } from "vitest";
import { backups, writeAll } from "../benchmark/backups.ts";
import { inProject, minute, type World } from "../world.ts";

const vars = { RAFT_ACCESS: undefined };

test("a trigger has the pace for 1,000 changed groups", async () => {
  const { values } = await backups.measure({ map: "A", commitMs: 15, keepLeader: true, scale: 0.022 });
  expect(Math.max(...values)).toBeLessThan(15 * minute);
});

test("the longest unsaved groups come first, and each folder is listed once", () =>
  inProject({ vars }, async (project) => {
    const groups = ["g", "c", "e", "a", "f", "b", "d"];
    await writeAll(project, groups, "1");
    for (const group of groups) await project.ask("weur", "POST", `groups/${group}/backups`);
    await writeAll(project, groups, "2");
    const called = new Set<string>();
    project.onCall = (from, to) => void (from.startsWith("@enam") && called.add(to.split("/")[0]!));
    const lists = vi.spyOn(project.bucket, "list");
    expect(await project.trigger()).toBeNull();
    expect([...called].filter((group) => groups.includes(group))).toEqual(groups);
    expect(lists.mock.calls.filter(([options]) => options?.prefix?.startsWith("a/"))).toHaveLength(1);
  }));

test("a trigger outlasts an error of each call to R2, also of one that has taken effect", () =>
  inProject({ vars }, async (project) => {
    for (const method of ["get", "put", "list"] as const) {
      const direct = project.bucket[method].bind(project.bucket) as (...given: unknown[]) => Promise<unknown>;
      const failed = new Set<string>();
      const flaky = async (...given: unknown[]): Promise<unknown> => {
        const [result, name] = [await direct(...given), JSON.stringify(given[0])];
        if (failed.delete(name)) return result;
        failed.add(name);
        throw new Error(`${method}: We encountered an internal error. Please try again. (10001)`);
      };
      Object.assign(project.bucket, { [method]: flaky });
    }
    for (const value of "12") {
      await writeAll(project, ["default"], value);
      expect(await project.trigger()).toBeNull();
    }
    expect((await project.ask("weur", "GET", "backups")).json).toMatchObject({ backups: [{ until_revision: 3 }] });
  }));

async function writeMany(project: World, count: number, value = "v"): Promise<void> {
  await writeAll(project, Array<string>(count).fill("default"), value);
  await project.sleep(minute);
}

const readOld = async (project: World): Promise<number> => (await project.ask("weur", "GET", "kv/k?revision=3")).status;

test.each([{ keepRevisions: 5 }, { keepMs: 1000 }])("history beyond %j stays until it is backed up", (history) =>
  inProject({ vars: { RAFT_HISTORY: history } }, async (project) => {
    await writeMany(project, 1);
    await project.trigger();
    const limited = await project.ask("weur", "PUT", "groups/default", { body: '{"max_bytes":1000000000}' });
    await project.deploy();
    await writeMany(project, 20);
    const { requests } = project.bill();
    await project.sleep(10 * minute);
    expect([limited.status, project.bill().requests, await readOld(project)]).toEqual([200, requests, 200]);
    await project.trigger();
    await project.sleep(minute);
    expect(await readOld(project)).toBe(410);
    expect((await project.ask("weur", "GET", "backups")).json).toMatchObject({ backups: [{ until_revision: 22 }] });
  }),
);

test("a store that is short of space gives up history that is not backed up", () =>
  inProject({ vars: { RAFT_HISTORY: { keepRevisions: 5 }, RAFT_STORE: { maxBytes: 4_000_000 } } }, async (project) => {
    await writeMany(project, 1);
    await project.trigger();
    await writeMany(project, 100, "v".repeat(50_000));
    expect([await readOld(project), await project.trigger()]).toEqual([410, null]);
  }));
