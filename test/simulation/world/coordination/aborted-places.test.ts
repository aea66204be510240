/** Calls for a place that are aborted while their requests are under way. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { connect, type Fetch, type RaftClient } from "../../../../src/client/index.ts";
import { isLong } from "../../../harness/extent.ts";
import { exchange } from "../../system/exchange.ts";
import { inProject, type World } from "../world.ts";

/** Each request takes the next two delays, for its way there and back. As on a network, an abort does not call it back. */
function clientOf(project: World, delaysMs: number[] = []): RaftClient {
  const { isolate, actor, name } = project.caller("weur");
  const send: Fetch = async (url, { method = "GET", headers, body, signal }) => {
    const [thereMs = 0, backMs = 0] = delaysMs.splice(0, 2);
    await project.sleep(thereMs);
    const bytes = body instanceof Uint8Array ? body : new TextEncoder().encode((body ?? "") as string);
    const all = { ...(headers as Record<string, string>), "content-length": String(bytes.length) };
    const init = { method, body: bytes, headers: all, ...(signal?.aborted === false && { signal }) };
    project.timeline.current = actor;
    const response = await project.timeline.request.run(undefined, () =>
      exchange(project.runtime, { from: name, callee: isolate, what: method, url, init }),
    );
    await project.sleep(backMs);
    if (response.bytes !== null) return response as never;
    const stream = (response as unknown as Response).body?.pipeThrough(new TransformStream(), signal ? { signal } : {});
    return new Response(stream, { headers: Object.fromEntries(response.headers) });
  };
  const fetch: Fetch = (url, init) =>
    new Promise((resolve, reject) => {
      if ("upgrade" in Object(init.headers)) return resolve(new Response(null, { status: 426 }));
      init.signal?.addEventListener("abort", () => reject(new Error("aborted")));
      send(url, init).then(resolve, reject);
    });
  return connect({ url: "http://localhost", token: "root", fetch });
}

type Options = { readonly signal?: AbortSignal; readonly waitMs?: number };
type Take = (raft: RaftClient, name: string, options: Options, work: () => Promise<never>) => Promise<unknown>;

const takes: Record<string, Take> = {
  withLock: (raft, name, options, work) => raft.withLock(name, options, work),
  withLeadership: (raft, name, options, work) => raft.withLeadership(name, options, work),
  withPermit: (raft, name, options, work) => raft.withPermit(name, { ...options, slots: 1 }, work),
  once: (raft, name, options, work) => raft.once(name, options, work),
  async "lock without a wait"(raft, name, { signal }, work) {
    const place = await raft.lock(name, { signal });
    if (!place.held) return;
    try {
      await work();
    } finally {
      await raft.revokeLease(place.lease);
    }
  },
};

const scene = fc.record({
  delaysMs: fc.array(fc.constantFrom(0, 0, 40, 300, 700), { minLength: 8, maxLength: 8 }),
  abortMs: fc.oneof(fc.nat(60), fc.nat(1500)),
  /** How long another caller has the place at first. */
  takenMs: fc.constantFrom(0, 0, 400, 1200),
});

test.each(Object.entries(takes))("after an aborted %s, the next caller gets the place at once", (_, take) =>
  inProject({}, async (project) => {
    const other = clientOf(project);
    await other.put("ready", "");
    // The work fails, so that `once` stores no result.
    const working = (ms: number) => () => project.sleep(ms).then(() => Promise.reject(new Error("worked")));
    const kept = [];
    for (const [at, drawn] of (await fc.sample(scene, { seed: 1, numRuns: isLong ? 200 : 25 })).entries()) {
      const [name, end] = [`place-${at}`, new AbortController()];
      const calls = Promise.allSettled([
        drawn.takenMs > 0 && take(other, name, {}, working(drawn.takenMs)),
        take(clientOf(project, [...drawn.delaysMs]), name, { signal: end.signal }, working(100)),
      ]);
      await project.sleep(drawn.abortMs);
      end.abort();
      await calls;
      await project.sleep(3000);
      const next = await take(other, name, { waitMs: 0 }, working(0)).catch(String);
      if (next !== "Error: worked") kept.push(drawn);
    }
    expect(kept).toEqual([]);
  }),
);

test("an aborted withLock frees its lock at once, even if the response to its grant is lost", () =>
  inProject({}, async (project) => {
    const [other, end] = [clientOf(project), new AbortController()];
    await other.put("ready", "");
    const call = clientOf(project, [0, 60_000]).withLock("l", { signal: end.signal }, () => "worked");
    await project.sleep(1000);
    end.abort();
    await expect(call).rejects.toMatchObject({ code: "aborted" });
    await project.sleep(500);
    expect(await other.withLock("l", { waitMs: 0 }, () => "worked")).toBe("worked");
  }));

test("an aborted withLock throws before its request has ended", () =>
  inProject({}, async (project) => {
    const end = new AbortController();
    const call = clientOf(project, [2000]).withLock("l", { signal: end.signal }, () => "worked");
    await project.sleep(50);
    end.abort();
    const abortedMs = project.nowMs;
    await expect(call).rejects.toMatchObject({ code: "aborted", ambiguous: true });
    expect(project.nowMs).toBe(abortedMs);
  }));
