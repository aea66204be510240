/** Measures how the rate of writes grows with partitions, when each object has one thread. */

import { connect, type Fetch, RaftAdmin } from "../../../../src/client/index.ts";
import { partitionName } from "../../../../src/client/base/partition-name.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import type { Server } from "../../system/exchange.ts";
import type { StoredObject } from "../../system/object.ts";
import type { Figure } from "./scenes.ts";
import { inProject, type World } from "../world.ts";

/**
 * A call with one write takes 5 ms. Cloudflare's objects are about five times as fast, and would need five times the load to
 * be saturated.
 */
const cpuMs = { call: 2.5, write: 2.5 };
const isolatesPerPartition = 8;
const writersPerIsolate = 10;
/** Without a random pause, writers fall into step, and a leader is idle between their rounds. */
const maxPauseMs = 200;
/** After so many writes, a new isolate has to read the token and the directory, and to find each leader. */
const writesPerIsolate = 500;
const warmUpMs = 3000;
const measuredMs = 2000;
const value = "v".repeat(100);

/** Returns the `fetch` of a new isolate. */
export function isolateFetch(project: World): Fetch {
  const client = project.caller("weur");
  return async (url, { method = "GET", headers, body }) => {
    const text = body instanceof Uint8Array ? new TextDecoder().decode(body) : ((body as string | undefined) ?? "");
    const sent = { body: text, headers: Object.fromEntries(new Headers(headers)) };
    return (await client.fetch(method, url.slice(url.indexOf("/v1/") + 4), sent)) as unknown as Response;
  };
}

/** Creates the partitions of `shop`, and returns a token for them. */
export async function createPartitions(project: World, count: number): Promise<string> {
  const admin = new RaftAdmin(connect({ fetch: isolateFetch(project), token: "root" }));
  for (let index = 0; index < count; index += 1) await admin.putGroup(partitionName({ base: "shop", count, index }));
  return (await admin.createToken({ name: "app", role: "writer", groups: ["shop.*"] })).token;
}

const unused = { busyMs: 0, calls: 0, statuses: 0, writes: 0 };
type Usage = typeof unused;

/** Makes the calls of an object wait for its thread. */
function addThread({ timeline }: World, object: StoredObject): Usage {
  const thread = { ...unused, freeAtMs: 0 };
  const receive = object.receive.bind(object);
  object.receive = (): Server => {
    const server = receive();
    const serve: Server["serve"] = async (request, depth) => {
      const inBody = new TextDecoder().decode(request.bytes ?? undefined).split(value).length - 1;
      // A single short command can travel outside the body.
      const writes = request.url.endsWith(internalPath.propose) ? 1 : inBody;
      const neededMs = cpuMs.call + writes * cpuMs.write;
      thread.busyMs += neededMs;
      thread.writes += writes;
      thread.calls += 1;
      thread.statuses += Number(request.url.endsWith(internalPath.status));
      thread.freeAtMs = Math.max(thread.freeAtMs, timeline.nowMs) + neededMs;
      await new Promise<void>((resolve) => timeline.at(thread.freeAtMs, server.actor, resolve));
      return await server.serve(request, depth);
    };
    return { actor: server.actor, onEnd: server.onEnd, serve };
  };
  return thread;
}

function describeUsage(project: World, threads: ReadonlyMap<string, Usage>): string {
  const roles = Map.groupBy(threads, ([name]) => {
    const [group = "", node = ""] = name.split("/");
    if (!group.startsWith("shop") || !project.regions.has(node)) return "others";
    return project.leader(group) === node ? "leaders" : "followers";
  });
  const texts = [...roles].map(([role, objects]) => {
    const sum = (item: keyof Usage): number => objects.reduce((total, [, usage]) => total + usage[item], 0);
    const load = Math.round((100 * sum("busyMs")) / objects.length / measuredMs);
    return `${role} ${load}% (${sum("writes")} writes, ${sum("calls")} calls, ${sum("statuses")} for a status)`;
  });
  return texts.join(", ");
}

function saturate(count: number): Promise<{ readonly rate: number; readonly detail: string }> {
  return inProject({}, async (project) => {
    // The bill would visit each object at each event.
    project.timeline.beforeEvent = () => undefined;
    const token = await createPartitions(project, count);
    const threads = new Map([...project.objects].map(([name, object]) => [name, addThread(project, object)]));
    const endMs = project.nowMs + warmUpMs + measuredMs;
    const counted = { writes: 0, isolates: 0 };
    const length = count * isolatesPerPartition;
    const isolates = Array.from({ length }, async (_, at) => {
      let fetch = isolateFetch(project);
      const open = () => connect({ fetch, token, group: "shop", partitions: count });
      let age = Math.floor((at * writesPerIsolate) / length);
      await project.sleep(project.random.below(warmUpMs / 3));
      const write = async (): Promise<void> => {
        while (project.nowMs < endMs) {
          age += 1;
          if (age % writesPerIsolate === 0) [fetch, counted.isolates] = [isolateFetch(project), counted.isolates + 1];
          const tenant = `tenant-${project.random.below(100_000)}`;
          await open().partition(tenant).put(tenant, value);
          counted.writes += 1;
          await project.sleep(project.random.below(maxPauseMs));
        }
      };
      await Promise.all(Array.from({ length: writersPerIsolate }, write));
    });
    await project.sleep(warmUpMs);
    Object.assign(counted, { writes: 0, isolates: 0 });
    for (const thread of threads.values()) Object.assign(thread, unused);
    await project.sleep(measuredMs);
    const rate = (counted.writes * 1000) / measuredMs;
    const detail = `${rate} a second, new isolates ${counted.isolates}, ${describeUsage(project, threads)}`;
    await Promise.all(isolates);
    return { rate, detail };
  });
}

export const partitions: Figure = {
  name: "writes of each of many partitions, for 1,000 a second of a single one",
  unit: "a second",
  measure: async ({ scale }) => {
    const count = Math.max(2, Math.round(16 * scale));
    const [one, many] = [await saturate(1), await saturate(count)];
    const times = many.rate / one.rate;
    const detail = `${times.toFixed(1)} times. One: ${one.detail}. ${count}: ${many.detail}`;
    return { values: [(1000 * times) / count], detail };
  },
};
