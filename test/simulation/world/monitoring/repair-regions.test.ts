/** Tests where the members of a group are after a repair, and what is left of those that it has replaced. */

import { expect, test } from "vitest";
import type { Health } from "../../../../src/deployment/health/findings.ts";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { internalPath, refusalStatus } from "../../../../src/node/protocol/calls.ts";
import { askStatus } from "../../../../src/node/membership/member-record.ts";
import { callObject } from "../../../../src/node/transport/peer-calls.ts";
import { profiles } from "../../../../src/support/settings/timing.ts";
import { loadRelease } from "../../../releases/nodes.ts";
import { seeds } from "../../../harness/extent.ts";
import { cartClass, User } from "../user.ts";
import { day, hour, inProject, minute, type World } from "../world.ts";

const founders = ["n1", "n2", "n3"];
const former = await loadRelease("05641c9");

/** Returns how long it took. */
async function write(project: World): Promise<number> {
  const { status, ms } = await project.ask("weur", "PUT", "kv/k", { body: "v" });
  expect(status).toBeLessThan(300);
  await project.sleep(minute);
  return ms;
}

async function outage(project: World, region: string, forMs = 45 * minute): Promise<void> {
  await write(project);
  project.fail(region, "dark");
  await write(project);
  await project.sleep(forMs);
  project.heal(region);
}

async function displaced(project: World): Promise<readonly string[]> {
  const { health } = (await project.ask("weur", "GET", "cluster")).json as { health: Health };
  return health.findings.flatMap(({ code, nodes }) => (code === "node_displaced" ? nodes : []));
}

async function change(project: World, ...changes: readonly object[]): Promise<void> {
  const reply = await project.ask("weur", "POST", "cluster/members", { body: JSON.stringify({ changes }) });
  expect(reply.status).toBeLessThan(300);
}

const voterIn = (region: string, id: string): object => ({ add: { id, role: "voter", location_hint: region } });

async function expectOnly(project: World, ids: readonly string[]): Promise<void> {
  expect(project.holders()).toEqual(ids);
  expect(await project.members()).toEqual(ids);
  expect(await displaced(project)).toEqual([]);
  expect((await project.ask("weur", "GET", "kv/k")).text).toBe("v");
}

test.each(seeds({ share: 1, all: 3 }))(
  "after an outage of 45 minutes, an idle group returns to its nodes and its speed (seed %i)",
  async (seed) => {
    await inProject({ seed }, async (project) => {
      await write(project);
      const beforeMs = await write(project);
      await outage(project, "weur");
      expect(await displaced(project)).toEqual(["r2-wnam"]);
      await project.sleep(3 * day);
      expect(await project.members()).toEqual(founders);
      // The group wakes once more, when its log expires.
      await project.sleep(33 * day);
      const { requests } = project.bill();
      await project.sleep(60 * day);
      expect(project.bill().requests).toBe(requests);
      await expectOnly(project, founders);
      await project.sleep(minute);
      expect(await write(project)).toBeLessThan(1.1 * beforeMs);
    });
  },
);

test("a seat waits while its home is dark, or fails again soon", async () => {
  await inProject({}, async (project) => {
    await outage(project, "eeur", 2.5 * day);
    project.onLog = ({ repair }) => repair === "added" && project.network.faults.set("eeur", "down");
    await project.sleep(day);
    expect(await project.members()).toEqual(["n1", "n2", "r2-wnam"]);
    project.onLog = () => undefined;
    project.heal("eeur");
    await project.sleep(3 * day);
    await expectOnly(project, founders);
  });
});

test("a seat whose own object is dead gets a new one at home", async () => {
  await inProject({}, async (project) => {
    await outage(project, "weur");
    project.object("default/n1").suspend();
    await project.sleep(2 * day);
    expect(await project.members()).toEqual(["n2", "n3", "r3-weur"]);
    expect(await displaced(project)).toEqual([]);
  });
});

test("outages of all regions in one day use the vacant homes, and end at the first nodes", async () => {
  await inProject({}, async (project) => {
    for (const region of ["weur", "eeur", "enam"]) await outage(project, region);
    expect(await project.members()).toEqual(["r2-wnam", "r4-weur", "r6-eeur"]);
    expect(await displaced(project)).toEqual(["r2-wnam"]);
    await project.sleep(3 * day);
    await expectOnly(project, founders);
  });
});

test.each(seeds({ share: 1, all: 3 }))(
  "a deploy at each step of the way home fails no request (seed %i)",
  async (seed) => {
    await inProject({ seed }, async (project) => {
      const client = project.caller("weur");
      await outage(project, "weur");
      const bursts: Promise<void>[] = [];
      const burst = async (key: string): Promise<void> => {
        void project.deploy(300);
        for (const body of ["1", "2", "3", "4", "5"]) {
          expect((await project.ask(client, "PUT", key, { body })).json).toMatchObject({ version: Number(body) });
          expect((await project.ask("enam", "GET", key)).text).toBe(body);
        }
      };
      project.onLog = ({ repair }) =>
        repair !== undefined && bursts.push(project.sleep(0).then(() => burst(`kv/${project.nowMs}`)));
      await project.sleep(5 * day);
      expect((await Promise.all(bursts)).length).toBeGreaterThan(2);
      await expectOnly(project, founders);
    });
  },
);

test("a replicated object returns too", async () => {
  await inProject({ nodeClass: cartClass }, async (project) => {
    const add = async (): Promise<void> =>
      expect(await new User(project, "@weur" as never).add(1)).toMatchObject({ status: 200 });
    await add();
    await project.sleep(minute);
    const [group] = project.leaders.keys();
    project.fail("weur", "dark");
    await add();
    await project.sleep(hour);
    project.heal("weur");
    expect(project.holders(group)).toContain("r2-wnam");
    await project.sleep(3 * day);
    expect(project.holders(group)).toEqual(founders);
    await add();
  });
});

test("a stand-in that leads hands over before it leaves", async () => {
  await inProject({}, async (project) => {
    await outage(project, "weur");
    await project.ask("weur", "POST", "cluster/transfer", { body: '{"to":"r2-wnam"}' });
    expect(project.leader()).toBe("r2-wnam");
    await project.sleep(3 * day);
    await expectOnly(project, founders);
  });
});

test("the region that an operator gives a seat is its home, and an emptied founder refers to the group", async () => {
  await inProject({}, async (project) => {
    await outage(project, "weur");
    await change(project, voterIn("oc", "own"), { remove: "r2-wnam" });
    expect(await displaced(project)).toEqual([]);
    await outage(project, "oc");
    await project.sleep(3 * day);
    expect(await project.members()).toEqual(["n2", "n3", "own"]);
    expect(project.holders()).toEqual(["n2", "n3", "own"]);
    const status = await askStatus(project.envOf("@weur.test"), "default", "n1");
    expect(status).toMatchObject({
      standing: "fenced",
      members: expect.arrayContaining([expect.objectContaining({ id: "n2" })]) as unknown,
    });
    await write(project);
    await change(project, voterIn("weur", "n1"), { remove: "own" });
  });
});

test("a seat stays away if an operator has moved another voter to its home", async () => {
  await inProject({}, async (project) => {
    await outage(project, "weur");
    await change(project, voterIn("weur", "own"), { remove: "n2" });
    await project.sleep(3 * day);
    expect(await project.members()).toEqual(["n3", "own", "r2-wnam"]);
    expect(await displaced(project)).toEqual([]);
  });
});

test("an outdated request does not empty a node", async () => {
  await inProject({}, async (project) => {
    await write(project);
    const env = project.envOf("@weur.test");
    const { storageId, log, members } = (await askStatus(env, "default", "n2"))!;
    for (const outdated of [{ storageId: "earlier" }, { appliedIndex: log.appliedIndex }]) {
      const body = JSON.stringify({ storageId, appliedIndex: log.appliedIndex + 1, members, ...outdated });
      const { status } = await callObject(env.RAFT_NODE, { group: "default", node: "n2" }, internalPath.empty, 5000, {
        body,
      });
      expect(status).toBe(refusalStatus);
    }
    await expectOnly(project, founders);
  });
});

test("each call to a node that does not exist yet names its region", async () => {
  await inProject({}, async (project) => {
    const calls = new Set<string>();
    project.onCall = (_, to, hint) => /r1|own/.test(to) && calls.add(`${to} ${hint}`);
    await write(project);
    project.fail("enam", "dark");
    await project.ask("weur", "POST", "cluster/members", { body: '{"id":"own","location_hint":"enam"}' });
    await outage(project, "enam", hour);
    expect([...calls]).toEqual(["default/own enam", "default/r1-enam enam"]);
  });
});

/** Plays a scene that begins with the nodes of 0.3.0, which can then deploy other code. */
async function withReleases(
  scene: (project: World, deploy: (to: typeof KeyValueNode) => Promise<void>) => Promise<void>,
): Promise<void> {
  let Deployed = former.KeyValueNode;
  const nodeClass = new Proxy(KeyValueNode, {
    construct: (_, inputs) => Reflect.construct(Deployed, inputs) as object,
  });
  await inProject(
    {
      nodeClass,
      vars: {
        RAFT_FORMAT: "0.3",
        RAFT_HISTORY: { keepRevisions: 100_000 },
        RAFT_PROFILE: "world",
        RAFT_TIMINGS: { world: profiles.world },
      },
    },
    (project) => {
      project.placement = null;
      return scene(project, async (to) => {
        Deployed = to;
        await project.deploy();
        await write(project);
      });
    },
  );
}

test("a group that 0.3.0 has displaced returns", async () => {
  await withReleases(async (project, deploy) => {
    await outage(project, "weur");
    await deploy(KeyValueNode);
    expect(await displaced(project)).toEqual(["r2-wnam"]);
    await project.sleep(day + 10 * minute);
    expect(await project.members()).toContain("(n1)");
    await project.sleep(3 * day);
    await expectOnly(project, founders);
  });
});

test("a node that an operator has moved under 0.3.0 stays in its region after a repair", async () => {
  await withReleases(async (project, deploy) => {
    await write(project);
    await change(project, voterIn("wnam", "own"), { remove: "n2" });
    await project.sleep(minute);
    project.object("default/own").wipe();
    await write(project);
    await deploy(KeyValueNode);
    await project.sleep(3 * day);
    expect(await project.members()).toEqual(["n1", "n3", "r1-wnam"]);
  });
});
