/** Stages the cause of each finding of health, in an idle and in a busy group. */

import { describe, expect, test } from "vitest";
import { setMarks } from "../../../../src/store/backup/archive/marks.ts";
import { changeRecords } from "../../../../src/store/backup/restore/target-records.ts";
import type { DeploymentHealth, GroupState } from "../../../../src/client/index.ts";
import { groupTarget } from "../../../../src/group/base/target.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { noteBackups } from "../../../../src/store/backup/archive/outcomes.ts";
import { type FindingCode, findingCodes, type Health } from "../../../../src/deployment/health/findings.ts";
import { StoreClient } from "../../../../src/store/service/store.ts";
import { presets } from "../../../../src/tools/config/defaults.ts";
import { adding } from "../../../../src/store/model/restore-records.ts";
import { crashes } from "../../../../src/node/capacity/crash-history.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import { isLong } from "../../../harness/extent.ts";
import { restMs } from "../benchmark/scenes.ts";
import { day, inProject, minute, type Reply, type World } from "../world.ts";

const founders = ["n1", "n2", "n3"];

function send(world: World, method: string, path: string, body: unknown): Promise<Reply> {
  return world.ask("weur", method, path, { body: JSON.stringify(body) });
}

/** Writes once a second, without waiting for the results. */
async function writeFor(world: World, durationMs: number): Promise<void> {
  for (let ms = 0; ms < durationMs; ms += 1000) {
    void send(world, "PUT", "kv/k", "v");
    await world.sleep(1000);
  }
}

async function begin(world: World, state: string, leader = "n1"): Promise<void> {
  await send(world, "PUT", "kv/first", "v");
  await send(world, "POST", "cluster/transfer", { to: leader });
  await (state === "idle" ? world.sleep(restMs) : writeFor(world, 3000));
}

/** Loses or delays the messages between nodes that `isHit` selects. Returns a function that ends this. */
function disturb({ network }: World, isHit: (from: string, to: string) => boolean, afterMs?: number): () => void {
  const deliver = network.deliveryOf.bind(network);
  network.deliveryOf = (passage) => {
    const [from, to] = [passage.from, passage.to].map((end) => /^default\/(.*)/.exec(end)?.[1]);
    if (from === undefined || to === undefined || !isHit(from, to)) return deliver(passage);
    return afterMs === undefined ? { kind: "lost", noticedAfterMs: null } : { kind: "arrives", afterMs };
  };
  return () => void (network.deliveryOf = deliver);
}

const cutOff = (world: World, id: string) => disturb(world, (...ends) => ends.includes(id));
const configure = (world: World, vars: object) => Object.assign(world.variables, vars);
const noteBackup = (world: World, note: object) =>
  noteBackups(world.envOf("@weur.trigger"), [{ group: "default", ...note }]);

function stop(world: World, ...names: string[]): void {
  for (const name of names) world.object(name).suspend();
}

function damage(world: World, ...ids: string[]): void {
  for (const id of ids) world.object(id).sql.exec("UPDATE kv_revisions SET time_ms = ?", Number(id.slice(1)));
}

async function fill(world: World, share: number): Promise<void> {
  await send(world, "PUT", "groups/default", { max_bytes: 2_000_000 });
  for (let key = 0; ; key += 1) {
    const { status } = await send(world, "PUT", `kv/${key}`, "x".repeat(10_000));
    if (status === 507 || world.object("n1").sql.databaseSize > share * 2_000_000) return;
  }
}

async function addLearner(world: World, region: string): Promise<void> {
  await send(world, "POST", "cluster/members", { id: "n4", role: "learner", location_hint: region });
  await writeFor(world, 3000);
}

const swap = { changes: [{ promote: "n4" }, { remove: "n3" }] };

/** With `writesMs`, the finding needs traffic, and must show after at most so much of it. Others show in an idle group too. */
type Scene = readonly [cause: (world: World) => unknown, writesMs?: number];

/** registry.test.ts and truth.test.ts stage these, with objects and state machines. */
const otherCodes = ["start_failed", "calls_failed", "unconfirmed", "work_failing"] as const;
type StoreCode = Exclude<FindingCode, (typeof otherCodes)[number]>;
const storeCodes = findingCodes.filter((code): code is StoreCode => !otherCodes.some((other) => other === code));

const scenes: Readonly<Record<StoreCode, Scene>> = {
  later_format: [
    (world) => {
      world.object("n3").crash();
      world.object("n3").sql.exec("UPDATE raft_state SET schema_version = 999");
    },
  ],
  no_majority: [(world) => stop(world, "n2", "n3")],
  no_leader: [(world) => disturb(world, () => true), 20_000],
  platform_limit: [
    (world) => {
      for (const id of founders) Object.assign(world.object(id), { isOverQuota: true }).crash();
    },
  ],
  storage_lost: [(world) => world.object("n3").wipe()],
  data_disputed: [(world) => damage(world, "n2", "n3"), 10 * minute],
  data_differs: [
    (world) => {
      damage(world, "n3");
      // The repair would otherwise be over between two looks.
      disturb(world, (...ends) => ends.includes("n3"), 600);
    },
    10 * minute,
  ],
  node_paused: [
    (world) => {
      for (let count = 0; count < 10; count += 1) crashes.record("default/n3", "a command has failed", Date.now());
      world.object("n3").crash();
    },
  ],
  store_full: [(world) => fill(world, 1)],
  awaits_restore: [
    (world) => setMarks(new ClusterClient(), groupTarget(world.envOf("@weur.trigger"), "default"), { closed: 1 }),
  ],
  maintenance: [(world) => configure(world, { RAFT_MAINTENANCE: true })],
  restore_unfinished: [
    (world) => {
      const store = new StoreClient(new ClusterClient(), groupTarget(world.envOf("@weur.trigger"), "default"));
      const record = { prefix: 0, request: 1, revision: 1, timeMs: Date.now(), command: 1 };
      return changeRecords(store, (marks) => adding(marks, "unfinished", record));
    },
  ],
  node_down: [(world) => stop(world, "n3")],
  node_cut_off: [(world) => cutOff(world, "n3"), 8000],
  node_slow: [(world) => disturb(world, (...ends) => ends.includes("n3"), 250), minute],
  node_lags: [
    async (world) => {
      cutOff(world, "n3");
      const caller = world.caller("weur");
      const put = () => world.ask(caller, "PUT", "kv/k", { body: "v" });
      for (let round = 0; round < 21; round += 1) await Promise.all(Array.from({ length: 50 }, put));
    },
  ],
  store_nearly_full: [(world) => fill(world, 0.83)],
  store_filling: [(world) => writeFor(world, 20_000).then(() => fill(world, 0.3)), 2 * minute],
  backup_failed: [(world) => noteBackup(world, { backupFailed: true })],
  backup_old: [(world) => noteBackup(world, { backup: { atMs: Date.now() - 2 * day, epoch: 0 } })],
  backup_unmatched: [(world) => configure(world, { RAFT_BACKUP_PLAN: { groups: ["missing"] } })],
  members_changing: [
    async (world) => {
      await addLearner(world, "wnam");
      // Without these two, the new voters have no majority.
      stop(world, "n2", "n4");
      await send(world, "POST", "cluster/members", swap);
    },
  ],
  one_voter: [
    (world) => {
      stop(world, "n1", "n2");
      return send(world, "POST", "cluster/recover", { node: "n3", confirm: recoveryConfirmation });
    },
  ],
  two_voters: [(world) => world.ask("weur", "DELETE", "cluster/members/n3?force=true")],
  region_shared: [(world) => addLearner(world, "weur").then(() => send(world, "POST", "cluster/members", swap))],
  node_displaced: [
    async (world) => {
      world.fail("eeur", "dark");
      await writeFor(world, 1000);
      await world.sleep(45 * minute);
    },
  ],
  versions_differ: [
    (world) => {
      const object = world.object("n3");
      Object.assign(object, { env: { ...object.env, RAFT_VERSION: { id: "0123456789abcdef" } } }).restart();
    },
  ],
  misconfigured: [(world) => configure(world, { RAFT_HISTROY: {} })],
  monitor_down: [(world) => stop(world, "_system/_monitor")],
  groups_unchecked: [(world) => stop(world, ...founders.map((id) => `_system/${id}`))],
};

async function codesOf(world: World): Promise<string[]> {
  const { findings } = (await world.ask("weur", "GET", "deployment/health?fresh=true")).json as DeploymentHealth;
  return findings.map(({ code }) => code);
}

async function healthOf(world: World, token = "root"): Promise<Health> {
  const headers = { authorization: `Bearer ${token}` };
  return ((await world.ask("weur", "GET", "cluster", { headers })).json as { health: Health }).health;
}

describe.each(["idle", "busy"])("in a group that is %s", (state) => {
  test.each(isLong ? storeCodes : (["node_cut_off"] as const))("health reports %s", (code) =>
    inProject({ mayDiffer: true }, async (world) => {
      const [cause, writesMs = 0] = scenes[code];
      await begin(world, state);
      expect(await codesOf(world)).toEqual([]);
      await cause(world);
      if (writesMs === 0) await (state === "idle" ? world.sleep(restMs) : writeFor(world, 5000));
      let codes = await codesOf(world);
      for (const untilMs = world.nowMs + writesMs; !codes.includes(code) && world.nowMs < untilMs;) {
        await writeFor(world, 1000);
        codes = await codesOf(world);
      }
      expect(codes).toContain(code);
    }),
  );

  test("a reader sees which of five voters its leader does not hear, until the fault ends", () =>
    inProject({ layout: presets.world }, async (world) => {
      const { token } = (await send(world, "POST", "tokens", { name: "ann", role: "reader" })).json as {
        token: string;
      };
      await begin(world, state, "n2");
      const heal = disturb(world, (from) => from === "n4");
      await writeFor(world, 7000);
      const { findings, summary } = await healthOf(world, token);
      expect(findings).toMatchObject([{ code: "node_cut_off", nodes: ["n4"] }]);
      expect(summary).toContain("One more can fail");
      heal();
      await writeFor(world, 10_000);
      expect((await healthOf(world)).findings).toEqual([]);
    }));

  test("a learner that is cut off is reported, and does not count as a failed voter", () =>
    inProject({}, async (world) => {
      await addLearner(world, "wnam");
      await begin(world, state);
      cutOff(world, "n4");
      await writeFor(world, 7000);
      expect((await healthOf(world)).summary).toBe(
        "n4 does not respond to n1. One can fail without affecting clients.",
      );
    }));
});

test("no healthy node counts as cut off at any moment while its group wakes", () =>
  inProject({ layout: presets.world }, async (world) => {
    await begin(world, "idle");
    const looks = Array.from({ length: 15 }, (_, at) => world.sleep(40 * at).then(() => healthOf(world)));
    await writeFor(world, 1000);
    expect((await Promise.all(looks)).flatMap(({ findings }) => findings)).toEqual([]);
  }));

describe.each([
  [3, {}],
  [5, { layout: presets.world }],
])("among %i voters", (voters, settings) => {
  /** Looks four times a second from the start of a write on. */
  function looksDuringWrite(world: World, count: number): Promise<Health[]> {
    void send(world, "PUT", "kv/k", "v");
    return Promise.all(Array.from({ length: count }, (_, at) => world.sleep(250 * at).then(() => healthOf(world))));
  }

  async function beginAs(world: World, state: string): Promise<void> {
    await begin(world, state);
    if (state !== "just idle") return;
    while (!((await world.ask("weur", "GET", "cluster")).json as GroupState).quiescent) await world.sleep(250);
  }

  const states = ["idle", "just idle", "busy"];

  test.each(states)(
    "a leader that was %s and hears no follower is critical within two seconds, and stays so",
    (state) =>
      inProject(settings, async (world) => {
        await beginAs(world, state);
        const heal = disturb(world, () => true);
        // The leader steps down within this time.
        const looks = (await looksDuringWrite(world, 44)).slice(6);
        expect(new Set(looks.map(({ level, available }) => `${level} ${available}`))).toEqual(
          new Set(["critical false"]),
        );
        expect(looks[0]?.findings).toMatchObject([{ code: "no_majority", nodes: { length: voters - 1 } }]);
        heal();
        await writeFor(world, 10_000);
        expect((await healthOf(world)).findings).toEqual([]);
      }),
  );

  test.each(states)("a leader that was %s and hears a bare majority is never critical", (state) =>
    inProject(settings, async (world) => {
      await beginAs(world, state);
      const minority = voters === 3 ? ["n3"] : ["n2", "n3"];
      disturb(world, (...ends) => ends.some((id) => minority.includes(id)));
      const looks = await looksDuringWrite(world, 28);
      expect(looks.filter(({ level, available }) => level === "critical" || !available)).toEqual([]);
      expect(looks.at(-1)?.findings).toMatchObject([{ code: "node_cut_off", nodes: minority }]);
    }),
  );

  test.each(states)("a healthy group that was %s has no finding at any moment of a write", (state) =>
    inProject(settings, async (world) => {
      await beginAs(world, state);
      expect((await looksDuringWrite(world, 12)).flatMap(({ findings }) => findings)).toEqual([]);
    }),
  );
});

test("a leader that restarts just after it has woken is not said to lack a majority", () =>
  inProject({ layout: presets.world }, async (world) => {
    await begin(world, "idle");
    const looks = Array.from({ length: 10 }, (_, at) => world.sleep(20 * at).then(() => healthOf(world)));
    void world.sleep(250).then(() => world.object("default/n1").crash());
    await writeFor(world, 1000);
    const codes = (await Promise.all(looks)).flatMap(({ findings }) => findings.map(({ code }) => code));
    expect(codes).not.toContain("no_majority");
  }));

describe("while the responses of n3 to the leader are lost", () => {
  test("a voter that only callers can't reach still counts towards the leader's majority", () =>
    inProject({}, async (world) => {
      await begin(world, "busy");
      disturb(world, (from, to) => from === "n3" && to === "n1");
      const deliver = world.network.deliveryOf.bind(world.network);
      world.network.deliveryOf = (passage) => {
        const ends = [passage.from, passage.to];
        const isCut = ends.includes("default/n2") && !ends.every((end) => end.startsWith("default/"));
        return isCut ? { kind: "lost", noticedAfterMs: null } : deliver(passage);
      };
      const looks = Array.from({ length: 24 }, (_, at) => world.sleep(500 * at).then(() => healthOf(world)));
      await writeFor(world, 16_000);
      const healths = await Promise.all(looks);
      expect((await send(world, "PUT", "kv/k", "v")).status).toBe(200);
      expect(healths.filter(({ level, available }) => level === "critical" || !available)).toEqual([]);
      expect(healths.at(-1)?.findings).toMatchObject([
        { code: "node_down", nodes: ["n2"] },
        { code: "node_cut_off", nodes: ["n3"] },
      ]);
    }));

  test("a voter that is down leaves the leader without a majority", () =>
    inProject({}, async (world) => {
      await begin(world, "busy");
      disturb(world, (from, to) => from === "n3" && to === "n1");
      stop(world, "n2");
      await writeFor(world, 2000);
      expect((await healthOf(world)).findings).toMatchObject([{ code: "no_majority", nodes: ["n2", "n3"] }]);
    }));
});

test("a voter that is down is not also reported as cut off when the leader hears its majority again", () =>
  inProject({}, async (world) => {
    await begin(world, "idle");
    stop(world, "n2");
    const looks = Array.from({ length: 15 }, (_, at) => world.sleep(10 * at).then(() => healthOf(world)));
    await writeFor(world, 1000);
    const codes = (await Promise.all(looks)).flatMap(({ findings }) => findings.map(({ code }) => code));
    expect(new Set(codes)).toEqual(new Set(["node_down"]));
  }));
