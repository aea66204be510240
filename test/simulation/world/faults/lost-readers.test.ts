/** Tests that a group rests within minutes of its last reader, even if no event reports that the reader has left. */

import { expect, test } from "vitest";
import { watchResponse } from "../../../../src/client/watches/watch-response.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { readMembers } from "../../../../src/support/settings/env.ts";
import type { Sink } from "../../../../src/node/contract/streams.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import type { Rule } from "../../system/network.ts";
import { decode, encode, ids, inScene, journal, nodeClassOf, Scene } from "../machines/scene.ts";
import { activeObjects } from "../rest.ts";
import { presentCode, Site, Usage } from "../story/site.ts";
import { User } from "../user.ts";
import { inWorld, minute, play, usualSettings, type World } from "../world.ts";

const allSeeds = seeds({ share: 3, all: 30 });

const losingCancels: Rule = ({ what }) => (/cancel|abort/.test(what) ? { kind: "lost", noticedAfterMs: null } : null);

function siteOf(seed: number): Site {
  return new Site({ seed, name: "site", code: presentCode, bucket: fakeBucket(), usage: new Usage(), isClosed: false });
}

/** The client never closes this socket. `vanish` ends its pings, of which an object only learns the time. */
async function openSocket(world: World, path: string, pings = true) {
  let isPinging = pings;
  const socket = await new User(world, "eu").client.openSocket(path);
  const closes: number[] = [];
  socket.addEventListener("close", ({ code }) => void closes.push(code));
  const ping = async (): Promise<void> => {
    if (!isPinging) return;
    socket.other.lastPing = new Date(Date.now());
    await world.sleep(minute).then(ping);
  };
  void ping();
  return { closes, vanish: () => (isPinging = false) };
}

/** Each opens a stream, and returns the function by which its reader leaves. */
const readers: Readonly<Record<string, (site: Site) => Promise<() => unknown>>> = {
  async "a watch"(site) {
    const watch = await site.connect({ token: "root" }).watch({ key: "a" });
    const read = async (): Promise<void> => ((await watch.next()) === null ? undefined : read());
    read().catch(() => undefined);
    return () => watch.close();
  },
  async "a watch that the application passes on to a browser"(site) {
    const response = await watchResponse(new Request("http://app/"), site.connect({ token: "root" }), { key: "a" });
    const reader = response.body!.getReader();
    let isReading = true;
    const read = async (): Promise<void> => (isReading && !(await reader.read()).done ? read() : undefined);
    void read();
    return () => (isReading = false);
  },
  async "the waiter of a lock"(site) {
    const raft = site.connect({ token: "root" });
    const stop = new AbortController();
    await raft.lock("door", { ttlMs: 60 * minute });
    void raft.withLock("door", () => undefined, { signal: stop.signal }).catch(() => undefined);
    return () => stop.abort();
  },
};

test.each(Object.keys(readers).flatMap((kind) => allSeeds.map((seed) => [kind, seed] as const)))(
  "the group rests after the reader of %s has left unnoticed, with seed %i",
  (kind, seed) =>
    play(siteOf(seed), async (site) => {
      const random = new Random(seed, "faults");
      const raft = site.connect({ token: "root" });
      await raft.put("a", "1");
      const leave = await readers[kind]!(site);
      await site.sleep(random.between(500, 20_000));
      if (seed % 3 !== 0) await site.outage(random.between(4000, 12_000));
      await site.sleep(20_000);
      if (seed % 3 !== 1) site.network.rules.add(losingCancels);
      leave();
      if (random.chance(0.5)) await raft.put("a", "2");
      expect(await site.activeObjects()).toEqual([]);
    }),
);

test.each(["watch?key=a", "stream"].flatMap((path) => allSeeds.map((seed) => [path, seed] as const)))(
  "the group rests after the client of the WebSocket %s has left unnoticed, with seed %i",
  (path, seed) =>
    inWorld({ ...usualSettings, seed }, async (world) => {
      const random = new Random(seed, "faults");
      const { vanish } = await openSocket(world, path);
      await world.sleep(random.between(500, 10 * minute));
      vanish();
      if (random.chance(0.5)) await new User(world, "eu").put("a");
      expect(await activeObjects(world)).toEqual([]);
    }),
);

test("a WebSocket stays open while its client pings or has never pinged, and is closed with 1012 when its pings end", () =>
  inWorld(usualSettings, async (world) => {
    const [pinging, plain] = [await openSocket(world, "watch?key=a"), await openSocket(world, "watch?key=a", false)];
    await world.sleep(20 * minute);
    expect(pinging.closes).toEqual([]);
    pinging.vanish();
    await world.sleep(7 * minute);
    expect([pinging.closes, plain.closes]).toEqual([[1012], []]);
  }));

/** Sends the number of each row after the one in the request. With `ends`, it ends each stream at the next row. */
function feed(sql: Sql, ends: boolean): StateMachine {
  const machine = journal(sql);
  const sent = new Map<Sink, number>();
  const publish = (): void => {
    const count = sql.exec("SELECT 1 FROM journal").toArray().length;
    for (const [sink, last] of sent) {
      for (let row = last + 1; row <= count; row += 1) sink.write(String(row));
      sent.set(sink, count);
      if (ends && count > last && sent.delete(sink)) sink.end();
    }
  };
  const subscribe = (request: Uint8Array, sink: Sink) => {
    sent.set(sink, Number(decode(request)));
    publish();
    return { resumption: () => encode(String(sent.get(sink))), close: () => void sent.delete(sink) };
  };
  return { ...machine, publish, subscribe };
}

test.each(allSeeds)("a group of one's own state machine rests after a lost cancel, with seed %i", (seed) => {
  const nodeClass = nodeClassOf((sql) => feed(sql, seed % 2 === 0));
  return inScene(new Scene(seed, nodeClass), async (scene) => {
    scene.network.rules.add(losingCancels);
    await scene.run(async (caller) => {
      const target = { env: caller.env, group: "own", members: readMembers(caller.env), timeoutMs: 10_000 };
      const request = encode("0");
      const stream = await new ClusterClient().subscribe(target, { request, resume: () => request });
      await stream.return();
      await caller.propose("before the node has noticed");
    });
    await scene.pass(new Random(seed, "faults").between(0, 20_000));
    await scene.run((caller) => caller.propose("later"));
    await scene.pass(5 * minute);
    const requests = (): number[] => ids.map((id) => scene.node(id).requests);
    const before = requests();
    await scene.pass(5 * minute);
    expect(requests()).toEqual(before);
    expect(ids.filter((id) => scene.node(id).isBusy)).toEqual([]);
  });
});
