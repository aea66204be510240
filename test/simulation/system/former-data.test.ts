/** Tests that the callers of a successor can't read the data of a node that has missed the deletion. */

import { expect, test } from "vitest";
import { apiToken, CheckedSystem } from "./checked-deployment.ts";
import { Isolate } from "./isolate.ts";

const shop = "/v1/groups/shop";
const fieldsOf = ({ text }: { text: string }) => JSON.parse(text) as { id: string; token: string; kvs?: unknown };

/** n1 keeps the deleted group's key `a`. */
async function deletedShop() {
  const deployment = new CheckedSystem({ RAFT_ACCESS: {} });
  const { system, env } = deployment;
  const send = async (method: string, path: string, body: unknown, token: string) => {
    const headers = { authorization: `Bearer ${token}` };
    const sent = { method, headers, ...(body !== undefined && { body: JSON.stringify(body) }) };
    const response = await deployment.forward(`https://raft.test${path}`, sent);
    return { status: response.status, text: await response.text() };
  };
  const ask = (method: string, path: string, body?: unknown, token = apiToken) =>
    deployment.wait(send(method, path, body, token));
  await ask("PUT", `${shop}/kv/a`, "old");
  await system.pass(10_000);
  const n1 = Object.assign(system.deployment.object("shop/n1"), { isDown: true, alarmLagMs: 1e9 });
  n1.crash();
  expect(await ask("DELETE", `${shop}?confirm=shop`)).toMatchObject({ status: 202 });
  const recreate = async () => expect(await ask("PUT", `${shop}?recreate=true`)).toMatchObject({ status: 200 });
  /** n1 returns, and reaches no peer. */
  const bringBack = async (): Promise<void> => {
    for (const peer of ["shop/n2", "shop/n3"]) {
      system.network.cut(peer, "shop/n1", false);
      system.network.cut("shop/n1", peer, false);
    }
    // A call that is already under way would tell it of the successor.
    await system.pass(1000);
    Object.assign(n1, { isDown: false, alarmLagMs: 0 });
    deployment.isolate = new Isolate("edge", env, system.timeline);
  };
  return { ask, recreate, bringBack };
}

test.each(["before", "after", "changed"])("a token that gets the group %s its creation", async (when) => {
  const { ask, recreate, bringBack } = await deletedShop();
  if (when !== "before") await recreate();
  const rights = { name: "new", role: "reader", groups: [when === "changed" ? "other" : "shop"] };
  const { id, token } = fieldsOf(await ask("POST", "/v1/tokens", rights));
  if (when === "before") await recreate();
  if (when === "changed") await ask("PATCH", `/v1/tokens/${id}`, { groups: ["other", "shop"] });
  await bringBack();
  const read = (more: string, as: string) => ask("GET", `${shop}/kv/a?consistency=stale${more}`, undefined, as);
  expect((await read("", token)).status).toBe(404);
  expect((await read("&node=n1", token)).status).toBeGreaterThan(500);
  expect(await read("&node=n1", apiToken)).toMatchObject({ text: '"old"' });
});

test("a user of etcd's API", async () => {
  const { ask, recreate, bringBack } = await deletedShop();
  await recreate();
  const root = { name: "root", password: "secret" };
  await ask("POST", `${shop}/v3/auth/user/add`, root);
  await ask("POST", `${shop}/v3/auth/user/grant`, { user: "root", role: "root" });
  await ask("POST", `${shop}/v3/auth/enable`, {});
  const { token } = fieldsOf(await ask("POST", `${shop}/v3/auth/authenticate`, root));
  await bringBack();
  const { status, text } = await ask("POST", `${shop}/v3/kv/range`, { key: btoa("a"), serializable: true }, token);
  expect([status, fieldsOf({ text }).kvs]).toEqual([200, undefined]);
});
