/** The seeded application of the story, which does the same with and without an operator. */

import assert from "node:assert/strict";
import { partitionName } from "../../../../src/client/base/partition-name.ts";
import { partitionIndex } from "../../../../src/client/base/partitions.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { features } from "./features.ts";
import { Guest } from "./guest.ts";
import { bindings, type Outside } from "./rooms.ts";
import type { Site, Strategy } from "./site.ts";
import { failedIn, type Home, type Stage, Tenant } from "./tenant.ts";
import { Transcript } from "./transcript.ts";

const busyTenants = isLong ? 5 : 1;

export const tokenIn = (said: string): string => /"token":\s*"([^"]+)"/.exec(said)?.[1] ?? assert.fail(said);

export function groupOf({ name, home: { group, partitions } }: Pick<Tenant, "name" | "home">): string {
  return partitions === undefined
    ? group
    : partitionName({ base: group, count: partitions, index: partitionIndex(name, partitions) });
}

export class Story implements Stage {
  readonly transcript = new Transcript();
  readonly folder: string;
  /** Both twins must draw the same numbers, so never draw one within `operate`. */
  readonly random: Random;
  readonly strategy: Strategy;
  /** These two share a partition, and the first of their prefixes. */
  readonly neighbours: readonly Tenant[];
  /** Their receipts are below their own prefixes, so an operation on a prefix takes all that they have. */
  readonly movers: readonly Tenant[];
  /** It has a group of its own. */
  readonly solo: Tenant;
  readonly tenants: Tenant[] = [];
  readonly guests = bindings.map((binding) => new Guest(binding, this));
  site: Site;
  private readonly isTwin: boolean;
  private readonly planned: string[] = [];
  /** The group of each tenant in the operated deployment. The twin stops the same tenants, although none of its own has moved. */
  private readonly groups = new Map<Tenant, string>();

  constructor(site: Site, seed: number, folder: string, isTwin: boolean) {
    [this.site, this.random, this.folder, this.isTwin] = [site, new Random(seed, "story"), folder, isTwin];
    this.strategy = seed % 2 === 1 ? "deferred" : "immediate";
    const tenant = (name: string, ...prefixes: string[]) =>
      new Tenant(name, prefixes, { group: "orders", partitions: 2 }, this);
    this.neighbours = ["north", "south"].map((name) => tenant(name, "common/", `${name}/`));
    this.movers = [tenant("east", "east/", "common/"), tenant("delta", "delta/")];
    this.solo = new Tenant("solo", [], { group: "solo" }, this);
    assert.equal(new Set(this.neighbours.map(groupOf)).size, 1);
    this.enter(site);
  }

  /** Points the application at a deployment. */
  enter(site: Site): void {
    const send = (text: string): Promise<void> => Promise.resolve(this.transcript.add("the outside", text));
    const pay = (text: string) => site.callOffice(() => this.solo.raft.once(text, () => send(text)));
    site.variables["OUTSIDE"] = { send, pay } satisfies Outside;
    this.site = site;
    for (const guest of this.guests) guest.leave();
  }

  async setUp(): Promise<void> {
    await this.site.raftctl("group put orders --partitions 2");
    await this.site.raftctl("group put solo");
    for (const tenant of [...this.neighbours, ...this.movers, this.solo]) await this.admit(tenant);
  }

  async admit(tenant: Tenant): Promise<void> {
    const [family] = tenant.home.group.split("-");
    const rights = [`--groups ${family}*`, ...tenant.prefixes.map((prefix) => `--prefix ${prefix}`)];
    tenant.token = tokenIn(
      await this.site.raftctl(`token create ${tenant.name} --role writer ${rights.join(" ")} --json`),
    );
    this.tenants.push(tenant);
    this.groups.set(tenant, groupOf(tenant));
  }

  async chapter(name: string, tell: (story: Story) => Promise<unknown>): Promise<void> {
    this.transcript.chapter = name;
    await tell(this)
      .then(() => this.rest())
      .catch(failedIn(`"${name}"${this.isTwin ? " of the twin" : ""}`));
  }

  /** Asserts that all groups come to rest. */
  async rest(): Promise<void> {
    assert.deepEqual(await this.site.activeObjects(), [], "a group has stayed active");
  }

  /** Does nothing in the twin. */
  async operate(work: (site: Site) => Promise<unknown>): Promise<void> {
    if (!this.isTwin) await work(this.site);
  }

  /** Runs the operator's commands. */
  async raftctl(...lines: string[]): Promise<void> {
    for (const line of lines) await this.operate((site) => site.raftctl(line));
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

  async eachGuest(work: (guest: Guest) => Promise<void>): Promise<void> {
    await Promise.all(this.guests.map(work));
  }

  async audit(): Promise<void> {
    await Promise.all([...this.tenants, ...this.guests].map((one) => one.audit()));
  }

  /** The group that has the tenant's keys in the operated deployment. */
  groupOf(tenant: Tenant): string {
    return this.groups.get(tenant) ?? assert.fail(tenant.name);
  }

  /** The tenants whose keys are in the same group as this one's. */
  sharing(tenant: Tenant): Tenant[] {
    return this.tenants.filter((other) => this.groups.get(other) === this.groups.get(tenant));
  }

  /** Sends a tenant's calls to the group that the operator has moved it to. */
  rehome(tenant: Tenant, home: Home): void {
    this.groups.set(tenant, groupOf({ name: tenant.name, home }));
    tenant.past.restores += 1;
    tenant.past.moves += 1;
    if (!this.isTwin) tenant.home = home;
  }
}
