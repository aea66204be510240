/** Follows the manual's page on tenants, with its prefixes and its commands. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import type { RaftClient } from "../../../../src/client/index.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import type { Site } from "../story/site.ts";
import { hour } from "../world.ts";
import { atSite, contentOf, newGroup, withToken } from "./scene.ts";

const page = readFileSync(`${projectPath}/docs/build/tenants.md`, "utf8");
const [data = "", app = ""] = Array.from(page.matchAll(/^\| `(acme\/.*?)`/gm), ([, prefix]) => prefix);
const [createToken = ""] = commandsOf("Give a tenant a prefix");
const rule = { max: 1, windowMs: hour };

function commandsOf(heading: string): string[] {
  const section = page.split("\n## ").find((text) => text.startsWith(heading)) ?? "";
  return Array.from(section.matchAll(/^npx raftctl (.*)/gm), ([, line = ""]) => line.replaceAll("'", ""));
}

async function run(site: Site, line: string): Promise<void> {
  const [substitution, inner = ""] = /\$\(npx raftctl (.*) \| jq \.revision\)/.exec(line) ?? [];
  if (substitution === undefined) return void (await site.raftctl(line));
  const [, revision = ""] = /"revision":\s*(\d+)/.exec(await site.raftctl(inner)) ?? [];
  await site.raftctl(line.replace(substitution, revision));
}

/** Returns the results of a `once` and a transaction with names below a prefix, and whether its limit admits a call. */
async function work(raft: RaftClient, prefix: string, result: string): Promise<unknown[]> {
  return [
    await raft.once(`${prefix}invoice`, () => result),
    await raft.transaction(
      async (tx) => {
        await tx.put(`${data}quote`, "sent");
        return result;
      },
      { idempotencyKey: `${prefix}quote` },
    ),
    (await raft.limit(`${prefix}api`, rule)).allowed,
  ];
}

test("a tenant can't read, suppress or reset what the application keeps for it, and one prefix moves both", () =>
  atSite(async (site) => {
    const [office, tenant] = [await newGroup(site, "default"), await withToken(site, createToken)];
    const ownQuote = (): Promise<string> =>
      tenant.transaction(
        async (tx) => {
          await tx.put(`${data}quote`, "own");
          return "own";
        },
        { idempotencyKey: `${app}quote` },
      );
    await expect(ownQuote()).rejects.toThrow("none of the token's prefixes");
    expect(await work(office, app, "secret")).toEqual(["secret", "secret", true]);
    await expect(ownQuote()).rejects.toThrow("none of the token's prefixes");
    expect(await work(tenant, data, "own")).toEqual(["own", "own", true]);
    const secrets = [...(await contentOf(office, "_raft/"))].filter(([, value]) => value.includes("secret"));
    expect(secrets).toHaveLength(2);
    const counted = await office.limit(`${app}other`, rule);
    const attempts = [
      ...secrets.flatMap(([key]) => [() => tenant.get(key), () => tenant.delete(key)]),
      () => tenant.list({ prefix: "_raft/acme%2F" }),
      () => tenant.once(`${app}next-invoice`, () => "own"),
      () => tenant.resetLimit(`${app}api`),
      () => tenant.refundLimit(`${app}api`, counted, rule),
      () => tenant.withLock(`${app}billing`, () => "held"),
    ];
    for (const attempt of attempts) await expect(attempt()).rejects.toHaveProperty("code", "forbidden");

    const target = await newGroup(site, "new");
    await site.raftctl("backup");
    await site.raftctl("--group default restore --into new --tenant acme --only acme/");
    expect(await work(target, app, "again")).toEqual(["secret", "secret", false]);
    expect(await work(target, data, "again")).toEqual(["own", "own", false]);
  }));

test("the next owner of a freed name finds nothing of the former one", () =>
  atSite(async (site) => {
    const [office, former] = [await newGroup(site, "default"), await withToken(site, createToken)];
    const key = `${data}settings`;
    const first = await former.put(key, "secret", { idempotencyKey: "setup" });
    await work(former, data, "secret");
    await work(office, app, "secret");
    const { id: lease } = await former.grantLease(hour);
    await former.lock(`${data}job`, { lease, value: "secret" });
    await former.campaign(`${data}chief`, { lease, value: "secret" });
    const [revoke = "", ...compact] = commandsOf("Free a tenant's name");
    for (const line of [revoke, ...commandsOf("Move or delete a prefix"), ...compact]) await run(site, line);

    const next = await withToken(site, createToken);
    const { entries, revision: present } = await office.list();
    expect(entries.map((entry) => entry.key)).toEqual(["last-freed"]);
    expect(await site.raftctl(`log ${key}`).catch(String)).not.toContain("secret");
    for (let { revision } = first; revision < present; revision += 1) {
      await expect(next.get(key, { revision })).rejects.toHaveProperty("code", "compacted");
      await expect(next.watch({ prefix: data, from: revision, previous: true })).rejects.toHaveProperty(
        "code",
        "compacted",
      );
    }
    expect(await next.put(key, "new", { idempotencyKey: "setup" })).toHaveProperty("created", true);
    expect(await work(next, data, "new")).toEqual(["new", "new", true]);
    await expect(former.get(key)).rejects.toHaveProperty("code", "unauthorized");
  }));
