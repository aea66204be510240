/** Opens a state of format 0.8 that release 0.8.0 has stored. */

import { resolve } from "node:path";
import { expect, test } from "vitest";
import { atSite } from "../../simulation/world/moves/scene.ts";
import type { Site } from "../../simulation/world/story/site.ts";
import { hour } from "../../simulation/world/world.ts";
import { loadState } from "./state-file.ts";

const file = resolve(import.meta.dirname, "format-0.8.br");

interface Notes {
  readonly token: string;
  readonly lease: string;
  /** The last revision at which the group had all its jobs. */
  readonly full: Readonly<Record<Group, number>>;
}

/** Both were filled under format 0.5. The conversion of `default` is complete, and that of `halfway` is under way. */
const groups = ["default", "halfway"] as const;
type Group = (typeof groups)[number];

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
/** Those with a number that ends in 00 still exist. The others take three steps of a conversion. */
const jobs = numbers(1200).map((at) => `jobs/${String(at).padStart(4, "0")}`);
const isKept = (key: string): boolean => key.endsWith("00");

const clientOf = (site: Site, group: Group, token = "root") => site.connect({ group, token });

/** The number of deleted keys that each node of the group has in the old table, and in the new one. */
function layoutOf(site: Site, group: Group): { unmoved: number; moved: number }[] {
  const statement = `SELECT (SELECT count(*) FROM kv_keys WHERE version = 0) AS unmoved, (SELECT count(*) FROM kv_deleted) AS moved`;
  return ["n1", "n2", "n3"].flatMap((id) =>
    site.object(`${group}/${id}`).sql.exec<{ unmoved: number; moved: number }>(statement).toArray(),
  );
}

async function keysOf(site: Site, group: Group, options = {}): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of clientOf(site, group).list({ prefix: "jobs/", ...options })) keys.push(key);
  return keys;
}

function opened(check: (site: Site, notes: Notes) => Promise<void>): Promise<void> {
  return atSite(async (site) => await check(site, await loadState<Notes>(site, file)), 2);
}

test.each(groups)("the group %s has its keys and their past, and ends with no deleted key in the old table", (group) =>
  opened(async (site, { full }) => {
    const before = layoutOf(site, group).map(({ unmoved, moved }) => [unmoved > 0, moved > 0]);
    expect(before).toEqual(numbers(3).map(() => [group === "halfway", true]));
    const raft = clientOf(site, group);
    const expectKeys = async (): Promise<void> => {
      expect(await keysOf(site, group)).toEqual(jobs.filter(isKept));
      expect(await keysOf(site, group, { revision: full[group] })).toEqual(jobs);
    };
    await expectKeys();
    await site.sleep(200_000);
    expect(layoutOf(site, group).map(({ unmoved }) => unmoved)).toEqual([0, 0, 0]);
    await expectKeys();
    for (const key of ["jobs/0001", "jobs/1199"]) {
      await raft.put(key, "again");
      const history = await site.ask("weur", "GET", `groups/${group}/kv/${key}?history=true&values=true`);
      expect(history.json).toMatchObject({
        items: [{ value: "again", version: 1 }, { type: "delete" }, { value: key }],
      });
    }
  }),
);

test("a quota, an idempotency key, a lease and a TTL continue where they were", () =>
  opened(async (site, { token, lease }) => {
    const [raft, tenant] = [clientOf(site, "default"), clientOf(site, "default", token)];
    await tenant.put("tenant/last", "");
    await expect(tenant.put("tenant/one too many", "")).rejects.toMatchObject({ code: "quota_exceeded" });
    await raft.increment("count", 1, { idempotencyKey: "first" });
    expect(await raft.getText("count")).toBe("1");
    const texts = () => Promise.all(["leased", "expiring", "deleted"].map((key) => raft.getText(key)));
    expect(await texts()).toEqual(["held", "soon", null]);
    await site.sleep(2 * hour);
    expect(await texts()).toEqual(["held", null, null]);
    expect(await site.ask("weur", "DELETE", `leases/${lease}`)).toMatchObject({ status: 200 });
    expect(await texts()).toEqual([null, null, null]);
  }));
