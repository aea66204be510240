/** The operator's side of the story: each operation as the manual describes it, while the tenants go on working. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { partitionName } from "../../../src/client/base/partition-name.ts";
import { partitionIndex } from "../../../src/client/base/partitions.ts";
import { fakeBucket } from "../../backup/fake-bucket.ts";
import { Random } from "../../sim/random.ts";
import { isLong } from "../../support/extent.ts";
import { epochMs } from "../../system/timeline.ts";
import { hour, play } from "../world.ts";
import { type Deed, features } from "./features.ts";
import { loadFormerCode, parts, presentCode, roomOf, Site, Usage } from "./site.ts";
import { failedIn, type Period, Tenant } from "./tenant.ts";

/** The manual asks for a time some seconds away from a change, because clocks can lag. */
const marginMs = 1500;
const busyTenants = isLong ? 5 : 2;

class Story {
  readonly folder: string;
  readonly random: Random;
  /** These two share a partition, and the first of their prefixes. */
  readonly neighbours: readonly Tenant[];
  /** Their receipts are below their own prefixes, so an operation on a prefix takes all that they have. */
  readonly movers: readonly Tenant[];
  /** It has a group of its own. */
  readonly solo: Tenant;
  readonly tenants: readonly Tenant[];
  private readonly planned: string[] = [];

  constructor(site: Site, random: Random, folder: string) {
    [this.random, this.folder] = [random, folder];
    const tenant = (name: string, ...prefixes: string[]) =>
      new Tenant(name, prefixes, { group: "orders", partitions: 2 }, site);
    this.neighbours = ["north", "south"].map((name) => tenant(name, "common/", `${name}/`));
    this.movers = [tenant("east", "east/", "common/"), tenant("delta", "delta/")];
    this.solo = new Tenant("solo", [], { group: "solo" }, site);
    assert.equal(new Set(this.neighbours.map(groupOf)).size, 1);
    this.tenants = [...this.neighbours, ...this.movers, this.solo];
  }

  get site(): Site {
    return this.solo.site;
  }

  raftctl(line: string): Promise<string> {
    return this.site.raftctl(line);
  }

  async setUp(): Promise<void> {
    await this.raftctl("group put orders --partitions 2");
    await this.raftctl("group put solo");
    for (const tenant of this.tenants) {
      const rights = [`--groups ${tenant.home.group}*`, ...tenant.prefixes.map((prefix) => `--prefix ${prefix}`)].join(
        " ",
      );
      const said = await this.raftctl(`token create ${tenant.name} --role writer ${rights} --json`);
      tenant.token = /"token":\s*"([^"]+)"/.exec(said)?.[1] ?? assert.fail(said);
    }
  }

  /** Some tenants use the next features during the action. Together they go through all features, each time in another order. */
  async meanwhile(action: Promise<unknown>, stopped: readonly Tenant[] = []): Promise<void> {
    const working = this.tenants.filter((tenant) => !stopped.includes(tenant));
    const uses = this.random
      .shuffle(working)
      .slice(0, busyTenants)
      .map((tenant) => {
        if (this.planned.length === 0) this.planned.push(...this.random.shuffle(Object.keys(features)));
        return tenant.use(this.planned.pop() ?? "");
      });
    await Promise.all([action, ...uses]);
  }

  /** The tenants whose keys are in the same group as this one's. */
  sharing(tenant: Tenant): Tenant[] {
    return this.tenants.filter((other) => groupOf(other) === groupOf(tenant));
  }

  /**
   * Backs up while the tenant pays, and later restores a key that was deleted by mistake.
   *
   * @param reach the tenants whose keys the restore writes. The manual has them stopped
   * @param undone what it deletes of their later deeds
   */
  async undoMistake(
    tenant: Tenant,
    lines: { readonly backup: string; readonly restore: (time: string) => string },
    reach: readonly Tenant[],
    undone: readonly Deed["effect"][] = [],
  ): Promise<void> {
    const { site } = this;
    const [group, key] = [`--group ${groupOf(tenant)}`, `${tenant.prefix}precious`];
    await this.raftctl(`${group} put ${key} kept`);
    const period = { fromMs: site.nowMs - marginMs, toMs: 0 };
    await tenant.whilePaying(async () => {
      await site.sleep(marginMs);
      await this.meanwhile(this.raftctl(`${group} ${lines.backup}`));
      period.toMs = site.nowMs + marginMs;
      await site.sleep(marginMs);
    });
    await tenant.use("receipt");
    await this.raftctl(`${group} del ${key}`);
    await this.meanwhile(this.raftctl(`${group} ${lines.restore(timeIn(period))}`), reach);
    assert.equal(await tenant.raft.getText(key), "kept");
    for (const one of reach) one.restoredTo(period, undone);
    await tenant.audit();
  }
}

function groupOf({ name, home: { group, partitions } }: Tenant): string {
  return partitions === undefined
    ? group
    : partitionName({ base: group, count: partitions, index: partitionIndex(name, partitions) });
}

function timeIn({ toMs }: Period): string {
  return new Date(epochMs + toMs - marginMs).toISOString();
}

/** Restores the group of a tenant from the bucket into itself. */
function fromBucket(
  story: Story,
  tenant: Tenant,
  options: string,
  undone: readonly Deed["effect"][] = [],
): Promise<void> {
  const restore = (time: string): string => `restore --into ${groupOf(tenant)} --time ${time} ${options}`.trim();
  return story.undoMistake(
    tenant,
    { backup: "backup", restore },
    options.includes("--only") ? [tenant] : story.sharing(tenant),
    undone,
  );
}

/** They come in any order, each in the first or in the second deployment. */
const operations: Readonly<Record<string, (story: Story) => Promise<void>>> = {
  "restore a group from the bucket": (story) => fromBucket(story, story.random.pick(story.tenants), ""),

  "restore missing keys": (story) => fromBucket(story, story.random.pick(story.tenants), "--keep-existing"),

  "roll back a group": (story) =>
    fromBucket(story, story.random.pick(story.tenants), "--exact --yes", ["keys", "once"]),

  "roll back a prefix"(story) {
    const tenant = story.random.pick(story.movers);
    return fromBucket(story, tenant, `--only ${tenant.prefix} --exact --yes`, ["keys"]);
  },

  "restore the file of a group"(story) {
    const [tenant, file] = [story.random.pick(story.tenants), `${story.folder}/group.ndjson`];
    return story.undoMistake(
      tenant,
      { backup: `backup ${file}`, restore: () => `restore ${file}` },
      story.sharing(tenant),
    );
  },

  "restore the file of a prefix"(story) {
    const [tenant, file] = [story.random.pick(story.movers), `${story.folder}/prefix.ndjson`];
    return story.undoMistake(
      tenant,
      { backup: `backup ${file} --prefix ${tenant.prefix}`, restore: () => `restore ${file}` },
      [tenant],
    );
  },

  async "restore an object"(story) {
    const tenant = story.random.pick(story.tenants);
    await tenant.use("room");
    await story.meanwhile(story.raftctl(`objects backup ROOM ${roomOf(tenant.name)}`), [tenant]);
    await story.site.room(tenant.name, (room) => room.say("a mistake"));
    await story.meanwhile(story.raftctl(`objects restore ROOM ${roomOf(tenant.name)} --yes`), [tenant]);
    assert.ok(!(await story.site.room(tenant.name, (room) => room.lines())).includes("a mistake"));
    await tenant.audit();
  },

  async "move a tenant"(story) {
    const tenant = story.random.pick(story.movers);
    const { name, prefix } = tenant;
    await tenant.use("receipt");
    const move = async (): Promise<void> => {
      await story.raftctl("group put orders-v2 --partitions 1");
      await story.raftctl("--group orders backup");
      const said = await story.raftctl(`--group orders restore --into orders-v2 --tenant ${name} --only ${prefix}`);
      const [, source] = /verified.*from the backup of (\S+)/s.exec(said) ?? assert.fail(said);
      for (const old of [prefix, `_raft/${name}%2F`, `_raft/%&${name}%2F`]) {
        await story.raftctl(`--group ${source} del --prefix ${old}`);
      }
    };
    await story.meanwhile(move(), [tenant]);
    tenant.home = { group: "orders-v2", partitions: 1 };
    await tenant.audit();
  },
};

/** Clients, the Worker and the nodes get the new code in any order. Calls from before each step are repeated after it. */
async function upgrade(story: Story): Promise<void> {
  const { site, neighbours, solo } = story;
  await story.meanwhile(story.raftctl("--group orders backup"));
  for (const part of story.random.shuffle(parts)) {
    await Promise.all([...neighbours.map((tenant) => tenant.use("receipt")), solo.use("room")]);
    await story.meanwhile(site.upgrade(part));
    await Promise.all([solo.use("seats"), ...neighbours.map((tenant) => tenant.audit())]);
  }
  // If the nodes came last, a group may still be electing its leader, and the status would say so.
  await site.sleep(15_000);
  await story.raftctl("status --all");
  for (const tenant of neighbours) await tenant.use("receipt");
}

async function operate(story: Story, names: readonly string[]): Promise<void> {
  for (const name of names) await operations[name]?.(story).catch(failedIn(`"${name}"`));
}

/** Returns what the story has used of the product. Throws at the first broken promise. */
export async function tellStory(seed: number): Promise<Usage> {
  const [random, usage, bucket] = [new Random(seed, "story"), new Usage(), fakeBucket()];
  const folder = mkdtempSync(`${tmpdir()}/story-`);
  using _ = { [Symbol.dispose]: () => rmSync(folder, { recursive: true }) };
  const later = random.shuffle(Object.keys(operations));
  const earlier = later.splice(0, random.below(later.length + 1));
  const code = await loadFormerCode(`story${seed}`);
  const first = new Site({ seed, name: "first", code, bucket, usage, isClosed: false });
  const story = new Story(first, random, folder);
  await play(first, async (site) => {
    await story.setUp();
    await upgrade(story).catch(failedIn("the upgrade"));
    await operate(story, earlier);
    // These lines are in no backup yet.
    await Promise.all(story.neighbours.map((tenant) => tenant.use("room")));
    await site.sleep(2000);
    site.setClosed(true);
    await assert.rejects(
      site.room("north", (room) => room.say("too late")),
      /RAFT_MAINTENANCE/,
    );
    await story.raftctl("backup --all-groups");
  });
  await play(new Site({ seed, name: "second", code: presentCode, bucket, usage, isClosed: true }), async (site) => {
    await site.sleep(first.nowMs + hour);
    for (const tenant of story.tenants) tenant.site = site;
    await story.raftctl("restore --all-groups --yes");
    await site.sleep(2000);
    await story.raftctl("status --all");
    await story.raftctl("backup --all-groups");
    site.setClosed(false);
    for (const tenant of story.tenants) await tenant.audit();
    await operate(story, later);
    for (const tenant of later.length === 0 ? [] : story.tenants) await tenant.audit();
  });
  return usage;
}
