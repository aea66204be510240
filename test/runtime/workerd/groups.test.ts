/** Tests the API of groups over real nodes: their creation, nodes and settings, and a deletion that stops at any point. */

import { env } from "cloudflare:workers";
import { afterEach, describe, expect, test } from "vitest";
import { createApp, finishDeletions } from "../../../src/deployment/app.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { type ApiAnswer, ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { eventually, refusalOf, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

/** Sends a request for the group itself, through a new isolate. */
async function ask(group: TestGroup, method: string, query = "", body?: object): Promise<ApiAnswer> {
  const request = new Request(`http://localhost/v1/groups/${group.name}${query}`, {
    method,
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
  const response = await createApp().fetch(request, { ...(env as unknown as Env), RAFT_OPEN: "loopback" });
  const answer: { readonly error?: Record<string, unknown> } = await response.json();
  return { status: response.status, body: answer.error ?? answer };
}

const remove = (group: TestGroup): Promise<ApiAnswer> => ask(group, "DELETE", `?confirm=${group.name}`);

async function codeOf(group: TestGroup): Promise<unknown> {
  return (await new ApiClient(group).call("PUT", "kv/key", "value")).body["code"];
}

describe("a region", () => {
  const conflict = { status: 409, body: { code: "region_conflict", ambiguous: false } };

  test("that a listed node cannot have is refused before the group is created", async () => {
    const group = new TestGroup();
    const nodes = ["n1", "n2", "n3"].map((id) => ({ id, location_hint: "apac" }));
    expect(await ask(group, "PUT", "", { nodes })).toMatchObject(conflict);
    expect((await ask(group, "GET")).status).toBe(404);
  });

  test("stays with an id while it is a member, after its removal, and after the deletion of its group", async () => {
    const group = new TestGroup();
    const add = (id: string, hint?: string): Promise<ApiAnswer> =>
      new ApiClient(group).call("POST", "cluster/members?timeout=20s", { id, role: "learner", location_hint: hint });
    const drop = (id: string): Promise<ApiAnswer> =>
      new ApiClient(group).call("DELETE", `cluster/members/${id}?force=true&timeout=20s`);
    expect((await add("n4", "apac")).status).toBe(200);
    const nodes = [{ id: "n1" }, { id: "n2" }, { id: "n3" }, { id: "n4", role: "learner", location_hint: "oc" }];
    expect(await ask(group, "PUT", "", { nodes })).toMatchObject(conflict);
    expect((await drop("n4")).status).toBe(200);
    expect(await add("n4", "oc")).toMatchObject(conflict);
    expect((await add("n4")).body["members"]).toContainEqual(
      expect.objectContaining({ id: "n4", location_hint: "apac" }),
    );
    expect((await drop("n3")).status).toBe(200);
    expect(await add("n3", "oc")).toMatchObject(conflict);
    expect((await remove(group)).status).toBe(200);
    expect((await ask(group, "PUT", "?recreate=true&timeout=20s", {})).status).toBe(200);
    expect(await add("n4", "oc")).toMatchObject(conflict);
    expect((await add("n4", "apac")).status).toBe(200);
  });
});

describe("a group", () => {
  test("has nodes and settings of its own, which also new members and leaders know", async () => {
    const group = new TestGroup();
    const settings = { keep_revisions: 500, max_bytes: 50_000_000 };
    expect(await ask(group, "PUT", "", settings)).toMatchObject({ status: 200, body: settings });
    expect(await new ApiClient(group).put("key", "value")).toBe(201);
    const nodes = ["n4", "n5", "n6"].map((id) => ({ id }));
    const moved = await ask(group, "PUT", "?timeout=20s", { nodes });
    expect(moved.body).toMatchObject({ ...settings, nodes });
    for (const { id } of nodes) {
      expect(await eventually(`the settings of ${id}`, async () => (await group.status(id)).settings ?? null)).toEqual({
        keepRevisions: 500,
        maxBytes: 50_000_000,
      });
      // The node looks at its storage once in a while.
      await eventually(`the limit of ${id}`, async () => {
        return (await group.status(id)).store?.limit === 50_000_000 ? true : null;
      });
    }
    // A new isolate finds the group through its former nodes.
    expect((await new ApiClient(group).fetch("GET", "kv/key")).status).toBe(200);
    const changed = { keep_revisions: null, keep_seconds: 60, max_bytes: 50_000_000 };
    expect(await ask(group, "PUT", "", { keep_seconds: 60 })).toMatchObject({ status: 200, body: changed });
    await group.abort("n4");
    expect(await ask(group, "GET")).toMatchObject({ status: 200, body: { ...changed, nodes } });
  });
});

test("the history of a group is as long as its own setting says, whoever leads", async () => {
  const group = new TestGroup();
  expect(await ask(group, "PUT", "", { keep_revisions: 20 })).toMatchObject({ status: 200 });
  const client = new ApiClient(group);
  for (let round = 0; round < 2; round += 1) {
    for (let number = 0; number < 30; number += 1) await client.put("key", `${number}`);
    await eventually("a compaction", async () => {
      const { body } = await client.call("GET", `kv?revision=${30 * round + 5}`);
      return body["code"] === "compacted" ? true : null;
    });
    await client.call("POST", "cluster/transfer");
  }
});

describe("a deletion", () => {
  test("needs a confirmation", async () => {
    const group = new TestGroup();
    await new ApiClient(group).put("key", "value");
    expect(await ask(group, "DELETE")).toMatchObject({ status: 400, body: { code: "not_confirmed" } });
    expect(await codeOf(group)).toBeUndefined();
  });

  test("reaches former members, and lets only a new group take the name", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    const before = await client.call("PUT", "kv/key", "value");
    await client.call("POST", "cluster/members", { id: "n4" });
    await eventually("n4", async () => ((await client.members()).includes("n4 voter") ? true : null));
    await client.call("DELETE", "cluster/members/n4");
    expect(await remove(group)).toEqual({ status: 200, body: { group: group.name, state: "deleted", remaining: [] } });
    expect((await group.call("n4", "/status", null)).status).toBe(421);
    expect(await codeOf(group)).toBe("group_deleted");
    expect(await ask(group, "PUT")).toMatchObject({ status: 410 });
    expect(await ask(group, "PUT", "?recreate=true&timeout=20s")).toMatchObject({ status: 200 });
    // The isolate that knows the former group finds the new one.
    const after = await client.call("PUT", "kv/key", "value");
    expect(Number(after.body["revision"])).toBeGreaterThan(1000 + Number(before.body["revision"]));
    expect(await ask(group, "PUT", "?recreate=true")).toMatchObject({ status: 200 });
    expect((await client.fetch("GET", "kv/key")).status).toBe(200);
  });

  test("is completed by the next call, whatever node did not respond", async () => {
    for (const missing of [["n3"], ["n1", "n2"], ["n1", "n2", "n3"]]) {
      const group = new TestGroup();
      await new ApiClient(group).put("key", "value");
      for (const id of missing) faults.down.add(group.object(id));
      const begun = await remove(group);
      expect(begun).toMatchObject({ status: 202, body: { state: "deleting", remaining: missing } });
      faults.down.clear();
      expect(await remove(group)).toMatchObject({ status: 200, body: { remaining: [] } });
      expect(await codeOf(group)).toBe("group_deleted");
    }
  });

  test("is completed by a cron trigger", async () => {
    const group = new TestGroup();
    await new ApiClient(group).put("key", "value");
    faults.down.add(group.object("n3"));
    expect((await remove(group)).status).toBe(202);
    faults.down.clear();
    await finishDeletions(env as unknown as Env);
    expect(refusalOf(await group.call("n3", internalPath.status, null))).toMatchObject({ code: "deleted" });
    // Nothing is left to do.
    expect(await remove(group)).toMatchObject({ status: 200 });
  });
});
