/** Tests partitions in a whole deployment. */

import { expect, test } from "vitest";
import { connect, type RaftClient } from "../../../../src/client/index.ts";
import { createPartitions, isolateFetch } from "../benchmark/partitions.ts";
import { inProject, type World } from "../world.ts";

const byUse = { vars: { RAFT_ACCESS: undefined } };
const names = ["shop._p3.0", "shop._p3.1", "shop._p3.2"];

function shop(project: World, token: string, partitions: number, fetch = isolateFetch(project)): RaftClient {
  return connect({ fetch, token, group: "shop", partitions });
}

async function expectOtherCountsToFail(project: World, token: string): Promise<void> {
  for (const count of [1, 2, 6]) {
    const message = `The number of partitions of shop is 3, not ${count}.`;
    for (const client of shop(project, token, count).allPartitions()) {
      await expect(client.put("k", "v")).rejects.toThrow(message);
      await expect(client.get("k", { consistency: "stale" })).rejects.toThrow(message);
      await expect(client.watch({ key: "k" })).rejects.toThrow(message);
    }
    const group = `groups/shop._p${count}.0`;
    for (const [method, path, body] of [
      ["PUT", group],
      ["PUT", `${group}?partitioned=true`],
      ["GET", `${group}/kv/k`],
      ["PUT", `${group}/kv/k`],
      ["POST", `${group}/locks/a`],
      ["POST", `${group}/v3/kv/put`, '{"key":"YQ=="}'],
      ["POST", `groups/shop._p3.0/restore?into=shop._p${count}.0`],
    ] as const) {
      expect((await project.ask("weur", method, path, { body: body ?? "" })).text).toContain(message);
    }
  }
  expect([...project.objects.keys()].filter((name) => /^shop(?!\._p3\.)/.test(name))).toEqual([]);
}

test.each([{}, byUse])("another number is an error in each partition, and creates nothing (%#)", (settings) =>
  inProject(settings, async (project) => {
    await expect(shop(project, "root", 3).partition("a").get("k")).rejects.toThrow("group put shop --partitions 3");
    const token = await createPartitions(project, 3);
    await project.ask("weur", "PUT", "groups/shop._p3.0/kv/k");
    await project.trigger();
    await expectOtherCountsToFail(project, token);
  }),
);

test("an isolate reads the directory once, for all partitions and clients", () =>
  inProject(byUse, async (project) => {
    await createPartitions(project, 3);
    const fetch = isolateFetch(project);
    await shop(project, "root", 3, fetch).partition("a").put("k", "v");
    await project.sleep(1000);
    const called = new Set<string>();
    project.onCall = (from, to) => void (from.includes("/") || called.add(to.slice(0, to.indexOf("/"))));
    for (let tenant = 0; tenant < 20; tenant += 1) {
      await shop(project, "root", 3, fetch).partition(tenant).put("k", "v");
    }
    expect([...called].toSorted()).toEqual(names);
  }));

test("the concurrent requests of a new isolate read the token and the directory once", () =>
  inProject({}, async (project) => {
    const [token, fetch] = [await createPartitions(project, 3), isolateFetch(project)];
    await project.sleep(2000);
    let calls = 0;
    project.onCall = (from, to) => void (calls += Number(!from.includes("/") && to === "_system/n1"));
    await Promise.all(
      Array.from({ length: 30 }, (_, at) => shop(project, token, 3, fetch).partition(at).put("k", "v")),
    );
    expect(calls).toBe(2);
  }));

test("health and backups cover partitions, and a new deployment restores their number", async () => {
  const { bucket, token } = await inProject(byUse, async (project) => {
    const secret = await createPartitions(project, 3);
    for (const [at, client] of shop(project, secret, 3).allPartitions().entries()) await client.putJson("k", at);
    expect(await project.trigger()).toBeNull();
    project.object("shop._p3.1/n3").suspend();
    expect((await project.ask("weur", "GET", "deployment/health?fresh=true")).text).toContain("shop._p3.1");
    return { bucket: project.bucket, token: secret };
  });
  for (const groups of [["_system", ...names], names]) {
    await inProject({ ...byUse, seed: 2, vars: { ...byUse.vars, RAFT_BACKUPS: bucket } }, async (project) => {
      await project.sleep(600_000);
      const restore = async (from: string, into: string): Promise<string> =>
        (await project.ask("weur", "POST", `groups/${from}/restore?into=${into}`)).text;
      if (groups === names) await project.ask("weur", "POST", "groups/_system/accept-empty");
      for (const group of groups) expect(await restore(group, group)).toContain('"verified":true');
      await project.sleep(1000);
      const secret = groups === names ? "root" : token;
      const reads = shop(project, secret, 3)
        .allPartitions()
        .map((client) => client.getJson("k"));
      expect(await Promise.all(reads)).toEqual([0, 1, 2]);
      await expectOtherCountsToFail(project, secret);
    });
  }
});
