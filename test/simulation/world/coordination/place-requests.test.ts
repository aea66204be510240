/** Places whose requests are cut or refused, and the results of `once`. */

import { expect, test, vi } from "vitest";
import { connect, type Fetch, type RaftClient, type RaftError } from "../../../../src/client/index.ts";
import { exchange } from "../../system/exchange.ts";
import { inProject, type World } from "../world.ts";

type Wire = (send: Fetch, url: string, init: RequestInit) => Promise<Response>;

function clientOf(project: World, wire: Wire = (send, url, init) => send(url, init), token = "root"): RaftClient {
  const { isolate, actor, name } = project.caller("weur");
  const send: Fetch = async (url, { method = "GET", headers, body, signal }) => {
    if ("upgrade" in Object(headers)) return new Response(null, { status: 426 });
    const bytes = body instanceof Uint8Array ? body : new TextEncoder().encode((body ?? "") as string);
    const all = { ...(headers as Record<string, string>), "content-length": String(bytes.length) };
    const init = { method, body: bytes, headers: all, ...(signal && { signal }) };
    project.timeline.current = actor;
    const response = await project.timeline.request.run(undefined, () =>
      exchange(project.runtime, { from: name, callee: isolate, what: method, url, init }),
    );
    if (response.bytes !== null) return response as never;
    const stream = (response as unknown as Response).body?.pipeThrough(new TransformStream(), signal ? { signal } : {});
    return new Response(stream, { headers: Object.fromEntries(response.headers) });
  };
  return connect({ url: "http://localhost", token, fetch: (url, init) => wire(send, url, init) });
}

test("a waiter whose connections break keeps its position, and then its lock", () =>
  inProject({}, async (project) => {
    const cutting: Wire = (send, url, init) => {
      const cut = new AbortController();
      void project.sleep(700).then(() => cut.abort());
      return send(url, url.includes("/wait") ? { ...init, signal: cut.signal } : init);
    };
    await clientOf(project).put("ready", "");
    const order: number[] = [];
    const calls = [undefined, cutting, undefined].map(async (wire, at) => {
      await project.sleep(at * 500);
      await clientOf(project, wire).withLock("l", () => project.sleep(6000).then(() => order.push(at)));
    });
    await Promise.all(calls);
    expect(order).toEqual([0, 1, 2]);
  }));

test("a refused caller is out of the queue before it revokes its lease", () =>
  inProject({}, async (project) => {
    const raft = clientOf(project);
    const counts: number[] = [];
    const refused = clientOf(project, async (send, url, init) => {
      if (init.method === "DELETE") counts.push((await raft.list({ limit: 1000 })).entries.length);
      return await send(url, init);
    });
    await raft.withLock("l", () =>
      expect(refused.withLock("l", { waitMs: 500 }, () => {})).rejects.toThrow("lock_held"),
    );
    const slots = 200;
    await raft.batch(Array.from({ length: slots }, (_, at) => ({ put: { key: `_raft/p/permits/${at}`, value: "" } })));
    await expect(refused.withPermit("p", { slots, waitMs: 0 }, () => {})).rejects.toMatchObject({
      facts: { ahead: slots },
    });
    expect(counts).toEqual([1, slots]);
  }));

test("callers share locks, permits and results", () =>
  inProject({}, async (project) => {
    const clients = Array.from({ length: 4 }, () => clientOf(project));
    const mostAtOnce = async (hold: (raft: RaftClient, work: () => Promise<void>) => Promise<void>) => {
      const seen = { working: 0, most: 0, runs: 0 };
      const work = async (): Promise<void> => {
        seen.working += 1;
        seen.most = Math.max(seen.most, seen.working);
        await project.sleep(2000);
        seen.working -= 1;
        seen.runs += 1;
      };
      await Promise.all(clients.map((raft) => hold(raft, work)));
      return [seen.most, seen.runs];
    };
    const name = "a/b +%ü";
    expect(await mostAtOnce((raft, work) => raft.withLock(name, work))).toEqual([1, 4]);
    expect(await mostAtOnce((raft, work) => raft.withPermit(name, { slots: 2 }, work))).toEqual([2, 4]);
    expect(await mostAtOnce((raft, work) => raft.once(name, work))).toEqual([1, 1]);
  }));

test.each([2000, "_raft/t%2Fmail/once".length])("once runs once if a quota of %i bytes refuses its result", (bytes) =>
  inProject({}, async (project) => {
    const grant = { name: "t", role: "writer", groups: ["default"], prefixes: ["t/"], quotas: { bytes } };
    const reply = await project.ask("weur", "POST", "tokens", { body: JSON.stringify(grant) });
    const { token } = reply.json as Record<string, string>;
    const work = vi.fn<() => string>(() => "x".repeat(3000));
    const call = () =>
      expect(clientOf(project, undefined, token).once("t/mail", work)).rejects.toThrow(
        "quota_exceeded: The work has run",
      );
    await Promise.all([call(), call(), call()]);
    await project.sleep(70_000);
    await call();
    expect(work).toHaveBeenCalledOnce();
  }),
);

test("once stores its result when a full store has room again, and otherwise keeps its claim", () =>
  inProject({}, async (project) => {
    let fullUntilMs = 0;
    const error = { code: "store_full", message: "Full.", ambiguous: false };
    const raft = clientOf(project, async (send, url, init) =>
      url.includes("/txn") && project.nowMs < fullUntilMs
        ? Response.json({ error }, { status: 507 })
        : await send(url, init),
    );
    expect(await raft.once("short", () => (fullUntilMs = project.nowMs + 20_000))).toBe(fullUntilMs);
    await expect(raft.once("long", () => void (fullUntilMs = Infinity))).rejects.toMatchObject({
      code: "store_full",
      ambiguous: true,
    });
    await expect(clientOf(project).once("long", { waitMs: 0 }, () => 1)).rejects.toThrow("lock_held");
  }));

test("once returns sums, entries and bytes to every caller, and ends the keys of its lease", () =>
  inProject({}, async (project) => {
    const raft = clientOf(project);
    for (let call = 0; call < 2; call += 1) {
      const { sum, entry } = await raft.once("credit", async ({ lease }) => {
        await raft.put("leased", "", { lease });
        return { sum: (await raft.increment("n", 50)).value, entry: await raft.get("n") };
      });
      expect([sum, entry?.text(), await raft.get("leased")]).toEqual(["50", "50", null]);
      expect(await raft.once("bytes", () => Uint8Array.of(1, 255))).toEqual(Uint8Array.of(1, 255));
    }
  }));

test.each([false, true])("after new names, once claims without a read, and still finds a result (full: %s)", (isFull) =>
  inProject({}, async (project) => {
    const state = { reads: 0, refuses: false };
    const error = { code: "store_full", message: "Full.", ambiguous: false };
    const raft = clientOf(project, async (send, url, init) => {
      if (state.refuses && url.includes("/place")) return Response.json({ error }, { status: 507 });
      if (url.includes("/txn") && (await new Response(init.body).text()).includes('"get"')) state.reads += 1;
      return await send(url, init);
    });
    for (let job = 0; job < 20; job += 1) expect(await raft.once(`job ${job}`, () => job)).toBe(job);
    const failing = vi.fn<() => Promise<never>>(() => Promise.reject(new Error("failed")));
    await expect(raft.once("failing", failing)).rejects.toThrow("failed");
    expect([state.reads, failing.mock.calls.length]).toEqual([8, 1]);
    state.refuses = isFull;
    for (const job of [3, 4]) expect(await raft.once(`job ${job}`, () => -1)).toBe(job);
    expect(state.reads).toBe(10);
    expect((await project.ask("weur", "GET", "leases")).json).toMatchObject({ leases: [] });
  }),
);

test.each(["outage", "lost responses"])("once fails alike with and without its read, in one timeout (%s)", (fault) =>
  inProject({}, async (project) => {
    let isLost = false;
    const raft = clientOf(project, async (send, url, init) => {
      if (!isLost || url.includes("/txn")) return await send(url, init);
      if (url.includes("/place")) await send(url, init);
      throw new TypeError("fetch failed");
    });
    const failureOf = async (name: string) => {
      isLost = fault === "lost responses";
      for (const object of project.objects.values()) object.isDown = !isLost;
      const sinceMs = project.nowMs;
      const code = await raft.once(name, { waitMs: 0 }, () => "").catch((error: unknown) => (error as RaftError).code);
      const isInTime = project.nowMs - sinceMs < 11_000;
      isLost = false;
      project.heal();
      await project.sleep(30_000);
      return { code, isInTime };
    };
    await raft.put("ready", "");
    const withRead = await failureOf("first");
    for (let job = 0; job < 10; job += 1) await raft.once(`job ${job}`, () => job);
    expect(await failureOf("second")).toEqual({ ...withRead, isInTime: true });
    // The next call begins with its read again.
    isLost = true;
    expect(await raft.once("job 3", () => -1)).toBe(3);
  }),
);

test("unlocks share the rows of their idempotency keys", () =>
  inProject({}, async (project) => {
    const raft = clientOf(project);
    for (let call = 0; call < 20; call += 1) {
      const held = await raft.lock("l");
      expect(held.held && (await raft.unlock("l", { token: held.token }))).toBe(true);
    }
    expect(
      project.object(`default/${project.leader()}`).sql.exec("SELECT 1 FROM kv_remembered").toArray(),
    ).toHaveLength(1);
  }));

test("once refuses an empty name", () =>
  inProject({}, async (project) => {
    await expect(clientOf(project).once("", () => 1)).rejects.toMatchObject({ code: "invalid_name" });
  }));

test.each([1, 2])("with %i slots, a waiter whose turn comes at its deadline works", (slots) =>
  inProject({}, async (project) => {
    const raft = clientOf(project);
    for (let slot = 0; slot < slots; slot += 1) await raft.put(`_raft/p/permits/${slot}`, "");
    const late = clientOf(project, async (send, url, init) => {
      if (url.includes("/wait")) await raft.delete("_raft/p/permits/0");
      return await send(url.replace(/wait=\d+/, "wait=0"), init);
    });
    expect(await late.withPermit("p", { slots, waitMs: 1000 }, () => "worked")).toBe("worked");
  }),
);
