/** Tests what `withStore` adds to a Worker. `npm run package` runs the result in `cf`. */

import { expect, test, vi } from "vitest";
import { settingFindings } from "../../../src/deployment/health/setting-warnings.ts";
import { withStore } from "../../../src/tools/config/index.ts";

const shop = { name: "shop", compatibilityDate: "2026-10-01" };
const production = { mode: "production", isPreview: false };

test("the Worker keeps its own settings, but gets enough subrequests", async () => {
  const own = {
    ...shop,
    compatibilityFlags: ["disable_request_signal"],
    env: { RAFT_HISTORY: { type: "json", value: { keepRevisions: 5 } } },
    exports: { Room: { type: "durable-object" } },
  };
  const worker = await withStore({ ...own, limits: { cpuMs: 50, subrequests: 100 } })(production);
  expect(worker).toMatchObject({ ...own, limits: { cpuMs: 50, subrequests: 10_000_000 } });
});

test.each([false, true])(
  "no binding names the Worker, so that a copy has its own nodes: preview %s",
  async (isPreview) => {
    const { env } = await withStore(shop)({ ...production, isPreview });
    expect(env.RAFT_NODE).toEqual({ type: "text", value: "KeyValueNode" });
    expect(JSON.stringify(env)).not.toContain("shop");
    expect(settingFindings({ RAFT_NODE: "KeyValueNode" } as object)).toEqual([]);
  },
);

test("a Worker that hides its exports gets a binding, and a warning about copies", async () => {
  using warn = vi.spyOn(console, "warn").mockReturnValue();
  const compatibilityFlags = ["disable_ctx_exports"];
  const worker = withStore(({ mode }) => ({ ...shop, name: `shop-${mode}`, compatibilityFlags }));
  expect((await worker({ mode: "staging", isPreview: false })).env.RAFT_NODE.worker).toBe("shop-staging");
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("uses the data of shop-staging"));
  expect(JSON.stringify((await worker({ ...production, isPreview: true })).env)).not.toContain("shop");
});

test("the entrypoint Raft bypasses Workers Cache, unless the Worker has its own setting", async () => {
  const raftOf = async (own: object): Promise<unknown> =>
    Reflect.get((await withStore({ ...shop, ...own })(production)).exports, "Raft");
  const cache = { enabled: true };
  expect(await raftOf({})).toBeUndefined();
  expect(await raftOf({ cache })).toEqual({ type: "worker", cache: { enabled: false } });
  expect(await raftOf({ cache, exports: { Raft: { type: "worker", cache } } })).toEqual({ type: "worker", cache });
});

test("the option format is refused, and the variable RAFT_FORMAT is reported", () => {
  expect(() => withStore(shop, { format: "0.8" } as object)).toThrow("format is unknown");
  expect(JSON.stringify(settingFindings({ RAFT_FORMAT: "0.8" } as object))).toContain("RAFT_FORMAT is unknown");
});

test("a store on the Free plan sets no limits, and bounds its size", async () => {
  const worker = await withStore(shop, { free: true })(production);
  expect(worker).not.toHaveProperty("limits");
  expect(worker).toHaveProperty("env.RAFT_STORE.value.maxBytes");
});

test.each([
  [{ jurisdicton: "eu" }, "jurisdicton is unknown"],
  [{ jurisdiction: "EU" }, "eu or us"],
  [{ regions: "europe" }, "regions must list"],
  [{ regions: ["weur", "eeur"] }, "1, 3, 5"],
  [{ jurisdiction: "eu", regions: ["enam"] }, "of weur, eeur."],
])("the options %j are refused", (options, message) => {
  expect(() => withStore(shop, options as never)).toThrow(message);
});

test.each(["RAFT", "RAFT_NODE"])("a migrated binding %s to the Worker itself is refused", async (name) => {
  const worker = withStore({ ...shop, env: { [name]: { type: "worker", worker: "shop" } } });
  await expect(worker(production)).rejects.toThrow(`binding ${name}`);
});
