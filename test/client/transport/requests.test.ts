/** Requests of the client that get lost, late or strange answers. */

import { describe, expect, test, vi } from "vitest";
import { connect, type ConnectOptions, type Fetch, type RaftClient, RaftError } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";
import { elapse, useVirtualTime } from "../../group/virtual-time.ts";
import { largeValueAdvice } from "../../../src/store/model/large-values.ts";

type Middle = (proceed: () => Promise<Response>, address: URL, init: RequestInit) => Promise<Response>;

/** A client of a Worker over fake nodes. `middles` handle the first requests, and the others pass. */
function clientOf(middles: readonly Middle[], options: ConnectOptions = {}): RaftClient & { readonly sent: string[] } {
  const worker = new TestWorker();
  const sent: string[] = [];
  const left = [...middles];
  const fetch: Fetch = async (input, init) => {
    const address = new URL(input);
    sent.push(address.pathname);
    const proceed = (): Promise<Response> => worker.send(init.method ?? "GET", input, init);
    return await (left.shift() ?? ((pass) => pass()))(proceed, address, init);
  };
  return Object.assign(connect({ fetch, ...options }), { sent });
}

const lost: Middle = async (proceed) => {
  await proceed();
  throw new TypeError("fetch failed");
};
const unsent: Middle = () => Promise.reject(new TypeError("fetch failed"));
const refused: Middle = () => {
  return Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }));
};
const silent: Middle = (_, __, { signal }) => {
  return new Promise((_resolve, reject) => {
    signal?.addEventListener("abort", () => reject(new DOMException("aborted", "AbortError")));
  });
};
const proxy =
  (status: number): Middle =>
  () =>
    Promise.resolve(new Response("<h1>nginx</h1>", { status }));

async function errorOf(call: Promise<unknown>): Promise<RaftError> {
  const error: unknown = await call.then(
    () => "no error",
    (error_: unknown) => error_,
  );
  expect(error).toBeInstanceOf(RaftError);
  return error as RaftError;
}

test("a write whose answers are lost takes effect once", async () => {
  const raft = clientOf([lost, lost, proxy(502)]);
  expect(await raft.increment("n")).toMatchObject({ value: 1n, created: true });
  expect(await raft.increment("n", 4)).toMatchObject({ value: 5n });
  expect(raft.sent.length).toBe(5);
});

test("an unlock whose answer is lost says that it released the lock", async () => {
  const raft = clientOf([(proceed) => proceed(), lost]);
  const lock = await raft.lock("l", { ttlMs: 60_000 });
  if (!lock.held) throw new Error("the lock is taken");
  expect(await raft.unlock("l", { token: lock.token })).toBe(true);
  expect(await raft.unlock("l", { token: lock.token })).toBe(false);
});

test("only the retry of a write that may have taken effect says how old it is", async () => {
  const elapsed: (string | null)[] = [];
  const noting =
    (middle: Middle): Middle =>
    (proceed, address, init) => {
      elapsed.push(new Headers(init.headers).get("x-raft-retry-ms"));
      return middle(proceed, address, init);
    };
  await clientOf([noting(refused), noting(lost), noting((proceed) => proceed())]).put("a", "1");
  expect(elapsed).toEqual([null, null, expect.stringMatching(/^[1-9]\d*$/)]);
});

test("a value that is neither text nor bytes is refused with the method for it", async () => {
  const value = { name: "Ada" } as unknown as string;
  await expect(connect().put("a", value)).rejects.toThrow("putJson");
});

test("a refusal names the field as the caller does", async () => {
  const { message } = await errorOf(clientOf([]).put("a", "x".repeat(2 ** 21)));
  expect(message).toBe(`too_large: \`value\` must be at most 1048576 bytes long. ${largeValueAdvice}`);
});

test("an address needs no scheme", async () => {
  let called = "";
  const note: Middle = async (proceed, { origin }) => {
    called = origin;
    return await proceed();
  };
  const raft = clientOf([note], { url: "localhost:8787/" });
  expect(await raft.get("a")).toBeNull();
  expect(called).toBe("http://localhost:8787");
});

test("an increment stays within its limits", async () => {
  const raft = clientOf([]);
  const limits = { ttlMs: 60_000, min: 0, max: 1n };
  expect(await raft.increment("n", 1, limits)).toMatchObject({ value: 1n });
  expect((await raft.get("n"))?.lease).not.toBeNull();
  expect(await errorOf(raft.increment("n", 1, limits))).toMatchObject({
    code: "number_above_max",
    facts: { by: "1", max: "1" },
  });
  expect(await errorOf(raft.txn({ success: [{ increment: { key: "n", by: -2, ...limits } }] }))).toMatchObject({
    code: "number_below_min",
  });
});

test("a taken value comes once, to the caller whose first answer was lost", async () => {
  const raft = clientOf([]);
  await raft.put("code", "1234");
  const again = clientOf([lost]);
  await again.put("code", "1234");
  const entry = await again.take("code", { idempotencyKey: "mine" });
  expect(new TextDecoder().decode(entry?.value ?? undefined)).toBe("1234");
  expect(await again.take("code", { idempotencyKey: "mine" })).toEqual(entry);
  expect(await again.take("code")).toBeNull();
});

test("deleteMany returns the entries that it was asked for", async () => {
  const raft = clientOf([]);
  await raft.put("old/1", "1");
  const span = { prefix: "old/", previous: true };
  expect((await raft.deleteMany(span)).previous).toMatchObject([{ key: "old/1" }]);
});

test("a refusal after an attempt without an answer leaves the outcome open", async () => {
  const raft = clientOf([unsent]);
  expect(await errorOf(raft.put("a", "1", { ifPresent: true }))).toMatchObject({ code: "precondition_failed" });
  const other = clientOf([(proceed) => proceed(), unsent]);
  await other.put("n", "text");
  expect(await errorOf(other.increment("n"))).toMatchObject({ code: "not_a_number", ambiguous: true });
  expect(await errorOf(other.increment("n"))).toMatchObject({ code: "not_a_number", ambiguous: false });
});

test("a host without a scheme that serves only HTTP gets an error that names the scheme", async () => {
  const plain = () =>
    Promise.reject(new TypeError("fetch failed", { cause: { code: "ERR_SSL_WRONG_VERSION_NUMBER" } }));
  const raft = clientOf([plain], { attempts: 1, url: "store.test:8080" });
  await expect(raft.get("a")).rejects.toThrow(
    "https://store.test:8080 could not be reached. Without TLS, write http://.",
  );
});

test("without a server the error says so, and nothing has happened", async () => {
  const raft = clientOf([refused, refused], { attempts: 2, url: "http://127.0.0.1:4/" });
  expect(await errorOf(raft.put("a", "1"))).toMatchObject({
    code: "unreachable",
    ambiguous: false,
    message: "unreachable: http://127.0.0.1:4 could not be reached.",
  });
  expect(raft.sent).toEqual(["/v1/txn", "/v1/txn"]);
});

test("another server is not asked again", async () => {
  const raft = clientOf([proxy(404)]);
  expect(await errorOf(raft.get("a"))).toMatchObject({ code: "unexpected_response", ambiguous: false });
  expect(raft.sent.length).toBe(1);
});

test.each([
  ["a timeout", () => AbortSignal.timeout(20), "timeout"],
  ["the caller", () => AbortSignal.abort(new Error("enough")), "aborted"],
] as const)("a call that %s ends is no failure", async (_, signal, code) => {
  const isSent = code === "timeout";
  const raft = clientOf([silent, silent]);
  expect(await errorOf(raft.put("a", "1", { signal: signal() }))).toMatchObject({ code, ambiguous: isSent });
  expect(await errorOf(raft.get("a", { signal: signal() }))).toMatchObject({ code, ambiguous: false });
});

describe("in virtual time", () => {
  useVirtualTime();

  test("a call ends after its time, with all its attempts", async () => {
    const raft = clientOf(Array.from({ length: 99 }, () => unsent));
    const { value, elapsedMs } = await elapse(errorOf(raft.put("a", "1", { timeoutMs: 1000 })));
    expect(value).toMatchObject({ code: "unreachable", ambiguous: true });
    expect(elapsedMs).toBeLessThanOrEqual(1000);
    expect(raft.sent.length).toBeGreaterThan(1);
  });
});

test("a stale read shows at least what this client has written", async () => {
  const bookmarks: (string | null)[] = [];
  const note: Middle = (proceed, _, { headers }) => {
    bookmarks.push(new Headers(headers).get("x-raft-bookmark"));
    return proceed();
  };
  const raft = clientOf([note, note, note]);
  await raft.put("a", "1");
  expect(await raft.getText("a", { consistency: "stale" })).toBe("1");
  await raft.get("a");
  expect(bookmarks).toEqual([null, expect.any(String), null]);
  expect(connect({ bookmark: raft.bookmark }).bookmark).toBe(raft.bookmark);
});

test("a client drops its own bookmark of a replaced store, and reports one that it was given", async () => {
  let worker = new TestWorker();
  const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
  const [raft, recent] = [connect({ fetch }), { maxStalenessMs: 5000 } as const];
  for (const value of "123") await raft.put("a", value);
  const { bookmark } = raft;
  worker = new TestWorker();
  expect(await raft.get("a", recent)).toBeNull();
  await raft.put("a", "new");
  expect(await raft.getText("a", recent)).toBe("new");
  expect(await errorOf(connect({ fetch, bookmark }).get("a", recent))).toMatchObject({ code: "future_index" });
});

test("an update does not read its NDJSON with text(), which workerd warns of", async () => {
  const worker = new TestWorker();
  const raft = connect({ fetch: (input, init) => worker.send(init.method ?? "GET", input, init) });
  using text = vi.spyOn(Response.prototype, "text");
  expect(await raft.update("a", () => 1)).toBe(1);
  expect(text).not.toHaveBeenCalled();
});

test("a Worker can connect while it starts", () => {
  const random = vi.spyOn(crypto, "getRandomValues");
  connect({ url: "https://raft.example" });
  expect(random).not.toHaveBeenCalled();
  random.mockRestore();
});

test("what makes no sense is refused before it is sent, or by the server", async () => {
  const raft = clientOf([]);
  expect(await errorOf(raft.put("a", "1", { expiresAt: new Date(NaN) }))).toMatchObject({ code: "invalid_body" });
  expect(await errorOf(raft.increment("a", NaN))).toMatchObject({ code: "invalid_parameter" });
  expect(await errorOf(raft.putJson("a", undefined))).toMatchObject({ code: "invalid_body" });
  expect(await errorOf(raft.watch({ prefix: "" }))).toMatchObject({ code: "invalid_body" });
});

test("a loop over a past revision reads all pages at that revision", async () => {
  const raft = clientOf([]);
  await raft.put("a", "old");
  await raft.put("b", "old");
  const { revision } = await raft.put("c", "old");
  await raft.txn({ success: [{ put: { key: "b", value: "new" } }, { delete: { key: "c" } }] });
  const values: string[] = [];
  for await (const { value } of raft.list({ revision, pageSize: 1 })) {
    values.push(new TextDecoder().decode(value ?? undefined));
  }
  expect(values).toEqual(["old", "old", "old"]);
});

test.each(["5000", "5000\n", "5e3", 5000n])("the lifetime %o is in milliseconds, as in the binding", async (ttlMs) => {
  const raft = clientOf([]);
  const { lease } = await raft.put("a", "1", { ttlMs } as never);
  expect(await raft.timeToLive(lease ?? "")).toBeLessThan(10_000);
});

test("`putJson` takes an undefined content type for a missing one", async () => {
  const raft = clientOf([]);
  await raft.putJson("a", 1, { contentType: undefined } as never);
  expect(await raft.get("a")).toMatchObject({ contentType: "application/json" });
});

test("options may come before or after the work", async () => {
  const raft = clientOf([]);
  const ttlOf = ({ lease }: { readonly lease: string }): Promise<number> => raft.timeToLive(lease);
  const options = { ttlMs: 600_000 };
  const ttls = [
    await raft.withLock("a", options, ttlOf),
    await raft.withLock("a", ttlOf, options),
    await raft.withLeadership("a", options, ttlOf),
    await raft.withLease(options, ttlOf),
    await raft.withPermit("a", ttlOf, { slots: 1, ...options }),
  ];
  expect(Math.min(...ttls)).toBeGreaterThan(60_000);
  expect([await raft.once("a", () => 1), await raft.once("a", () => 2, options)]).toEqual([1, 1]);
});

test("an update that adds to a missing key stores nothing", async () => {
  const raft = clientOf([]);
  await expect(raft.update("n", (count) => Number(count) + 1)).rejects.toThrow("is NaN");
  expect(await raft.get("n")).toBeNull();
});
