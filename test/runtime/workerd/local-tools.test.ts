/** Tests that a replicated class starts inside the class that `wrangler dev` puts around it. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import type { Cart } from "./cart.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { CART } = env as unknown as { readonly CART: DurableObjectNamespace<Cart> };

afterEach(() => reset());

test("the statements by which Miniflare names an object pass outside of any call, and no other write does", async () => {
  await runInDurableObject(CART.getByName("wrapped/n1"), (_, { storage: { sql } }) => {
    sql.exec("CREATE TABLE IF NOT EXISTS __miniflare_do_name (id INTEGER PRIMARY KEY, name TEXT)");
    sql.exec("INSERT OR REPLACE INTO __miniflare_do_name (id, name) VALUES (1, ?)", "wrapped/n1");
    expect(() => sql.exec("CREATE TABLE IF NOT EXISTS other (__miniflare_do_name)")).toThrow("through replicas()");
  });
  const cart = replicas(CART).get("wrapped");
  expect(await cart.add("book", 2)).toMatchObject({ total: 2 });
});
