/** The operator's side of the second story, in which several tenants move or roll back at once, and commands fail halfway. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { vi } from "vitest";
import { otherBackupText } from "../../../../src/store/backup/archive/archive.ts";
import { Importer } from "../../../../src/store/backup/import/import.ts";
import type { ImportResult } from "../../../../src/client/index.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { privateKindOf, privateRoot } from "../../../../src/store/model/private-keys.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { day, play, type Reply } from "../world.ts";
import { codeMs, Customer } from "./customer.ts";
import { presentCode, Site, Usage } from "./site.ts";
import { Story, tokenIn } from "./story.ts";
import type { Transcript } from "./transcript.ts";
import { copyWarehouse } from "./warehouse.ts";

const mishaps = {
  none: () => Promise.resolve(),
  deploy: (site: Site) => site.deploy(500),
  outage: (site: Site) => site.outage(5000),
};
const maxAttempts = 4;

const each = (customers: readonly Customer[], work: (customer: Customer) => Promise<unknown>) =>
  Promise.all(customers.map(work));

class Crowd {
  readonly story: Story;
  /** One for each group that is in use. They move only with their whole group. */
  readonly residents: readonly Customer[];
  /** They begin in one group. One name begins with another, and one token has two prefixes. */
  readonly lodgers: readonly Customer[];
  readonly groups = ["hall", "hall-2"];

  constructor(story: Story, seed: number) {
    const customer = (name: string, group = "hall") =>
      new Customer(name, [`${name}/`, ...(name === "cat" ? ["common/"] : [])], { group }, story, seed);
    this.story = story;
    this.residents = this.groups.map((group, at) => customer(`host${at}`, group));
    this.lodgers = ["ant", "ant2", "bee", "cat", "dog"].map((name) => customer(name));
  }

  get all(): Customer[] {
    return [...this.residents, ...this.lodgers];
  }

  async setUp(): Promise<void> {
    const { story } = this;
    for (const group of this.groups) await story.site.raftctl(`group put ${group}`);
    for (const customer of this.all) await story.admit(customer);
    const uses = story.random.shuffle(["fence", "etag", "limit", "once", "receipt"]);
    await Promise.all(this.all.map((customer, at) => customer.use(uses[at] ?? "once").then(() => customer.settle())));
  }

  /** Draws lodgers from the group that has the most. Returns them with the resident of that group and the other one. */
  draw(most: number): { group: string; chosen: Customer[]; host: Customer; stranger: Customer } {
    const { story, lodgers } = this;
    const lodgersOf = (resident: Customer) => lodgers.filter((one) => story.sharing(resident).includes(one));
    const [host, stranger] = this.residents.toSorted((one, other) => lodgersOf(other).length - lodgersOf(one).length);
    assert.ok(host && stranger);
    return { group: story.groupOf(host), chosen: story.random.shuffle(lodgersOf(host)).slice(0, most), host, stranger };
  }

  /** Returns a step that backs a group up, by a command or by the cron trigger. */
  backingUp(group: string): () => Promise<void> {
    const isScheduled = this.story.random.below(2) === 0;
    return async () => {
      if (isScheduled) await this.story.operate(async (site) => assert.equal(await site.trigger(), null));
      else await this.story.raftctl(`--group ${group} backup`);
    };
  }

  /** Returns a step that does the operator's work while a deploy or an outage may hit it. */
  riskingMishap(): (work: () => Promise<unknown>) => Promise<void> {
    const { random } = this.story;
    const [mishap, afterMs] = [random.pick(Object.values(mishaps)), random.below(1200)];
    return (work) => this.story.operate((site) => Promise.all([work(), site.sleep(afterMs).then(() => mishap(site))]));
  }

  /** Asks for a restore once, through a new isolate. */
  ask(group: string, query: string, token = "root"): Promise<Reply> {
    const headers = { authorization: `Bearer ${token}` };
    return this.story.site.ask("weur", "POST", `groups/${group}/restore?timeout=3s&${query}`, { headers });
  }

  /** "Calls can wait or be refused", so it repeats the request. Returns the report. */
  async restore(group: string, query: string): Promise<ImportResult> {
    for (let attempt = 1; ; attempt += 1) {
      const { status, text } = await this.ask(group, query);
      if (status === 200) {
        const report = JSON.parse(text) as ImportResult;
        // The keys that `if_absent` keeps differ from the backup.
        if (report.verified === false && !query.includes("if_absent")) this.story.transcript.add("the operator", text);
        return report;
      }
      // Restores of one group take turns at its backup, and the short timeout can end before a turn has come.
      const isTransient = status === 0 || status >= 500 || text.includes(otherBackupText);
      assert.ok(isTransient && attempt < maxAttempts, `${query}: ${status} ${text}`);
      await this.story.site.sleep(3000);
    }
  }

  /** Repeats a restore of the newest backup. If that could mean two states, the refusal must name the one that the operator wants. */
  async repeat(group: string, query: string, wanted: number): Promise<void> {
    const { status, text } = await this.ask(group, query);
    if (status === 200) return;
    assert.match(text, new RegExp(`not_confirmed.*\\b${wanted}\\b`));
    await this.restore(group, `${query}&revision=${wanted}`);
  }

  /** Days of a group that stays active would take very long to simulate, so it asserts that none does. */
  async passDays(days: number): Promise<void> {
    await this.story.rest();
    await this.story.site.sleep(days * day);
  }

  async revisionOf(group: string): Promise<number> {
    return (await this.story.site.connect({ group, token: "root" }).list({ prefix: "none" })).revision;
  }

  /** Records what the product tells the operator. The twin has no operator, and records what is true. */
  async learn(question: string, truth: unknown, ask: (site: Site) => Promise<unknown>): Promise<void> {
    let answer = truth;
    await this.story.operate(async (site) => (answer = await ask(site)));
    this.story.transcript.add("the operator", [question, answer]);
  }

  async learnOfUnfinished(truth: boolean): Promise<void> {
    const ask = async (site: Site) => (await site.raftctl("status --all").catch(String)).includes("has not finished");
    await this.learn("a restore is unfinished", truth, ask);
  }

  /** Waits until the codes have expired, including restored ones. Then audits these customers, and the keys of all groups together. */
  async audit(customers: readonly Customer[]): Promise<void> {
    const { site, transcript } = this.story;
    await site.sleep(codeMs + 3000);
    await each(customers, (customer) => customer.audit());
    for (const group of this.groups) {
      for await (const entry of site.connect({ group, token: "root" }).list({ prefix: "", pageSize: 1000 })) {
        const kind = privateKindOf({ key: entry.key, value: entry.value });
        // Private keys hold times and random ids, and those of limits are named after times.
        if (kind !== "limit") transcript.add("the deployment", kind === undefined ? entry : entry.key);
      }
    }
  }

  /**
   * The last steps of a move. The watchers stay at the source for some of them, so their last events may be expiries or the
   * deletion there. Meanwhile both groups issue further revisions.
   */
  async finishMove(movers: readonly Customer[], host: Customer, stranger: Customer): Promise<void> {
    const { story } = this;
    const source = story.groupOf(host);
    for (const customer of movers) story.rehome(customer, { group: story.groupOf(stranger) });
    const stops = movers.map(() => story.random.below(3));
    const stopAt = (step: number) =>
      Promise.all(movers.map(async ({ live }, at) => stops[at] === step && live.pause()));
    await stopAt(0);
    await Promise.all([host.edit(), each(movers, (customer) => customer.edit()), story.site.sleep(codeMs + 2000)]);
    await stopAt(1);
    for (const { name } of movers) {
      const prefixes = [`${name}/`, `${privateRoot}${name}%2F`, `${privateRoot}%&${name}%2F`];
      await story.raftctl(...prefixes.map((prefix) => `--group ${source} del --prefix ${prefix}`));
    }
    await Promise.all([stranger.edit(), story.site.sleep(500)]);
    await stopAt(2);
    await this.audit([...movers, host, stranger]);
  }
}

/**
 * Copies a tenant that has not stopped: it places an order before each request of the command. Its queue delivers all those orders
 * again after the move, so each must have both its receipt and its writes in the copy, or neither.
 */
async function moveBusyTenant(crowd: Crowd, copy: string, write: string, isImport: boolean): Promise<void> {
  const { story } = crowd;
  const { group, chosen, host, stranger } = crowd.draw(1);
  const [customer = assert.fail()] = chosen;
  await each([customer, stranger], (one) => one.getBusy());
  const orders = Array.from({ length: 8 }, () => customer.order());
  await story.operate((site) =>
    site.raftctl(`--group ${group} ${copy} --prefix ${customer.prefix}`, async () => await orders.shift()?.()),
  );
  await story.raftctl(`--group ${story.groupOf(stranger)} ${write}`);
  if (isImport) customer.past.imports += 1;
  await crowd.finishMove(chosen, host, stranger);
}

const operations: Readonly<Record<string, (crowd: Crowd) => Promise<void>>> = {
  /** One of them has not stopped in time, so its restore must warn, and is repeated. */
  async "move tenants at once"(crowd) {
    const { story } = crowd;
    const { group, chosen, host, stranger } = crowd.draw(3 + story.random.below(2));
    const [late = assert.fail()] = chosen;
    const [backUp, risk] = [crowd.backingUp(group), crowd.riskingMishap()];
    const move = async ({ prefix }: Customer, more = ""): Promise<boolean> =>
      (await crowd.restore(group, `into=${story.groupOf(stranger)}&only=${prefix}${more}`)).source_changed === true;
    await backUp();
    await each([...chosen, host, stranger], (customer) => customer.getBusy().then(customer.order()));
    await backUp();
    await Promise.all([late.edit(), host.edit(), story.site.sleep(2500)]);
    const warned: string[] = [];
    await risk(() => each(chosen, async (customer) => (await move(customer)) && warned.push(customer.name)));
    await crowd.learn("these have changed in the source", [late.name], () => Promise.resolve(warned));
    await backUp();
    await crowd.learn("it has changed again", false, () => move(late, "&exact=true"));
    await crowd.finishMove(chosen, host, stranger);
  },

  async "move a busy tenant by a backup file"(crowd) {
    const file = `${crowd.story.folder}/tenant.ndjson.gz`;
    await moveBusyTenant(crowd, `backup ${file}`, `restore ${file}`, false);
  },

  async "move a busy tenant by an export"(crowd) {
    const file = `${crowd.story.folder}/export.${crowd.story.random.pick(["csv", "json", "ndjson"])}`;
    await moveBusyTenant(crowd, `export ${file} --with-private`, `import ${file}`, true);
  },

  async "move a group into a new one"(crowd) {
    const { story } = crowd;
    const { group, host } = crowd.draw(0);
    const movers = crowd.all.filter((customer) => story.sharing(host).includes(customer));
    const [backUp, risk] = [crowd.backingUp(group), crowd.riskingMishap()];
    await backUp();
    await each(movers, (customer) => customer.getBusy());
    await backUp();
    await risk(() => crowd.restore(group, "into=hall-3"));
    for (const customer of movers) story.rehome(customer, { group: "hall-3" });
    await story.operate(() => Promise.resolve((crowd.groups[crowd.groups.indexOf(group)] = "hall-3")));
    await each(movers, (customer) => customer.live.pause().then(() => customer.edit()));
    await crowd.audit(movers);
  },

  /** "A restore undoes later work". So the twin never does what the rollbacks undo, and both do it in their audits. */
  async "roll back tenants at once"(crowd) {
    const { story } = crowd;
    const { group, chosen, host } = crowd.draw(5);
    const [backUp, risk, isByTime] = [crowd.backingUp(group), crowd.riskingMishap(), story.random.below(2) === 0];
    await backUp();
    await each([...chosen, host], (customer) => customer.getBusy().then(customer.order()));
    // The manual asks for a time some seconds away from a change.
    await story.site.sleep(1500);
    const state = isByTime ? `time=${new Date(Date.now()).toISOString()}` : `revision=${await crowd.revisionOf(group)}`;
    await story.site.sleep(1500);
    await each(chosen, async (customer) => {
      const calls = [customer.deposit(), customer.order(), () => customer.blunder()];
      for (const call of calls) await story.operate(call);
    });
    await Promise.all([host.edit().then(host.deposit()), ...chosen.map((customer) => customer.use("once"))]);
    const rollBack = ({ prefix }: Customer, more = "") =>
      crowd.restore(group, `into=${group}&only=${prefix}&${state}&exact=true${more}`);
    await story.operate(() => rollBack(host, "&dry_run=true"));
    await risk(() => each(chosen, (customer) => rollBack(customer)));
    for (const customer of chosen) customer.past.restores += 1;
    await crowd.learnOfUnfinished(false);
    await crowd.audit([...chosen, host]);
  },

  /** A quota refuses the first attempt before it writes. Days later, the same command is to undo another mistake. */
  async "repeat a refused restore much later"(crowd) {
    const { story } = crowd;
    const { group, chosen, host } = crowd.draw(1);
    const [customer = assert.fail()] = chosen;
    const isWhole = story.random.below(2) === 0;
    const [backUp, query] = [crowd.backingUp(group), `into=${group}${isWhole ? "" : `&only=${customer.prefix}`}`];
    const key = `${customer.prefix}precious`;
    await customer.raft.put(key, "old");
    await backUp();
    await customer.raft.delete(key);
    await story.operate(async (site) => {
      const token = tokenIn(await site.raftctl("token create small --role admin --groups * --max-keys 1 --json"));
      assert.match((await crowd.ask(group, query, token)).text, /quota_exceeded/);
    });
    await crowd.passDays(2 + story.random.below(3));
    await customer.raft.put(key, "new");
    await each([customer, host], (one) => one.edit().then(one.order()));
    const wanted = await crowd.revisionOf(group);
    await backUp();
    await story.raftctl(`--group ${group} del ${key}`);
    await story.operate(() => crowd.repeat(group, query, wanted));
    for (const one of isWhole ? story.sharing(host) : chosen) one.past.restores += 1;
    await crowd.learnOfUnfinished(false);
    await crowd.audit([customer, host]);
  },

  /** Two tenants have lost keys. The restore of one fails halfway, that of the other succeeds, and a backup saves the result. */
  async "repeat an interrupted restore"(crowd) {
    const { story } = crowd;
    const { group, chosen, host } = crowd.draw(2);
    const [first = assert.fail(), second = assert.fail()] = chosen;
    const [backUp, written, days] = [crowd.backingUp(group), 1 + story.random.below(3), story.random.pick([0, 3])];
    const queryOf = ({ heirlooms }: Customer): string => `into=${group}&only=${heirlooms}`;
    await host.edit();
    await backUp();
    const wanted = await crowd.revisionOf(group);
    await story.raftctl(...chosen.map(({ heirlooms }) => `--group ${group} del --prefix ${heirlooms}`));
    await story.operate(async () => {
      using _ = failingAfter(written);
      assert.equal((await crowd.ask(group, queryOf(first))).status, 507);
    });
    await second.edit({ onlyAdds: true });
    const missingOnly = `into=${group}&only=${second.prefix}&revision=${wanted}&if_absent=true`;
    await story.operate(() => crowd.restore(group, missingOnly));
    if (days > 0) await crowd.passDays(days);
    await backUp();
    await crowd.learnOfUnfinished(true);
    await story.operate(() => crowd.repeat(group, queryOf(first), wanted));
    for (const customer of chosen) customer.past.restores += 1;
    await crowd.learnOfUnfinished(false);
    await crowd.audit([...chosen, host]);
  },
};

/** Lets the store become full when a restore has written so many keys. */
function failingAfter(keys: number): Disposable {
  const { add } = Importer.prototype;
  let left = keys;
  return vi.spyOn(Importer.prototype, "add").mockImplementation(async function (this: Importer, entries) {
    await add.call(this, entries.slice(0, left));
    left -= entries.length;
    if (left > 0) return;
    await this.flush();
    throw new ApiError("store_full", "The store is full.");
  });
}

/** The twin has one voter, for speed. */
export async function tellCrowdStory(seed: number, { isTwin }: { readonly isTwin: boolean }): Promise<Transcript> {
  const folder = mkdtempSync(`${tmpdir()}/crowd-`);
  using _ = { [Symbol.dispose]: () => rmSync(folder, { recursive: true }) };
  const settings = { seed, name: "site", code: presentCode, bucket: fakeBucket(), usage: new Usage(), isClosed: false };
  const site = new Site({ ...settings, ...(isTwin && { layout: { regions: ["weur"] } }) });
  const story = new Story(site, seed, folder, isTwin);
  const crowd = new Crowd(story, seed);
  await play(site, async () => {
    await crowd.setUp();
    for (const [name, tell] of story.random.shuffle(Object.entries(operations))) {
      await story.chapter(name, () => tell(crowd));
    }
    await story.chapter("the end", () => crowd.audit(crowd.all));
    if (seed % 4 === 1) await story.chapter("copy many keys", copyWarehouse);
  });
  return story.transcript;
}
