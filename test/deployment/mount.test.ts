/** Tests which requests a mounted store serves, and the addresses in its responses. */

import { Hono } from "hono";
import { expect, test } from "vitest";
import { mountStore } from "../../src/deployment/mount.ts";

const store = mountStore("/admin/store/");
const get = (path: string, token = "secret"): Promise<Response> | undefined => {
  const request = new Request(`https://shop.example${path}`, { headers: { authorization: `Bearer ${token}` } });
  return store.handle(request, { API_TOKEN: "secret" }, { waitUntil: () => {} });
};

test.each(["/", "/admin", "/admin/stores", "/v1/kv/admin/store", "/?/admin/store"])(
  "%s is the application's",
  async (path) => {
    expect(get(path)).toBeUndefined();
    const app = new Hono().use(store.middleware).get("*", (c) => c.text("own"));
    expect(await (await app.request(path)).text()).toBe("own");
  },
);

test("it requires the token", async () => {
  expect((await get("/admin/store/v1/kv/a", "wrong"))?.status).toBe(401);
});

test("the descriptions of the API include the path", async () => {
  expect(await (await get("/admin/store"))?.json()).toMatchObject({ keys: "/admin/store/v1/kv" });
  expect(await (await get("/admin/store/openapi.json"))?.json()).toHaveProperty("servers.0.url", "/admin/store/v1");
});

test.each(["store", "/store/*", "/:tenant", "/a/../b", "https://shop.example/store"])("%s is refused", (path) => {
  expect(() => mountStore(path)).toThrow("needs a plain path");
});
