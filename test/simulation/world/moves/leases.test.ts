/** Tests that a lease id of one group ends nothing in another. */

import { expect, test } from "vitest";
import { atSite, contentOf, newGroup } from "./scene.ts";

test("another group does not know a granted lease's id", () =>
  atSite(async (site) => {
    const groups = [await newGroup(site, "old"), await newGroup(site, "new")] as const;
    const [mine, theirs] = await Promise.all(groups.map((raft) => raft.grantLease(600_000)));
    const target = groups[1];
    await target.put("beta/session", "bob", { lease: theirs!.id });
    const unknown = { code: "lease_not_found" };
    await expect(target.put("acme/session", "ann", { lease: mine!.id })).rejects.toMatchObject(unknown);
    await expect(target.keepAlive(mine!.id)).rejects.toMatchObject(unknown);
    await expect(target.revokeLease(mine!.id)).rejects.toMatchObject(unknown);
    expect(await contentOf(target, "")).toEqual(new Map([["beta/session", "bob"]]));
  }));

test("groups that get the same first write at the same time give it different lease ids", () =>
  atSite(async (site) => {
    const groups = [await newGroup(site, "old"), await newGroup(site, "new")];
    await Promise.all(groups.map((raft) => raft.put("code", "1234", { ttlMs: 60_000 })));
    const [one, other] = await Promise.all(groups.map((raft) => raft.get("code")));
    expect(one?.lease).not.toBe(other?.lease);
  }));
