/** The operator's side of the story: each operation as the manual describes it, while the tenants go on working. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { maxDeferralMs } from "../../system/object.ts";
import { hour, minute, play } from "../world.ts";
import { roomOf } from "./rooms.ts";
import { type Code, loadFormerCode, parts, presentCode, Site, Usage } from "./site.ts";
import { groupOf, Story, tokenIn } from "./story.ts";
import { Tenant } from "./tenant.ts";
import type { Transcript } from "./transcript.ts";

/** The manual asks for a time some seconds away from a change, because clocks can lag. */
const marginMs = 1500;
/** The features whose users hold revisions. */
const numbered = ["fence", "etag", "cache"];

interface Restore {
  readonly tenant: Tenant;
  /** Whether it covers only the tenant's prefix. */
  readonly isPartial?: boolean;
  /** Default: the bucket. */
  readonly file?: string;
  readonly mode?: "--keep-existing" | "--exact --yes";
}

/**
 * Backs up while the tenant pays, and later restores a key that was deleted by mistake.
 *
 * "A restore undoes later work". So the twin never does what a rollback undoes, and both do it afterwards. The other tenants that
 * the restore reaches stop at the backup.
 */
async function undoMistake(story: Story, { tenant, isPartial = false, file, mode }: Restore): Promise<void> {
  const { site } = story;
  const [group, key] = [groupOf(tenant), `${tenant.prefix}precious`];
  const reach = isPartial ? [tenant] : story.sharing(tenant);
  const run = (...words: (string | false | undefined)[]) =>
    story.raftctl(["--group", group, ...words].filter(Boolean).join(" "));
  let time = "";
  const backUp = async (): Promise<void> => {
    await site.sleep(marginMs);
    await run("backup", file, file !== undefined && isPartial && `--prefix ${tenant.prefix}`);
    time = new Date(Date.now()).toISOString();
    await site.sleep(marginMs);
  };
  const inVain = (work: () => Promise<void>) => story.operate(() => tenant.inVain(work));
  const isExact = mode === "--exact --yes";

  await site.raftctl(`--group ${group} put ${key} kept`);
  await story.meanwhile(tenant.whilePaying(backUp), reach);
  await (isExact ? inVain(() => tenant.use("receipt")) : tenant.use("receipt"));
  await run("del", key);
  const only = file === undefined && isPartial && `--only ${tenant.prefix}`;
  await story.meanwhile(run("restore", file ?? `--into ${group} --time ${time}`, only, mode ?? "--yes"), reach);
  for (const one of reach) one.past.restores += 1;
  if (isExact) await tenant.use("receipt");
  await tenant.audit();
}

function deletionOf(tenant: Tenant): string[] {
  const prefixes = [tenant.prefix, `_raft/${tenant.name}%2F`, `_raft/%&${tenant.name}%2F`];
  return prefixes.map((prefix) => `--group ${groupOf(tenant)} del --prefix ${prefix}`);
}

async function useAll(tenant: Tenant, names: readonly string[]): Promise<void> {
  await Promise.all(names.map((name) => tenant.use(name)));
}

/**
 * Closes the deployment while sockets are open, and waits until timers have come due and could have used up their retries.
 * "Calls can wait or be refused" and "Running work stays behind", so the tenants have finished theirs.
 */
async function close(story: Story, value: "all" | "true", ...lines: string[]): Promise<void> {
  const dueInMs = maxDeferralMs + minute + story.random.below(minute);
  await story.eachGuest((guest) => guest.talk().then(() => guest.ringIn(dueInMs)));
  const dueMs = story.site.nowMs + dueInMs;
  await story.operate((site) => site.setMaintenance(value, story.strategy));
  await story.raftctl(...lines);
  await story.eachGuest((guest) => guest.offer());
  await story.site.sleep(dueMs + 4 * minute - story.site.nowMs);
}

async function reopen(story: Story): Promise<void> {
  await story.operate((site) => site.setMaintenance("false", story.strategy));
  // "Timers can be late".
  await story.site.sleep(5 * minute);
  await story.eachGuest((guest) => guest.insist().then(() => guest.audit()));
}

const aGroup = ({ random, tenants }: Story): Restore => ({ tenant: random.pick(tenants) });
const aPrefix = ({ random, movers }: Story): Restore => ({ tenant: random.pick(movers), isPartial: true });

/** They come in any order, each in the first or in the second deployment. */
const operations: Readonly<Record<string, (story: Story) => Promise<void>>> = {
  "restore a group from the bucket": (story) => undoMistake(story, aGroup(story)),
  "restore missing keys": (story) => undoMistake(story, { ...aGroup(story), mode: "--keep-existing" }),
  "roll back a group": (story) => undoMistake(story, { ...aGroup(story), mode: "--exact --yes" }),
  "roll back a prefix": (story) => undoMistake(story, { ...aPrefix(story), mode: "--exact --yes" }),
  "restore the file of a group": (story) =>
    undoMistake(story, { ...aGroup(story), file: `${story.folder}/group.ndjson` }),
  "restore the file of a prefix": (story) =>
    undoMistake(story, { ...aPrefix(story), file: `${story.folder}/prefix.ndjson` }),
  "close the store": (story) => close(story, "true").then(() => reopen(story)),
  "close everything": (story) => close(story, "all").then(() => reopen(story)),

  async "restore an object"(story) {
    const guest = story.random.pick(story.guests);
    const object = `${guest.binding} ${roomOf(guest.binding)}`;
    await guest.talk();
    await story.meanwhile(story.raftctl(`objects backup ${object}`));
    await story.operate((site) => site.room(guest.binding, (room) => room.say("a mistake")));
    await story.meanwhile(story.raftctl(`objects restore ${object} --yes`));
    await guest.talk();
    await guest.audit();
  },

  async "change a token"(story) {
    const tenant = story.random.pick([...story.neighbours, ...story.movers]);
    await useAll(tenant, ["receipt", "update"]);
    await story.operate(async (site) => {
      const prefixes = [...tenant.prefixes, "wiki/"].map((prefix) => `--prefix ${prefix}`).join(" ");
      await site.raftctl(`token update ${tenant.name} ${prefixes}`);
      tenant.token = tokenIn(await site.raftctl(`token rotate ${tenant.name} --overlap 0s --json`));
      await site.sleep(10_000);
    });
    await tenant.audit();
  },

  async "move a tenant into a partition in use"(story) {
    const [tenant, home] = [story.random.pick(story.movers), { group: "orders-v2", partitions: 1 }];
    const resident = new Tenant("west", ["west/"], home, story);
    await story.site.raftctl("group put orders-v2 --partitions 1");
    await story.admit(resident);
    await Promise.all([useAll(resident, numbered), useAll(tenant, [...numbered, "receipt"])]);
    const source = `--group ${tenant.home.group}`;
    const restore = `${source} restore --into orders-v2 --tenant ${tenant.name} --only ${tenant.prefix}`;
    await story.meanwhile(story.raftctl(`${source} backup`, restore, ...deletionOf(tenant)), [tenant]);
    story.rehome(tenant, home);
    await Promise.all([tenant.audit(), resident.audit()]);
  },

  /** The keys arrive below a prefix, where the operator can look at them, and then move to their place. */
  async "export and import a tenant"(story) {
    const [tenant, file] = [story.random.pick(story.movers), `${story.folder}/export.ndjson`];
    await useAll(tenant, ["once", "receipt", "limit"]);
    const lines = [
      "group put orders-own",
      `--group ${groupOf(tenant)} export ${file} --with-private --prefix ${tenant.prefix}`,
      `--group orders-own import ${file} --prefix new/`,
      `--group orders-own mv --prefix new/${tenant.prefix} ${tenant.prefix}`,
    ];
    await story.meanwhile(story.raftctl(...lines, ...deletionOf(tenant)), [tenant]);
    story.rehome(tenant, { group: "orders-own" });
    tenant.past.imports += 1;
    await tenant.audit();
  },
};

/** Clients, the Worker and the nodes get the new code in any order. Calls from before each step are repeated after it. */
async function upgrade(story: Story): Promise<void> {
  const { neighbours, solo } = story;
  await useAll(solo, numbered);
  await story.meanwhile(story.raftctl("--group orders backup"));
  await story.eachGuest((guest) => guest.talk().then(() => guest.ringIn(2 * minute)));
  for (const part of story.random.shuffle(parts)) {
    await Promise.all(neighbours.map((tenant) => tenant.use("receipt")));
    await story.meanwhile(story.operate((site) => site.install(part, presentCode, story.strategy)));
    await Promise.all([story.eachGuest((guest) => guest.talk()), ...neighbours.map((tenant) => tenant.audit())]);
  }
  await story.site.sleep(3 * minute);
  await story.raftctl("status --all");
  await Promise.all([solo.use("seats"), ...neighbours.map((tenant) => tenant.use("receipt"))]);
  await solo.audit();
}

/** The nodes of the last release must open all that the operations have stored. */
async function rollBackNodes(story: Story, code: Code): Promise<void> {
  await story.operate((site) => site.install("nodes", code, story.strategy));
  await story.eachGuest((guest) => guest.talk());
  await story.audit();
}

async function arrive(story: Story): Promise<void> {
  await story.raftctl("restore --all-groups --yes");
  await story.site.sleep(2000);
  await story.raftctl("status --all", "backup --all-groups");
  for (const tenant of story.tenants) tenant.past.restores += 1;
  await reopen(story);
  await story.audit();
}

/** The twin runs today's code in one deployment, with one voter for speed. The other begins at the previous release. */
export async function tellStory(
  seed: number,
  { isTwin }: { readonly isTwin: boolean },
): Promise<{ usage: Usage; transcript: Transcript }> {
  const shared = { seed, usage: new Usage(), bucket: fakeBucket() };
  const folder = mkdtempSync(`${tmpdir()}/story-`);
  using _ = { [Symbol.dispose]: () => rmSync(folder, { recursive: true }) };
  const code = isTwin ? presentCode : await loadFormerCode(`story${seed}`);
  const first = new Site({
    ...shared,
    name: "first",
    code,
    isClosed: false,
    ...(isTwin && { layout: { regions: ["weur"] } }),
  });
  const story = new Story(first, seed, folder, isTwin);
  const later = story.random.shuffle(Object.entries(operations));
  const earlier = later.splice(0, story.random.below(later.length + 1));
  const begin = async (): Promise<void> => {
    await story.setUp();
    await story.chapter("upgrade", upgrade);
    for (const [name, tell] of earlier) await story.chapter(name, tell);
    await story.chapter("move the deployment", () => close(story, "all", "backup --all-groups"));
  };
  const finish = async (): Promise<void> => {
    await story.site.sleep(first.nowMs + hour - story.site.nowMs);
    await story.chapter("move the deployment", arrive);
    for (const [name, tell] of later) await story.chapter(name, tell);
    await story.chapter("the end", () => rollBackNodes(story, code));
  };
  if (isTwin) {
    await play(first, () => begin().then(finish));
  } else {
    await play(first, begin);
    story.enter(new Site({ ...shared, name: "second", code: presentCode, isClosed: true }));
    await play(story.site, finish);
  }
  return { usage: shared.usage, transcript: story.transcript };
}
