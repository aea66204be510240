/** Tests what the props of a binding allow. */

import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { serveClient } from "../../../src/store/binding/client-requests.ts";
import { withPublicErrors } from "../../../src/store/binding/failure.ts";
import { getMany, list } from "../../../src/store/binding/reading.ts";
import { type BindingProps, openStore } from "../../../src/store/binding/session.ts";
import { put } from "../../../src/store/binding/writing.ts";
import { bindingUrl } from "../../../src/client/transport/http.ts";
import { connect, RaftAdmin, type RaftBinding } from "../../../src/client/index.ts";
import type { StoreClient } from "../../../src/store/service/store.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";

beforeEach(() => void vi.spyOn(console, "log").mockReturnValue());

const nodes = new FakeNamespace();

/** The message of the error, or "done". */
async function call(props: unknown, work: (store: StoreClient) => Promise<unknown>): Promise<string> {
  const context = { props, waitUntil: () => undefined } as unknown as ExecutionContext<BindingProps>;
  try {
    await withPublicErrors(() => work(openStore(nodes.env(), context)));
    return "done";
  } catch (error) {
    return (error as Error).message;
  }
}

const write = (store: StoreClient): Promise<unknown> => put(store, "a/1", "1", {});
const read = (store: StoreClient): Promise<unknown> => getMany(store, ["a/1"], {});

test.each<[BindingProps | undefined, string, string]>([
  [undefined, "done", "done"],
  [{}, "done", "done"],
  [{ author: "shop" }, "done", "done"],
  [{ prefixes: ["b/", "a/"] }, "done", "done"],
  [
    { prefixes: ["b/"] },
    "forbidden: You may not write all of these keys.",
    "forbidden: You may not read all of these keys.",
  ],
  [{ role: "reader" }, "forbidden: You may not write.", "done"],
])("%j", async (props, written, got) => {
  expect([await call(props, write), await call(props, read)]).toEqual([written, got]);
});

test("a list of all keys needs all keys", async () => {
  expect(await call({ prefixes: ["a/"] }, (store) => list(store, {}))).toMatch(/^forbidden/);
  expect(await call({ prefixes: ["a/"] }, (store) => list(store, { prefix: "a/" }))).toBe("done");
});

test.each([{ role: "root" }, { prefixes: [] }, { prefixes: [""] }, { author: "" }])(
  "%j is refused, and never means everything",
  async (props) => {
    expect(await call(props, read)).toMatch(/^invalid_parameter: The props of the binding are invalid/);
  },
);

test.each([
  [{ role: "writer", prefix: "shop/" }, "prefix is unknown"],
  [{ roles: "reader" }, "roles is unknown"],
  [{ note: "for the shop" }, "note is unknown"],
  [{ readOnly: true }, 'readOnly is unknown. Use role = "reader"'],
  [{ role: undefined }, "role is undefined"],
  [{ prefixes: undefined }, "prefixes is undefined"],
  [{ group: undefined }, "group is undefined"],
  [{ prefixes: "shop/" }, "prefixes must be"],
  [{ prefixes: [null] }, "prefixes must be"],
  [{ role: null }, "role must be"],
  [{ author: 7 }, "author must"],
  [{ group: ["a"] }, "group must be"],
  ['{"role":"reader"}', "must be a table"],
  [{ group: "_system" }, "invalid_group"],
])("%j is refused by name", async (props, mistake) => {
  expect(await call(props, read)).toContain(mistake);
});

test.each([
  [500, {}, 500],
  [30_000, {}, 30_000],
  [500, { timeoutMs: 8000 }, 8000],
])("with the prop timeoutMs %d, a client with %j waits up to %d ms", async (timeoutMs, options, expectedMs) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const silent = {
    fetch: (_: unknown, { signal }: RequestInit) =>
      new Promise((_resolve, reject) => signal?.addEventListener("abort", () => reject(new Error("aborted")))),
  };
  const env = new FakeNamespace().env();
  vi.spyOn(env.RAFT_NODE, "getByName").mockReturnValue(silent as never);
  const props = { timeoutMs, group: `silent-${expectedMs}` };
  const context = { props, waitUntil: () => undefined } as unknown as ExecutionContext<BindingProps>;
  const fetch = (url: string, init: RequestInit): Promise<Response> =>
    serveClient(new Request(url, init), env, context);
  const startMs = Date.now();
  const waited = connect({ fetch, connect: () => {} }, options)
    .list()
    .then(
      () => 0,
      () => Date.now() - startMs,
    );
  await vi.advanceTimersByTimeAsync(40_000);
  expect(await waited).toBeGreaterThan(expectedMs / 2);
  expect(await waited).toBeLessThanOrEqual(expectedMs);
});

test("the audit log does not take a binding for API_TOKEN", async () => {
  const context = { waitUntil: () => undefined } as unknown as ExecutionContext<undefined>;
  await serveClient(new Request(`${bindingUrl}/v1/groups/a`, { method: "PUT", body: "{}" }), nodes.env(), context);
  expect(console.log).toHaveBeenCalledWith(expect.stringMatching(/"administered".*"by":"binding"/));
});

test("a limited binding can use the partitions of its group, and no others", async () => {
  const bound = (props: BindingProps): RaftBinding => {
    const context = { props, waitUntil: () => undefined } as unknown as ExecutionContext<BindingProps>;
    const fetch = (url: string, init: RequestInit) => serveClient(new Request(url, init), nodes.env(), context);
    return { fetch, connect: () => {} };
  };
  const open = (props: BindingProps, group?: string, partitions = 1) =>
    connect(bound(props), { ...(group !== undefined && { group }), partitions }).partition("acme");
  for (const group of ["shop", "default"]) {
    await new RaftAdmin(connect(bound({}))).putGroup(`${group}._p1.0`);
    await open({}, group).put(group, "1");
  }
  expect(await open({ group: "shop" }).getText("shop")).toBe("1");
  expect(await open({ role: "reader" }).getText("default")).toBe("1");
  await expect(open({ role: "reader" }).put("a", "1")).rejects.toThrow("forbidden");
  await expect(open({ group: "shop" }, "default").get("a")).rejects.toThrow("forbidden");
  await expect(open({ group: "shop" }, undefined, 2).get("a")).rejects.toThrow("of shop is 1, not 2");
  await expect(open({}, "").get("a")).rejects.toThrow("invalid_group");
});
