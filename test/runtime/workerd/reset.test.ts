/** Tests that an isolate remembers no data across the `reset()` of Cloudflare's vitest plugin. */

import { evictAllDurableObjects } from "cloudflare:test";
import { env, exports } from "cloudflare:workers";
import { expect, test } from "vitest";
import { createApp } from "../../../src/deployment/app.ts";
import type { Raft } from "../../../src/store/binding/entrypoint.ts";
import { connect, RaftAdmin } from "../../../src/client/index.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const binding = Reflect.get(exports, "Raft") as LoopbackForExport<typeof Raft>;
const raft = connect(binding, { group: "reset" });

test.each([{ maxStalenessMs: 60_000 }, {}])("after a reset, stale reads with %j see the new store", async (bound) => {
  const options = { consistency: "stale", ...bound } as const;
  for (const value of "0123456789") await raft.put("flag", value);
  expect(await raft.getText("flag", options)).toBe("9");
  await reset();
  expect(await connect(binding, { group: "reset" }).getText("flag", options)).toBeNull();
  await raft.put("flag", "new");
  expect(await Promise.all([raft.getText("flag", options), raft.getText("flag", options)])).toEqual(["new", "new"]);
  await reset();
  expect(await raft.getText("flag", options)).toBeNull();
});

test("a reset empties the nodes that have left memory", async () => {
  await raft.put("user", "ada");
  await evictAllDurableObjects();
  await reset();
  expect(await raft.getText("user")).toBeNull();
});

test("after a reset, a limit admits a call that it has just refused", async () => {
  const attempt = async () => (await raft.limit("login", { max: 1, windowMs: 60_000 })).allowed;
  expect([await attempt(), await attempt()]).toEqual([true, false]);
  await reset();
  expect(await attempt()).toBe(true);
});

test("after a reset, a token and a group that were in use are unknown", async () => {
  const [app, API_TOKEN] = [createApp(), "a-token-for-this-test-0123456789"];
  const settings = { ...env, API_TOKEN, RAFT_ACCESS: { createGroupsByUse: false } };
  const client = (token: string) =>
    connect({ token, group: "shop", fetch: async (url, init) => await app.fetch(new Request(url, init), settings) });
  const admin = new RaftAdmin(client(API_TOKEN));
  await admin.putGroup("shop");
  const { token } = await admin.createToken({ name: "till", role: "reader", groups: ["shop"] });
  expect(await client(token).get("a")).toBeNull();
  await reset();
  await expect(client(token).get("a")).rejects.toMatchObject({ code: "unauthorized" });
  await expect(client(API_TOKEN).get("a")).rejects.toMatchObject({ code: "group_not_found" });
});
