/**
 * Tests that the advice about an unfinished restore can be followed word for word.
 *
 * Each case is played twice. In the twin the restore succeeds at once. In the other deployment it is interrupted, the
 * application goes on, and the operator does only what the product or the manual says. Both must end with the same keys.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { expect, test, vi } from "vitest";
import { Importer } from "../../../../src/store/backup/import/import.ts";
import { changeRecords } from "../../../../src/store/backup/restore/target-records.ts";
import { partitionName } from "../../../../src/client/base/partition-name.ts";
import { partitionIndex } from "../../../../src/client/base/partitions.ts";
import type { RaftClient } from "../../../../src/client/index.ts";
import { storeTarget } from "../../../../src/store/service/store-target.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { StoreClient } from "../../../../src/store/service/store.ts";
import { privateRoot } from "../../../../src/store/model/private-keys.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import type { Site } from "../story/site.ts";
import { day, hour, minute } from "../world.ts";
import { atSite, contentOf, withToken } from "./scene.ts";

/** A shell and a URL both give some of these characters a meaning. */
const tenant = "acme/it's $A&b+c é/";

interface Restore {
  readonly from: string;
  readonly into: string;
  readonly flags: readonly string[];
  /** The keys that it writes in the target. */
  readonly prefix: string;
}

const rollback = { from: "shop", into: "shop", prefix: tenant };
const restores: Readonly<Record<string, Restore>> = {
  "the restore of a group": { ...rollback, flags: [], prefix: "" },
  "a tenant's restore": { ...rollback, flags: ["--only", tenant] },
  "a tenant's rollback": { ...rollback, flags: ["--only", tenant, "--exact", "--yes"] },
  "a restore of missing keys": { ...rollback, flags: ["--only", tenant, "--keep-existing"] },
  "a tenant's renaming": { ...rollback, flags: ["--only", tenant, "--prefix", "zeta/"], prefix: "zeta/" },
  "a tenant's move": { ...rollback, into: "other", flags: ["--only", tenant, "--lease-ttl", "1h"] },
  "a rollback of partitions": {
    from: "orders",
    into: "orders",
    flags: ["--only", tenant, "--exact", "--yes"],
    prefix: tenant,
  },
};

/** Each runs within the restore's request. After Ctrl-C, the platform ends that request, so its timer never fires. */
const interruptions: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  "Ctrl-C": (site) => {
    site.pressControlC();
    return new Promise((resolve) => void setTimeout(resolve, 1000));
  },
  "a full store": () => Promise.reject(new ApiError("store_full", "The store is full.")),
};

/** What happens in the source before its next backup. */
const laterWork: Readonly<Record<string, (scene: Scene) => Promise<unknown>>> = {
  "a neighbour's write": ({ source }) => source.put("bolt/balance", "901"),
  "a write to private keys alone": ({ own }) => own.limit(`${tenant}mail`, { max: 5, windowMs: day }),
  "the same value without its TTL": ({ source }) => source.put(`${tenant}plan`, "pro"),
  "the deletion of the tenant": ({ source }) => source.deleteMany({ prefix: tenant }),
};

interface Scene {
  readonly site: Site;
  /** The groups that have the tenant's keys, which may be partitions. */
  readonly groups: { readonly from: string; readonly into: string };
  readonly source: RaftClient;
  readonly target: RaftClient;
  /** The source, with the tenant's token. */
  readonly own: RaftClient;
  /** The saved revision. */
  readonly revision: number;
}

/** Backs up a tenant and its neighbour. Then the neighbour earns money, and a mistake changes the tenant's keys. */
async function prepare(site: Site, { from, into }: Restore): Promise<Scene> {
  const partition = partitionName({ base: "orders", count: 2, index: partitionIndex("acme", 2) });
  const groups = from === "orders" ? { from: partition, into: partition } : { from, into };
  for (const group of new Set([from, into])) {
    await site.raftctl(`group put ${group}${group === "orders" ? " --partitions 2" : ""}`);
  }
  const [source, target] = [groups.from, groups.into].map((group) => site.connect({ group, token: "root" }));
  assert.ok(source && target);
  const own = await withToken(site, "token create acme --role writer --groups * --prefix acme/", groups.from);
  await target.put("bolt/balance", "100");
  await source.put(`${tenant}plan`, "pro", { ttlMs: 30 * day });
  const documents = (value: string, count: number) =>
    source.txn({ success: Array.from({ length: count }, (_, at) => ({ put: { key: `${tenant}${at}`, value } })) });
  const { revision } = await documents("good", 8);
  await site.trigger();
  await site.sleep(minute);
  await target.put("bolt/balance", "900");
  if (from === into) {
    await documents("bad", 5);
    await source.deleteMany({ start: `${tenant}0`, end: `${tenant}4` });
  }
  return { site, groups, source, target, own, revision };
}

/** Lets restores write each key in a command of its own, as they write the parts of a large state. */
function keyByKey(beforeKey?: (written: number) => Promise<void> | undefined): Disposable {
  const { add } = Importer.prototype;
  let written = 0;
  return vi.spyOn(Importer.prototype, "add").mockImplementation(async function (this: Importer, entries) {
    const { dryRun, prepare: begin } = Reflect.get(this, "options") as { dryRun: boolean; prepare(): Promise<void> };
    if (dryRun) return await add.call(this, entries);
    for (const entry of entries) {
      await begin();
      await beforeKey?.(written);
      await add.call(this, [entry]);
      await this.flush();
      written += 1;
    }
  });
}

/** Runs a command whose restore meets the interruption after so many keys. Returns what the command has said. */
async function interrupted({ site }: Scene, words: readonly string[], how: string, keys: number): Promise<string> {
  using _ = keyByKey((written) => (written === keys ? interruptions[how]?.(site) : undefined));
  const said = await site.raftctl(words).then((printed) => assert.fail(printed), String);
  await site.sleep(minute);
  return said;
}

/** The commands between backticks that restore, split as a shell does. */
function commandsIn(said: string): string[][] {
  return [...said.matchAll(/`raftctl ([^`]*\brestore [^`]*)`/g)].map(([, line = ""]) =>
    (line.match(/(?:'[^']*'|\\'|[\w./:-])+/g) ?? []).map((word) => word.replaceAll(/'([^']*)'|\\(')/g, "$1$2")),
  );
}

const statusOf = (site: Site): Promise<string> => site.raftctl("status --all").catch(String);

/** Without private keys, which only the tenant has, and whose names have times. */
async function keysOf({ target }: Scene, isWanted: (key: string) => boolean): Promise<string[][]> {
  return [...(await contentOf(target, ""))].filter(([key]) => isWanted(key) && !key.startsWith(privateRoot));
}

function wordsOf({ from, into, flags }: Restore): string[] {
  return ["--group", from, "restore", "--into", into, ...flags, "--accept-loss", "--yes"];
}

const twins = new Map<Restore, string[][]>();

/** The restored keys, if nothing interrupts the restore. */
async function twinOf(restore: Restore): Promise<string[][]> {
  if (!twins.has(restore)) {
    await atSite(async (site) => {
      const scene = await prepare(site, restore);
      await site.raftctl(wordsOf(restore));
      twins.set(restore, await keysOf(scene, (key) => key.startsWith(restore.prefix)));
    });
  }
  return twins.get(restore) ?? assert.fail();
}

/** Checks that the operator's work finishes the restore, and changes no key outside it. */
async function expectFinished(scene: Scene, { prefix }: Restore, twin: string[][], work: () => Promise<unknown>) {
  const isInside = (key: string): boolean => key.startsWith(prefix);
  const outside = await keysOf(scene, (key) => !isInside(key));
  await work();
  expect(await keysOf(scene, (key) => !isInside(key))).toEqual(outside);
  expect(await keysOf(scene, isInside)).toEqual(twin);
  expect(await statusOf(scene.site)).not.toContain("has not finished");
}

/** Runs a command that must be refused without a write. Returns the commands for the first state and for the latest one. */
async function refused(scene: Scene, words: readonly string[]): Promise<[string[], string[]]> {
  const revision = async (): Promise<number> => (await scene.target.list({ prefix: "none" })).revision;
  const before = await revision();
  const said = await scene.site.raftctl(words).then((printed) => assert.fail(printed), String);
  expect(await revision()).toBe(before);
  const [first = assert.fail(said), latest = assert.fail(said)] = commandsIn(said);
  // RAFT_URL may name another deployment than the refused command did.
  expect([first[0], latest[0]]).toEqual(["--url", "--url"]);
  return [first, latest];
}

/** Each restore of a group into itself meets each kind of later work in a long run, and two of them otherwise. */
const cases = Object.keys(restores).flatMap((name, row) =>
  Object.keys(laterWork).flatMap((work, column) => {
    const random = new Random(1, name + work);
    const drawn = { name, work, how: random.pick(Object.keys(interruptions)), keys: 1 + random.below(3) };
    // After Ctrl-C, even a restore without any key leaves its record.
    const one = (row + column) % 3 === 1 ? { ...drawn, how: "Ctrl-C", keys: 0 } : drawn;
    // The keys that have stayed are not missing, so the twin has other values after a deletion.
    const isComparable = !(name.includes("missing") && work.includes("deletion"));
    return isComparable && restores[name]?.from === restores[name]?.into && (isLong || (row + column) % 2 === 1)
      ? [one]
      : [];
  }),
);

test.each(cases)(
  "$name that meets $how after $keys keys is finished by the advice, after $work and a backup",
  async ({ name, work, how, keys }) => {
    const restore = restores[name] ?? assert.fail();
    const twin = await twinOf(restore);
    await atSite(async (site) => {
      const scene = await prepare(site, restore);
      await interrupted(scene, wordsOf(restore), how, keys);
      await laterWork[work]?.(scene);
      await site.raftctl(`--group ${scene.groups.from} backup`);
      const fromBackup = await site.raftctl(`--group ${scene.groups.into} backup`);
      const fromNeighbour = await site.raftctl(
        `--group ${scene.groups.into} restore --into ${scene.groups.into} --only bolt/ --yes`,
      );
      for (const said of [fromBackup, fromNeighbour, await statusOf(site)]) {
        expect(said).toMatch(/has not finished.*repeat its command/s);
        expect(commandsIn(said).filter((words) => !words.includes("--abandon"))).toEqual([]);
      }
      const [first] = await refused(scene, wordsOf(restore));
      await expectFinished(scene, restore, twin, () => site.raftctl(first));
    });
  },
);

test("an interrupted move is finished by its repetition, which takes the source's later writes along", async () => {
  const restore = restores["a tenant's move"] ?? assert.fail();
  await atSite(async (site) => {
    const scene = await prepare(site, restore);
    await interrupted(scene, wordsOf(restore), "Ctrl-C", 2);
    await scene.source.put(`${tenant}0`, "later");
    await site.raftctl(`--group ${scene.groups.from} backup`);
    const twin = await keysOf({ ...scene, target: scene.source }, (key) => key.startsWith(tenant));
    await site.raftctl(wordsOf(restore));
    const values = (rows: string[][]) => rows.map(([key, value]) => [key, value]);
    expect(values(await keysOf(scene, (key) => key.startsWith(tenant)))).toEqual(values(twin));
    expect(await scene.target.getText(`${tenant}0`)).toBe("later");
    expect(await statusOf(site)).not.toContain("has not finished");
  });
});

test.each(Object.keys(restores).filter((_, at) => isLong || at % 2 === 0))(
  "%s is finished by its --continue after a backup, and by its repetition before one",
  async (name) => {
    const restore = restores[name] ?? assert.fail();
    const twin = await twinOf(restore);
    for (const isBackedUp of [true, false]) {
      await atSite(async (site) => {
        const scene = await prepare(site, restore);
        const said = await interrupted(scene, wordsOf(restore), "Ctrl-C", 2);
        const option = /repeat the command with (--continue \S+)/.exec(said)?.[1]?.split(" ") ?? assert.fail(said);
        if (isBackedUp) await site.trigger();
        using _ = keyByKey();
        await expectFinished(scene, restore, twin, () =>
          site.raftctl([...wordsOf(restore), ...(isBackedUp ? option : [])]),
        );
      });
    }
  },
);

const modes = ["a tenant's restore", "a tenant's rollback", "a restore of missing keys"];

test.each(modes.flatMap((name, at) => [name, modes[(at + 1) % modes.length] ?? ""].map((next) => [name, next])))(
  "after %s of a named revision is interrupted, %s of the latest backup is refused, with the options of each in its command",
  async (name, next) => {
    const [restore = assert.fail(), other = assert.fail()] = [restores[name], restores[next]];
    const twin = await twinOf(restore);
    await atSite(async (site) => {
      const scene = await prepare(site, restore);
      await interrupted(scene, [...wordsOf(restore), "--revision", `${scene.revision}`], "Ctrl-C", 2);
      const [first, latest] = await refused(scene, wordsOf(other));
      expect(latest.slice(2, -2)).toEqual(wordsOf(other).slice(0, -1));
      await expectFinished(scene, restore, twin, () => site.raftctl(first));
    });
  },
);

test("after Ctrl-C before the first key, the second advised command restores the latest backup with its TTLs", () =>
  atSite(async (site) => {
    const restore = restores["a tenant's restore"] ?? assert.fail();
    const scene = await prepare(site, restore);
    await interrupted(scene, wordsOf(restore), "Ctrl-C", 0);
    await scene.source.put(`${tenant}plan`, "pro");
    await site.trigger();
    const saved = await keysOf(scene, (key) => key.startsWith(tenant));
    await scene.source.deleteMany({ prefix: tenant });
    const [, latest] = await refused(scene, wordsOf(restore));
    await expectFinished(scene, restore, saved, async () => {
      await site.raftctl(latest);
      await site.sleep(31 * day);
    });
  }));

test("a repetition that fails before its first key, after a neighbour's write, leaves the restore unfinished", async () => {
  const restore = restores["a tenant's restore"] ?? assert.fail();
  const twin = await twinOf(restore);
  await atSite(async (site) => {
    const scene = await prepare(site, restore);
    await interrupted(scene, wordsOf(restore), "a full store", 2);
    await scene.source.put("bolt/balance", "901");
    await interrupted(scene, wordsOf(restore), "a full store", 0);
    await site.sleep(hour);
    await site.trigger();
    const [first] = await refused(scene, wordsOf(restore));
    await expectFinished(scene, restore, twin, () => site.raftctl(first));
  });
});

test.each([0, 77])("the advice finishes a restore of 0.8.0, in whose slot the mark `command` is %i", async (mark) => {
  const restore = restores["a restore of missing keys"] ?? assert.fail();
  const twin = await twinOf(restore);
  await atSite(async (site) => {
    const scene = await prepare(site, restore);
    await interrupted(scene, wordsOf(restore), "Ctrl-C", 2);
    const store = new StoreClient(new ClusterClient(), storeTarget(site.envOf("@weur.trigger"), "shop"));
    const changes = { "unfinished0.command": mark, "unfinished0.stopped": 0 };
    await changeRecords(store, (marks) => (marks["unfinished0.command"] === mark ? {} : changes));
    await site.trigger();
    const [first] = await refused(scene, wordsOf(restore));
    await expectFinished(scene, restore, twin, () => site.raftctl(first));
  });
});

test.each([tenant, "bolt/"])(
  "a restore of %s by 0.8.0 is not taken for the finished rollback whose mark `command` is still in its slot",
  (prefix) =>
    atSite(async (site) => {
      const scene = await prepare(site, restores["a tenant's rollback"] ?? assert.fail());
      await site.raftctl(wordsOf(restores["a tenant's rollback"] ?? assert.fail()));
      const store = new StoreClient(new ClusterClient(), storeTarget(site.envOf("@weur.trigger"), "shop"));
      const name = "unfinished0.command";
      const stale = (await store.cluster.leaderStatus(store.target)).status.settings?.marks?.[name] ?? assert.fail();
      await interrupted(scene, wordsOf({ ...rollback, flags: ["--only", prefix] }), "Ctrl-C", 0);
      await changeRecords(store, (marks) => (marks[name] === stale ? {} : { [name]: stale }));
      await scene.source.put(`${tenant}new`, "later");
      await site.trigger();
      const said = await site.raftctl(wordsOf({ ...rollback, flags: ["--only", tenant] })).catch(String);
      expect(commandsIn(said).filter((words) => words.includes("--exact"))).toEqual([]);
      expect(said.includes("not_confirmed")).toBe(prefix === tenant);
      expect(await statusOf(site)).toContain("has not finished");
    }),
);

/** Each does all that the earlier ones do. */
const growingModes = ["a restore of missing keys", "a tenant's restore", "a tenant's rollback"];

test.each(growingModes.flatMap((name) => growingModes.filter((next) => next !== name).map((next) => [name, next])))(
  "after %s is interrupted, %s of the same state ends it only if it does all of its work",
  (name, next) =>
    atSite(async (site) => {
      const [restore = assert.fail(), other = assert.fail()] = [restores[name], restores[next]];
      const scene = await prepare(site, restore);
      await interrupted(scene, wordsOf(restore), "Ctrl-C", 2);
      await site.raftctl(wordsOf(other));
      const isLeft = growingModes.indexOf(next) < growingModes.indexOf(name);
      expect((await statusOf(site)).includes("has not finished")).toBe(isLeft);
    }),
);

test("a repetition finishes a tenant's move from an ordinary group into the partitions of the same name", () =>
  atSite(async (site) => {
    const restore = { ...rollback, flags: ["--only", tenant, "--tenant", "acme"] };
    const prepared = await prepare(site, restore);
    await site.raftctl("group put shop --partitions 2");
    await site.trigger();
    const saved = await keysOf(prepared, (key) => key.startsWith(tenant));
    const group = partitionName({ base: "shop", count: 2, index: partitionIndex("acme", 2) });
    const scene = { ...prepared, target: site.connect({ group, token: "root" }) };
    await interrupted(scene, wordsOf(restore), "Ctrl-C", 2);
    await scene.source.put("bolt/balance", "901");
    await site.trigger();
    await expectFinished(scene, restore, saved, async () => {
      expect(await site.raftctl(wordsOf(restore))).toContain("verified");
    });
  }));

test("a restore with --former creates a deleted group, which refuses calls until that has finished", () =>
  atSite(async (site) => {
    const restore = { ...rollback, flags: ["--former"], prefix: "" };
    const scene = await prepare(site, restore);
    await site.trigger();
    const saved = await contentOf(scene.source, "bolt/");
    await site.raftctl("group delete shop --yes");
    const usual = site.network.deliveryOf.bind(site.network);
    site.network.deliveryOf = (passage) =>
      passage.what === "/found-group" && passage.to === "shop/n1" && !passage.from.startsWith("shop/")
        ? { kind: "lost", noticedAfterMs: 50 }
        : usual(passage);
    const read = async (): Promise<number> => (await site.ask("weur", "GET", "groups/shop/kv/bolt/balance")).status;
    const [statuses, state] = [new Set<number>(), { isOver: false }];
    const reading = (async () => {
      for (; !state.isOver; await site.sleep(20)) statuses.add(await read());
    })();
    await interrupted(scene, wordsOf(restore), "Ctrl-C", 1);
    await site.deploy(100);
    expect(await read()).toBe(503);
    expect(await site.raftctl(wordsOf(restore))).toContain("verified");
    state.isOver = true;
    await reading;
    expect([statuses.has(410), statuses.has(404), await read()]).toEqual([true, false, 200]);
    expect(await contentOf(site.connect({ group: "shop", token: "root" }), "bolt/")).toEqual(saved);
  }));

test("the advice finishes the restore of an earlier revision of a deleted group", () =>
  atSite(async (site) => {
    const restore = { ...rollback, flags: ["--former"], prefix: "" };
    const scene = await prepare(site, restore);
    await site.trigger();
    await site.raftctl("group delete shop --yes");
    await site.raftctl("group put shop --recreate");
    // An unused group would stay closed, and get no backup of the mixture.
    await site.raftctl("--group shop put used yes");
    await site.raftctl("--group shop del used");
    await interrupted(scene, [...wordsOf(restore), "--revision", `${scene.revision}`], "Ctrl-C", 2);
    await site.trigger();
    const target = site.connect({ group: "shop", token: "root" });
    const [first] = await refused({ ...scene, target }, wordsOf(restore));
    expect(await site.raftctl(first)).toMatch(new RegExp(`as of revision ${scene.revision} .*verified`));
    expect(await statusOf(site)).not.toContain("has not finished");
  }));

test.each(["health", "docs/operate/backup.md", "docs/monitoring/alerts.yml"])(
  "the command with which %s abandons a restore changes no key, and lets the latest backup be restored",
  (place) =>
    atSite(async (site) => {
      const restore = restores["a tenant's rollback"] ?? assert.fail();
      const scene = await prepare(site, restore);
      await interrupted(scene, wordsOf(restore), "Ctrl-C", 2);
      await site.trigger();
      const text = place === "health" ? await statusOf(site) : readFileSync(`${projectPath}/${place}`, "utf8");
      const words = commandsIn(text.replaceAll("GROUP", "shop")).find((one) => one.includes("--abandon"));
      const mixture = await keysOf(scene, (key) => key.startsWith(tenant));
      await expectFinished(scene, restore, mixture, () => site.raftctl(words ?? assert.fail(text)));
      await expectFinished(scene, restore, mixture, () => site.raftctl(wordsOf(restore)));
    }),
);
