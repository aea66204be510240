/** Tests that the backups of the cron trigger keep up with a project. */

import { expect, test, vi } from "vitest";
import { backups, writeAll } from "./backups.ts";
import { inProject, minute } from "./project.ts";

vi.setConfig({ testTimeout: 120_000 });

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
    expect(lists).toHaveBeenCalledTimes(groups.length + 2);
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
