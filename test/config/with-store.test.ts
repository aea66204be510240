/** Tests what `withStore` adds to a Worker. `npm run package` runs the result in `cf`. */

import { expect, test, vi } from "vitest";
import { settingFindings } from "../../src/cluster/health/setting-warnings.ts";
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

test.each([false, true])(
  "no binding names the Worker, so that a copy has its own nodes: preview %s",
  async (isPreview) => {
    const { env } = await withStore(shop, { format })({ ...production, isPreview });
    expect(env.RAFT_NODE).toEqual({ type: "text", value: "KeyValueNode" });
    expect(JSON.stringify(env)).not.toContain("shop");
    expect(settingFindings({ RAFT_NODE: "KeyValueNode" } as object)).toEqual([]);
  },
);

test("a Worker that hides its exports gets a binding, and a warning about copies", async () => {
  using warn = vi.spyOn(console, "warn").mockReturnValue();
  const compatibilityFlags = ["disable_ctx_exports"];
  const worker = withStore(({ mode }) => ({ ...shop, name: `shop-${mode}`, compatibilityFlags }), { format });
  expect((await worker({ mode: "staging", isPreview: false })).env.RAFT_NODE.worker).toBe("shop-staging");
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("uses the data of shop-staging"));
  expect(JSON.stringify((await worker({ ...production, isPreview: true })).env)).not.toContain("shop");
});

test("the entrypoint Raft bypasses Workers Cache, unless the Worker has its own setting", async () => {
  const raftOf = async (own: object): Promise<unknown> =>
    Reflect.get((await withStore({ ...shop, ...own }, { format })(production)).exports, "Raft");
  const cache = { enabled: true };
  expect(await raftOf({})).toBeUndefined();
  expect(await raftOf({ cache })).toEqual({ type: "worker", cache: { enabled: false } });
  expect(await raftOf({ cache, exports: { Raft: { type: "worker", cache } } })).toEqual({ type: "worker", cache });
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
