/** Tests which lines a stream of watches sends, and in which order. */

import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { maxLagBytes } from "../../../src/store/service/watch/watch-feed.ts";
import { freeStreams, maxSingleStreams, streamBytes } from "../../../src/store/service/watch/stream-slots.ts";
import { methods } from "../../../src/store/etcd/methods.ts";
import { maxBufferedBytes } from "../../../src/store/etcd/services/watch-session.ts";
import type { StreamMethod } from "../../../src/store/etcd/method.ts";
import { maxRoundMs } from "../../../src/store/etcd/services/watch-progress.ts";
import type { WatchMessage } from "../../../src/store/model/watch-model.ts";
import { promptProgressMs } from "../../../src/store/machine/watch/watch-limits.ts";
import { base64, EtcdApp, LineReader } from "./etcd-app.ts";
import { deleteEvent, FakeStream, FakeWatches, putEvent } from "./fake-watches.ts";
import { patience } from "../../harness/patience.ts";
import { useBudget } from "../../harness/use-budget.ts";

const create = (more: object = {}): object => ({ create_request: { key: "YQ==", ...more } });

function eventsAt(revision: number, key: string, fragment = false): WatchMessage {
  return { type: "events", revision, fragment, events: [putEvent(key, revision)] };
}

/** One stream, seen from the client and from the nodes. */
class Client {
  readonly lines: Record<string, unknown>[] = [];
  readonly controller = new AbortController();
  readonly watches = new FakeWatches(this.controller.signal);
  readonly ended: Promise<unknown>;
  private readonly requests: unknown[] = [];
  private wake: () => void = () => undefined;
  private over = false;

  constructor(...requests: readonly unknown[]) {
    this.requests.push(...requests);
    const send = (line: string): Promise<void> => {
      const { header, ...rest } = (JSON.parse(line) as { result: Record<string, unknown> }).result;
      const { revision } = header as { revision?: string };
      this.lines.push({ ...(revision !== undefined && { revision: Number(revision) }), ...rest });
      return Promise.resolve();
    };
    const { serve } = methods.get("watch") as StreamMethod;
    this.ended = serve(this.watches.call, this.all(), send).then(
      () => "over",
      (error: unknown) => error,
    );
  }

  send(...requests: readonly unknown[]): void {
    this.requests.push(...requests);
    this.wake();
  }

  noMore(): void {
    this.over = true;
    this.wake();
  }

  /** The lines since the last call. Waits until there are enough. */
  async next(count: number): Promise<Record<string, unknown>[]> {
    await vi.waitUntil(() => this.lines.length >= count, patience);
    await new Promise(setImmediate);
    return this.lines.splice(0);
  }

  private async *all(): AsyncGenerator {
    for (;;) {
      if (this.requests.length > 0) yield this.requests.shift();
      else if (this.over) return;
      else await new Promise<void>((resolve) => (this.wake = resolve));
    }
  }
}

const kv = (mod: number, more: object = {}): object => ({
  key: "YQ==",
  create_revision: "2",
  mod_revision: `${mod}`,
  version: "1",
  value: "dg==",
  ...more,
});

describe("a watch", () => {
  test("is created first, then sends events as etcd does", async () => {
    const client = new Client(create({ prev_kv: true, filters: ["NODELETE"], range_end: "Yg==" }));
    expect(await client.next(1)).toEqual([{ revision: 5, created: true }]);
    expect(client.watches.stream.request).toMatchObject({ startRevision: 0, withPrevious: true, noDelete: true });
    const events = [putEvent("a", 6), deleteEvent("a", 7)];
    client.watches.stream.write({ type: "events", revision: 8, fragment: false, events });
    expect(await client.next(1)).toEqual([
      {
        revision: 8,
        events: [{ kv: kv(6) }, { type: "DELETE", kv: { key: "YQ==", mod_revision: "7" }, prev_kv: kv(6) }],
      },
    ]);
  });

  test("sends the events of one revision in one message, however they arrive", async () => {
    const client = new Client(create());
    await client.next(1);
    const { stream } = client.watches;
    stream.write({ type: "events", revision: 6, fragment: true, events: [putEvent("a", 5), putEvent("a", 6)] });
    stream.write({ type: "events", revision: 6, fragment: true, events: [putEvent("b", 6)] });
    stream.write({ type: "progress", revision: 5 });
    stream.write({ type: "events", revision: 7, fragment: false, events: [putEvent("c", 6)] });
    const [line, ...others] = await client.next(1);
    expect(others).toEqual([]);
    expect(line).toMatchObject({ revision: 7, events: [{}, {}, {}] });
    expect(line).not.toHaveProperty("fragment");
  });

  test("sends them in fragments if the client allows it", async () => {
    const client = new Client(create({ fragment: true }));
    await client.next(1);
    const { stream } = client.watches;
    stream.write({ type: "events", revision: 6, fragment: true, events: [putEvent("a", 6)] });
    const [first] = await client.next(1);
    stream.write({ type: "events", revision: 6, fragment: false, events: [putEvent("b", 6)] });
    const [second] = await client.next(1);
    expect([first?.["fragment"], second?.["fragment"]]).toEqual([true, undefined]);
  });

  test("sends complete revisions without waiting for the end of the next one", async () => {
    const client = new Client(create());
    await client.next(1);
    const { stream } = client.watches;
    stream.write({ type: "events", revision: 7, fragment: true, events: [putEvent("a", 6), putEvent("b", 7)] });
    expect(await client.next(1)).toMatchObject([{ events: [{ kv: { mod_revision: "6" } }] }]);
    stream.write({ type: "events", revision: 8, fragment: true, events: [putEvent("c", 7), putEvent("d", 8)] });
    expect(await client.next(1)).toMatchObject([{ events: [{}, { kv: { mod_revision: "7" } }] }]);
  });

  test("sends a revision that is too large to hold in fragments", async () => {
    const client = new Client(create());
    await client.next(1);
    const { stream } = client.watches;
    const { item, ...put } = putEvent("a", 6);
    const large = { ...put, item: { ...item, valueBytes: maxBufferedBytes + 1, value: null } };
    stream.write({ type: "events", revision: 6, fragment: true, events: [large] });
    expect(await client.next(1)).toMatchObject([{ fragment: true, events: [{}] }]);
    stream.write({ type: "events", revision: 6, fragment: false, events: [putEvent("b", 6)] });
    const [last] = await client.next(1);
    expect(last).not.toHaveProperty("fragment");
  });

  test("counts the heap of held events, and sends fragments while others hold the memory", async () => {
    const budget = useBudget(10_000);
    budget.share("backlogs").hold(2000, 60_000);
    const client = new Client(create());
    await client.next(1);
    const { stream } = client.watches;
    stream.write(eventsAt(6, "a", true));
    expect(await client.next(0)).toEqual([]);
    stream.write(eventsAt(6, "b", true), eventsAt(6, "c", true));
    expect(await client.next(1)).toMatchObject([{ fragment: true, events: [{}, {}, {}] }]);
    await vi.waitUntil(() => budget.usedBytes("backlogs") === 2000, patience);
  });

  test("without a key watches the first possible key", async () => {
    const client = new Client({ create_request: {} });
    await client.next(1);
    expect(client.watches.stream.request).toMatchObject({ key: Uint8Array.of(0), rangeEnd: null });
  });

  test.each(["YQ==", "QQ==", "YA=="])("of a range that ends with %s before it begins is refused", async (end) => {
    const client = new Client(create({ watch_id: 7, range_end: end }), create({ range_end: "AA==" }));
    const [refused, created] = await client.next(2);
    expect(refused).toEqual({
      watch_id: "-1",
      created: true,
      canceled: true,
      cancel_reason: "mvcc: watcher range is empty",
      revision: 5,
    });
    expect(created).toEqual({ revision: 5, created: true });
  });

  test("from a compacted revision is created, and then canceled", async () => {
    const client = new Client();
    client.watches.begin = [
      { type: "canceled", revision: 5, reason: "compacted", compactRevision: 4, resumeRevision: 4 },
    ];
    client.send(create({ start_revision: "2", watch_id: 3 }));
    expect(await client.next(2)).toEqual([
      { revision: 5, watch_id: "3", created: true },
      { watch_id: "3", canceled: true, compact_revision: "4" },
    ]);
    client.watches.begin = [{ type: "created", revision: 5 }];
    client.send(create());
    expect(await client.next(1)).toEqual([{ revision: 5, created: true }]);
  });

  test("that its node gives up as slow continues after its last event", async () => {
    const client = new Client(create({ fragment: true }));
    await client.next(1);
    const { stream } = client.watches;
    stream.write(eventsAt(6, "a", true));
    await client.next(1);
    stream.write({ type: "canceled", revision: 6, reason: "slow", compactRevision: 0, resumeRevision: 6 });
    await vi.waitUntil(() => client.watches.stream !== stream, patience);
    client.watches.stream.write(eventsAt(6, "a", true), eventsAt(6, "b"));
    expect(await client.next(1)).toMatchObject([{ events: [{ kv: { key: "Yg==" } }] }]);
    expect([stream.closed, client.watches.stream.request.startRevision]).toEqual([true, 6]);
  });

  test("that its node ends is canceled with a reason, and the others continue", async () => {
    const client = new Client(create(), create());
    await client.next(2);
    const [first, second] = client.watches.streams;
    first!.write({ type: "canceled", revision: 6, reason: "ended", compactRevision: 0, resumeRevision: 6 });
    const [line] = await client.next(1);
    expect([line?.["canceled"], line?.["cancel_reason"]]).toEqual([
      true,
      "etcdserver: watch canceled, the server ended it; watch again from revision 6 to miss nothing",
    ]);
    second!.write({ type: "events", revision: 7, fragment: false, events: [putEvent("a", 7)] });
    expect(await client.next(1)).toMatchObject([{ watch_id: "1", events: [{}] }]);
  });
});

describe("several watches on one stream", () => {
  test("have their own ids, given or assigned", async () => {
    const client = new Client(create({ watch_id: "1" }), create(), create(), create({ watch_id: 7 }));
    const lines = await client.next(4);
    expect(lines.map(({ watch_id: id }) => id)).toEqual(["1", undefined, "2", "7"]);
  });

  test("cannot share an id", async () => {
    const client = new Client(create({ watch_id: 7 }), create({ watch_id: 7 }));
    const [, second] = await client.next(2);
    expect(second).toEqual({
      revision: 5,
      watch_id: "-1",
      created: true,
      canceled: true,
      cancel_reason: "mvcc: duplicate watch ID provided on the WatchStream",
    });
    expect(client.watches.streams.filter(({ closed }) => !closed)).toHaveLength(1);
  });

  test("are canceled one by one; an unknown id is ignored", async () => {
    const client = new Client(create({ watch_id: 7 }), create(), { cancel_request: { watch_id: 9 } });
    client.send({ cancel_request: { watch_id: "7" } });
    const lines = await client.next(3);
    expect(lines.slice(2)).toEqual([{ revision: 5, watch_id: "7", canceled: true }]);
    expect(client.watches.streams.map(({ closed }) => closed)).toEqual([true, false]);
    client.send(create({ watch_id: 7 }));
    expect(await client.next(1)).toEqual([{ revision: 5, watch_id: "7", created: true }]);
  });

  test("send nothing between two fragments", async () => {
    const client = new Client(create({ fragment: true, watch_id: 1 }), create({ fragment: true, watch_id: 2 }));
    await client.next(2);
    const [first, second] = client.watches.streams;
    for (const stream of [first!, second!]) stream.write(eventsAt(6, "a", true));
    expect(await client.next(1)).toMatchObject([{ watch_id: "1", fragment: true }]);
    client.send(create({ watch_id: 3 }), { cancel_request: { watch_id: 1 } });
    second!.write(eventsAt(6, "b"));
    first!.write(eventsAt(6, "b", true));
    expect(await client.next(1)).toMatchObject([{ watch_id: "1", fragment: true }]);
    first!.write(eventsAt(6, "c"));
    const lines = await client.next(5);
    const shapes = lines.map((line) => `${String(line["watch_id"])}${line["fragment"] === true ? "+" : ""}`);
    expect(shapes).toEqual(["1", "2+", "2", "3", "1"]);
  });

  test("go on when a watch is canceled by its node between two fragments", async () => {
    const client = new Client(create({ fragment: true }), create());
    await client.next(2);
    const [first, second] = client.watches.streams;
    first!.write(eventsAt(6, "a", true));
    await client.next(1);
    second!.write(eventsAt(6, "a"));
    first!.write({ type: "canceled", revision: 6, reason: "ended", compactRevision: 0, resumeRevision: 6 });
    expect(await client.next(2)).toMatchObject([{ canceled: true }, { watch_id: "1", events: [{}] }]);
  });

  test("are opened at the same time, and announced in order", async () => {
    const client = new Client();
    client.watches.begin = [];
    client.send(create({ watch_id: 1 }), create({ watch_id: 1 }), { cancel_request: { watch_id: 1 } }, create());
    await vi.waitUntil(() => client.watches.streams.length === 3, patience);
    for (const stream of client.watches.streams.toReversed()) stream.write({ type: "created", revision: 5 });
    expect(await client.next(4)).toMatchObject([
      { watch_id: "1", created: true },
      { watch_id: "-1", canceled: true },
      { watch_id: "1", canceled: true },
      { created: true },
    ]);
    expect(client.watches.streams.map(({ closed }) => closed)).toEqual([true, true, false]);
  });
});

describe("many watches on one stream", () => {
  /** A stream whose further watches share a feed. The first of them has the id 100. */
  async function crowded(...requests: readonly object[]): Promise<{ client: Client; feed: FakeStream }> {
    const own = Array.from({ length: maxSingleStreams }, () => create({ key: base64("own") }));
    const client = new Client(...own, ...requests.map((more, at) => create({ watch_id: 100 + at, ...more })));
    await client.next(own.length + requests.length);
    return { client, feed: client.watches.streams[maxSingleStreams]! };
  }

  test("are created with a few calls: 1,000 share one stream and at most three reads", async () => {
    const { client, feed } = await crowded(...Array.from({ length: 1000 }, () => ({})));
    expect(client.watches.streams).toHaveLength(maxSingleStreams + 1);
    expect(client.watches.reads).toBeLessThanOrEqual(3);
    expect(feed.request).toMatchObject({ key: new Uint8Array(0), rangeEnd: Uint8Array.of(0) });
    client.controller.abort();
    await vi.waitUntil(() => client.watches.streams.every(({ closed }) => closed), patience);
  });

  test("each get their own events, a whole revision at a time", async () => {
    const { client, feed } = await crowded({ range_end: base64("c") }, { key: base64("b") }, { filters: ["NOPUT"] });
    feed.write(eventsAt(6, "a", true));
    expect(await client.next(0)).toEqual([]);
    feed.write(eventsAt(6, "b", true), eventsAt(6, "c"));
    expect(await client.next(2)).toMatchObject([
      { watch_id: "100", revision: 6, events: [{ kv: { key: "YQ==" } }, { kv: { key: "Yg==" } }] },
      { watch_id: "101", revision: 6, events: [{ kv: { key: "Yg==" } }] },
    ]);
  });

  test("start at a recent revision without a call, and at an older one with a stream that ends when it has caught up", async () => {
    const { client, feed } = await crowded({ key: base64("b") });
    feed.write(eventsAt(6, "a"), eventsAt(7, "a"));
    await client.next(0);
    client.send(create({ watch_id: 200, start_revision: 7 }));
    expect(await client.next(2)).toMatchObject([{ created: true }, { events: [{ kv: { mod_revision: "7" } }] }]);
    client.send(create({ watch_id: 201, start_revision: 3 }));
    await client.next(1);
    const own = client.watches.streams[maxSingleStreams + 1]!;
    own.write(eventsAt(4, "a"), eventsAt(6, "a"));
    expect(await client.next(2)).toMatchObject([
      { watch_id: "201", events: [{ kv: { mod_revision: "4" } }, { kv: { mod_revision: "6" } }] },
      { watch_id: "201", events: [{ kv: { mod_revision: "7" } }] },
    ]);
    expect([own.request.startRevision, own.closed]).toEqual([3, true]);
  });

  test("catch up a few at a time, and all in the end", async () => {
    const budget = useBudget();
    const { client } = await crowded(...Array.from({ length: maxSingleStreams + 3 }, () => ({ start_revision: 3 })));
    const behind = (): FakeStream[] =>
      client.watches.streams.slice(maxSingleStreams + 1).filter(({ closed }) => !closed);
    expect(behind()).toHaveLength(maxSingleStreams);
    expect(budget.usedBytes("streams")).toBe(2 * (maxSingleStreams - freeStreams) * streamBytes);
    for (const count of [maxSingleStreams, 3]) {
      await vi.waitUntil(() => behind().length === count, patience);
      for (const stream of behind()) stream.write(eventsAt(5, "a"));
      expect(await client.next(count)).toHaveLength(count);
    }
    client.controller.abort();
    await client.ended;
    expect(budget.usedBytes("streams")).toBe(0);
  });

  test("have only a few streams from nodes while those of others fill the memory", async () => {
    const budget = useBudget();
    budget.share("streams").hold(budget.limitBytes, Number.POSITIVE_INFINITY);
    const client = new Client(...Array.from({ length: 20 }, () => create({ start_revision: 3 })));
    await client.next(20);
    expect(client.watches.streams).toHaveLength(freeStreams + 1 + freeStreams);
  });

  test("read a large revision with a stream of their own", async () => {
    const { client, feed } = await crowded({}, { key: base64("b") });
    const { item, ...put } = putEvent("a", 7);
    const large = { ...put, item: { ...item, valueBytes: maxLagBytes + 1, value: null } };
    feed.write({ type: "events", revision: 7, fragment: true, events: [large] });
    await vi.waitUntil(() => client.watches.stream !== feed, patience);
    expect(client.watches.stream.request).toMatchObject({ key: Uint8Array.of(97), startRevision: 7 });
    feed.write(eventsAt(7, "b"));
    client.watches.stream.write(eventsAt(7, "a"));
    expect((await client.next(2)).map((line) => String(line["watch_id"])).toSorted()).toEqual(["100", "101"]);
  });

  test("count the events of their feed in the memory of the isolate, until it ends", async () => {
    const budget = useBudget();
    const { client, feed } = await crowded({});
    feed.write(eventsAt(6, "a"));
    await client.next(1);
    expect(budget.usedBytes("backlogs")).toBeGreaterThan(400);
    client.controller.abort();
    await vi.waitUntil(() => budget.usedBytes("backlogs") === 0, patience);
  });

  test("are canceled with their feed, and later ones get a new feed", async () => {
    const { client, feed } = await crowded({}, {});
    feed.write({ type: "canceled", revision: 9, reason: "compacted", compactRevision: 8, resumeRevision: 8 });
    expect(await client.next(2)).toMatchObject([{ compact_revision: "8" }, { compact_revision: "8" }]);
    client.send(create());
    await client.next(1);
    client.watches.stream.write(eventsAt(10, "a"));
    expect(await client.next(1)).toMatchObject([{ events: [{}] }]);
  });

  test("of a caller with rights to some keys share a feed of those keys alone", async () => {
    const client = new Client();
    Object.assign(client.watches.call.target, { access: { reads: [{ from: "a", to: "c" }] } });
    client.send(...Array.from({ length: maxSingleStreams + 2 }, () => create()), create({ key: base64("x") }));
    await client.next(maxSingleStreams + 3);
    expect(client.watches.streams.slice(maxSingleStreams).map(({ request }) => request)).toMatchObject([
      { key: Uint8Array.of(97), rangeEnd: Uint8Array.of(99) },
      { key: Uint8Array.of(120), rangeEnd: null },
    ]);
  });
});

describe("a progress request", () => {
  /** Two watches that have sent nothing since revision 5, and the probes with which the request asks for each. */
  async function request(revision: number): Promise<{ client: Client; streams: FakeStream[] }> {
    const client = new Client(create({ watch_id: 1 }), create({ watch_id: 2 }));
    await client.next(2);
    client.watches.revision = revision;
    client.send({ progress_request: {} });
    await vi.waitUntil(() => client.watches.streams.length === 4, patience);
    return { client, streams: client.watches.streams };
  }

  test("is answered with the present revision after all events up to it", async () => {
    const { client, streams } = await request(9);
    const [busy, , busyProbe, quietProbe] = streams;
    expect(quietProbe!.request).toMatchObject({ startRevision: 6, progressMs: promptProgressMs });
    quietProbe!.write({ type: "progress", revision: 9 });
    busyProbe!.write(eventsAt(7, "a"), { type: "progress", revision: 9 });
    expect(await client.next(0)).toEqual([]);
    busy!.write(eventsAt(7, "a"));
    expect(await client.next(2)).toMatchObject([{ events: [{}] }, { revision: 9, watch_id: "-1" }]);
    expect(streams.map(({ closed }) => closed)).toEqual([false, false, true, true]);
  });

  test("does not hold up a cancellation, nor wait for that watch", async () => {
    const { client, streams } = await request(9);
    client.send({ cancel_request: { watch_id: 1 } });
    expect(await client.next(1)).toMatchObject([{ watch_id: "1", canceled: true }]);
    streams[3]!.write({ type: "progress", revision: 9 });
    expect(await client.next(1)).toEqual([{ revision: 9, watch_id: "-1" }]);
  });

  test("is answered before later events", async () => {
    const { client, streams } = await request(7);
    const [busy, , , quietProbe] = streams;
    busy!.write(eventsAt(7, "a"), eventsAt(8, "a"));
    expect(await client.next(1)).toMatchObject([{ revision: 7, events: [{}] }]);
    quietProbe!.write({ type: "progress", revision: 8 });
    expect(await client.next(2)).toMatchObject([
      { revision: 7, watch_id: "-1" },
      { revision: 8, events: [{}] },
    ]);
  });

  test("is not answered while a watch stays behind, and events go on", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const { client, streams } = await request(7);
    streams[0]!.write(eventsAt(8, "a"));
    await vi.advanceTimersByTimeAsync(maxRoundMs);
    expect(await client.next(1)).toMatchObject([{ revision: 8, events: [{}] }]);
  });

  test("is answered later if the history that would show the progress is compacted", async () => {
    const client = new Client(create());
    await client.next(1);
    const { stream } = client.watches;
    client.watches.revision = 9;
    client.watches.begin = [
      { type: "canceled", revision: 9, reason: "compacted", compactRevision: 9, resumeRevision: 9 },
    ];
    client.send({ progress_request: {} });
    await vi.waitUntil(() => client.watches.streams[1]?.closed, patience);
    expect(await client.next(0)).toEqual([]);
    stream.write({ type: "progress", revision: 9 });
    expect(await client.next(1)).toEqual([{ revision: 9, watch_id: "-1" }]);
  });

  test("is answered before a later cancellation", async () => {
    const client = new Client(create(), { progress_request: {} }, { cancel_request: {} });
    expect(await client.next(3)).toEqual([
      { revision: 5, created: true },
      { revision: 5, watch_id: "-1" },
      { revision: 5, canceled: true },
    ]);
  });

  test("is ignored before the first watch, and while a watch has not begun", async () => {
    const client = new Client({ progress_request: {} }, {}, create({ start_revision: 9 }), { progress_request: {} });
    expect(await client.next(1)).toEqual([{ revision: 5, created: true }]);
  });

  test.each([1, 2 * maxSingleStreams])("gets the store's revision although %i watches are quiet", async (quiet) => {
    const app = new EtcdApp();
    const { readable, writable } = new TransformStream<string, string>();
    const writer = writable.getWriter();
    const say = (message: object): void => void writer.write(JSON.stringify(message));
    for (let count = 0; count < quiet; count += 1) say(create());
    say(create({ key: base64("busy") }));
    const init = { body: readable.pipeThrough(new TextEncoderStream()), duplex: "half" } as RequestInit;
    const lines = new LineReader(await app.send("POST", "/v3/watch", init));
    for (let count = 0; count <= quiet; count += 1) await lines.next();
    await app.put("busy", "v");
    await lines.next();
    await app.put("other", "v");
    say({ progress_request: {} });
    expect(await lines.next()).toMatchObject({ header: { revision: `${await app.revision()}` }, watch_id: "-1" });
    await lines.cancel();
  });
});

describe("progress", () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["Date"] });
    return () => vi.useRealTimers();
  });

  test("is sent every five seconds without events to a watch that asks for it", async () => {
    const client = new Client(create({ progress_notify: true }), create());
    await client.next(2);
    expect(client.watches.streams.map(({ request }) => request.progressMs)).toEqual([5000, 10_000]);
    for (const stream of client.watches.streams) stream.write({ type: "progress", revision: 7 });
    expect(await client.next(1)).toEqual([{ revision: 7 }]);
  });

  test("is sent once without a request where silence would hide a disconnect", async () => {
    const client = new Client(create(), create());
    Object.assign(client.watches.call, { maxSilenceMs: 50_000 });
    await client.next(2);
    const progress = async (revision: number): Promise<unknown> => {
      for (const stream of client.watches.streams) stream.write({ type: "progress", revision });
      await new Promise((resolve) => setTimeout(resolve, 20));
      return client.lines.splice(0);
    };
    vi.setSystemTime(Date.now() + 49_000);
    expect(await progress(6)).toEqual([]);
    vi.setSystemTime(Date.now() + 1000);
    expect(await progress(7)).toEqual([{ revision: 7 }]);
    expect(await progress(8)).toEqual([]);
  });
});

describe("a stream", () => {
  test("stays open after the last request, and closes its watches when the client disconnects", async () => {
    const client = new Client(create());
    await client.next(1);
    client.noMore();
    client.watches.stream.write({ type: "events", revision: 6, fragment: false, events: [putEvent("a", 6)] });
    await client.next(1);
    client.controller.abort();
    expect(await client.ended).toBe("over");
    expect(client.watches.stream.closed).toBe(true);
  });

  test.each([[[]], [[{}]], [[{ progress_request: {} }]], [[{ create_request: null }]]])(
    "that has nothing but %j is refused, while etcd never responds",
    async (requests) => {
      const client = new Client(...requests);
      client.noMore();
      expect(await client.ended).toMatchObject({ code: "invalidArgument" });
    },
  );

  test.each([{ create_request: { key: "@" } }, { create_request: 1 }, 5])(
    "that begins with %j fails as in etcd, with an error of the server",
    async (request) => {
      expect(await new Client(request).ended).toMatchObject({ code: "unknown", httpStatus: 500 });
    },
  );

  test("ends when a watch cannot continue", async () => {
    const client = new Client(create());
    await client.next(1);
    vi.spyOn(client.watches.stream, "next").mockRejectedValueOnce(new Error("no node"));
    client.watches.stream.write({ type: "progress", revision: 6 }, { type: "progress", revision: 7 });
    expect(await client.ended).toMatchObject({ message: "no node" });
    expect(client.watches.stream.closed).toBe(true);
  });

  test("that ends while a watch is being opened closes that watch too", async () => {
    const client = new Client(create());
    await client.next(1);
    const { streams } = client.watches;
    const opened = Promise.withResolvers<void>();
    vi.spyOn(client.watches.call.cluster, "subscribe").mockImplementationOnce(async (_, options) => {
      await opened.promise;
      const late = new FakeStream(options);
      late.write({ type: "created", revision: 5 });
      streams.push(late);
      return late;
    });
    vi.spyOn(streams[0]!, "next").mockRejectedValueOnce(new Error("no node"));
    client.send(create());
    streams[0]!.write({ type: "progress", revision: 6 }, { type: "progress", revision: 7 });
    expect(await client.ended).toMatchObject({ message: "no node" });
    opened.resolve();
    await vi.waitUntil(() => streams.length === 2 && streams[1]!.closed, patience);
    expect(client.lines).toEqual([]);
  });

  test("has at most 10,000 watches", async () => {
    const client = new Client(...Array.from({ length: 10_001 }, () => create()));
    const lines = await client.next(10_001);
    expect(lines.filter(({ canceled }) => canceled === true)).toEqual([lines.at(-1)]);
    expect(lines.at(-1)).toMatchObject({ cancel_reason: "etcdserver: too many watches on one stream" });
  });
});

test("a stream gets only a few watches while those of others fill the memory, and gives its own back", async () => {
  const budget = useBudget(1_000_000);
  const other = budget.share("watches");
  other.hold(500_000, Number.POSITIVE_INFINITY);
  const long = create({ key: base64("a".repeat(2048)) });
  const client = new Client(...Array<object>(3).fill(long));
  const reasons = (await client.next(3)).map((line) => line["cancel_reason"]);
  expect(reasons).toEqual([undefined, undefined, "etcdserver: no memory for more watches"]);
  other.release();
  client.send(long, long);
  await client.next(2);
  expect(budget.usedBytes("watches")).toBe(4 * 6144);
  client.send({ cancel_request: { watch_id: 0 } });
  await client.next(1);
  expect(budget.usedBytes("watches")).toBe(3 * 6144);
  client.controller.abort();
  await client.ended;
  expect(budget.usedBytes("watches")).toBe(0);
});

test("a stream reads only a few requests ahead while others fill the memory", async () => {
  const budget = useBudget();
  budget.share("backlogs").hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const end = new AbortController();
  onTestFinished(() => end.abort());
  const { promise: reading, resolve: read } = Promise.withResolvers<void>();
  const counts = { taken: 0, sent: 0 };
  async function* requests(): AsyncGenerator {
    for (; counts.taken < 100; counts.taken += 1) yield create();
  }
  const send = (): Promise<void> => reading.then(() => void (counts.sent += 1));
  void (methods.get("watch") as StreamMethod).serve(new FakeWatches(end.signal).call, requests(), send);
  await vi.waitUntil(() => counts.taken >= 2, patience);
  await new Promise(setImmediate);
  expect(counts.taken).toBe(2);
  read();
  await vi.waitUntil(() => counts.sent === 100, patience);
});
