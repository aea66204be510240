/** Opens a state of format 0.8 that release 0.8.0 has stored. */

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { atSite } from "../../world/moves/scene.ts";
import type { Site } from "../../world/story/site.ts";
import { hour } from "../../world/world.ts";
import { loadState, saveState } from "./state-file.ts";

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
const quotaKeys = 600;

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
  return atSite(async (site) => await check(site, await loadState<Notes>(site, file)), 2, "0.8");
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

test("health names the stored format, also when the setting is lower", () =>
  atSite(
    async (site) => {
      await loadState(site, file);
      const health = await site.ask("weur", "GET", "deployment/health?fresh=true");
      expect(health.json).toMatchObject({ format: { written: "0.8", stored: "0.8", allowed: "0.5" } });
    },
    2,
    "0.5",
  ));

async function inTransactions(
  site: Site,
  group: Group,
  keys: string[],
  kind: "put" | "delete",
  token?: string,
): Promise<number> {
  let revision = 0;
  for (let first = 0; first < keys.length; first += 100) {
    const success = keys
      .slice(first, first + 100)
      .map((key) => (kind === "put" ? { put: { key, value: key } } : { delete: { key } }));
    ({ revision } = await clientOf(site, group, token).txn({ success }));
  }
  return revision;
}

/** How the state was made. */
async function record(site: Site): Promise<void> {
  await site.raftctl("group put halfway");
  const full = { default: 0, halfway: 0 };
  for (const group of groups) {
    full[group] = await inTransactions(site, group, jobs, "put");
    await inTransactions(
      site,
      group,
      jobs.filter((key) => !isKept(key)),
      "delete",
    );
  }
  // Idle nodes write their recent keys to the tables.
  for (let round = 0; round < 2; round += 1) {
    for (const group of groups) await clientOf(site, group).get("wake");
    await site.sleep(200_000);
  }
  site.variables["RAFT_FORMAT"] = "0.8";
  await site.setMaintenance("false", "immediate");
  const raft = clientOf(site, "default");
  await raft.put("deleted", "gone");
  await raft.delete("deleted");
  const created = await site.raftctl(
    `token create tenant --role writer --prefix tenant/ --max-keys ${quotaKeys + 1} --json`,
  );
  const [, token = ""] = /"token":\s*"([^"]+)"/.exec(created) ?? [];
  await inTransactions(
    site,
    "default",
    numbers(quotaKeys).map((at) => `tenant/${at}`),
    "put",
    token,
  );
  await raft.increment("count", 1, { idempotencyKey: "first" });
  const { id: lease } = (await site.ask("weur", "POST", "leases?ttl=24h")).json as { id: string };
  await site.ask("weur", "PUT", `kv/leased?lease=${lease}`, { body: "held" });
  await site.ask("weur", "PUT", "kv/expiring?ttl=1h", { body: "soon" });
  // The leader learns the rules of its followers only after it has woken up, so the second write begins the conversion.
  await clientOf(site, "halfway").put("wake", "");
  await site.sleep(10_000);
  const written = clientOf(site, "halfway").put("raised", "");
  for (let waitedMs = 0; layoutOf(site, "halfway").some(({ moved }) => moved === 0); waitedMs += 1) {
    expect(waitedMs).toBeLessThan(5000);
    await site.sleep(1);
  }
  expect(site.object("n1").sql.exec("SELECT 1 FROM kv_usages").toArray()).toHaveLength(1);
  saveState(site, file, { token, lease, full } satisfies Notes);
  await written;
}

// To record the state of a later format, copy this file, and run it once with this variable.
beforeEach(async () => {
  if (process.env["DURABLE_RAFT_RECORD"] !== undefined && !existsSync(file)) await atSite(record, 1, "0.5");
}, 120_000);
