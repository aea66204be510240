/** Tests what `withStore` adds to a Worker. `npm run package` runs the result in `cf`. */

import { expect, test } from "vitest";
import { withStore } from "../../src/config/index.ts";

const shop = { name: "shop", compatibilityDate: "2026-10-01" };
const production = { mode: "production", isPreview: false };
const format = "0.4";

test("the Worker keeps its own settings, but gets enough subrequests", async () => {
  const own = {
    ...shop,
    compatibilityFlags: ["disable_request_signal"],
    env: { RAFT_HISTORY: { type: "json", value: { keepRevisions: 5 } } },
    exports: { Room: { type: "durable-object" } },
  };
  const worker = await withStore({ ...own, limits: { cpuMs: 50, subrequests: 100 } }, { format })(production);
  expect(worker).toMatchObject({ ...own, limits: { cpuMs: 50, subrequests: 10_000_000 } });
  expect(worker.env).toMatchObject({ RAFT_FORMAT: { type: "text", value: format } });
});

test("a Worker that is named after its mode binds its own nodes", async () => {
  const worker = withStore(({ mode }) => ({ ...shop, name: `shop-${mode}` }), { format });
  expect((await worker({ mode: "staging", isPreview: false })).env.RAFT_NODE.worker).toBe("shop-staging");
});

test("no binding of a preview names the production Worker", async () => {
  const { env } = await withStore(shop, { format })({ ...production, isPreview: true });
  expect(env.RAFT_NODE).toMatchObject({ class_name: "KeyValueNode" });
  expect(JSON.stringify(env)).not.toContain("shop");
});

test("a store on the Free plan sets no limits, and bounds its size", async () => {
  const worker = await withStore(shop, { format, free: true })(production);
  expect(worker).not.toHaveProperty("limits");
  expect(worker).toHaveProperty("env.RAFT_STORE.value.maxBytes");
});

test.each([
  [undefined, "format must be"],
  [{ format, jurisdicton: "eu" }, "jurisdicton is unknown"],
  [{ format, jurisdiction: "EU" }, "eu or us"],
  [{ format, regions: "europe" }, "regions must list"],
  [{ format, regions: ["weur", "eeur"] }, "1, 3, 5"],
  [{ format, jurisdiction: "eu", regions: ["enam"] }, "of weur, eeur."],
])("the options %j are refused", (options, message) => {
  expect(() => withStore(shop, options as never)).toThrow(message);
});

test.each(["RAFT", "RAFT_NODE"])("a migrated binding %s to the Worker itself is refused", async (name) => {
  const worker = withStore({ ...shop, env: { [name]: { type: "worker", worker: "shop" } } }, { format });
  await expect(worker(production)).rejects.toThrow(`binding ${name}`);
});
