/** Tests the stream that a reader in the Worker receives while nodes fail. */

import { beforeEach, describe, expect, test, vi } from "vitest";
import { ClusterClient, type MessageStream, type SubscribeOptions } from "../../../src/group/client/cluster-client.ts";
import { ApiError } from "../../../src/group/base/errors.ts";
import { internalHeader, internalPath } from "../../../src/node/protocol/calls.ts";
import { encodeLengthPrefixed, endOfParts } from "../../../src/support/bytes/parts.ts";
import type { FakeGroup } from "../fake-group.ts";
import { FakeNamespace } from "../fake-namespace.ts";
import { type Call, exceptStatus, faults } from "../faults.ts";
import { elapse, useVirtualTime } from "../virtual-time.ts";

useVirtualTime();

type Answer = (call: Call) => Response | Promise<Response>;

let nodes: FakeNamespace;
let group: FakeGroup;
/** Handles all calls except those for the status. */
let answer: Answer;
let client: ClusterClient;
/** The streams that nodes have opened, in order. */
let streams: Served[];

/** The node's side of a stream. */
interface Served {
  readonly call: Call;
  readonly request: string;
  readonly controller: ReadableStreamDefaultController<Uint8Array>;
  cancelled: boolean;
}

beforeEach(() => {
  nodes = new FakeNamespace();
  group = nodes.group();
  group.index = 7;
  group.fail(exceptStatus((call) => answer(call)));
  client = new ClusterClient();
  streams = [];
  answer = serve;
});

const bytes = (from: string): Uint8Array => new TextEncoder().encode(from);
const text = (from: Uint8Array): string => new TextDecoder().decode(from);

function serve(call: Call): Response {
  // If virtual time jumps during an opening, that is late, and the leader has to prove its majority.
  if (call.path === internalPath.confirm) return group.respond(call.node, "");
  const body = new ReadableStream<Uint8Array>({
    start: (controller) => {
      streams.push({ call, request: text(call.body), controller, cancelled: false });
    },
    cancel: () => {
      streams.find((served) => served.call === call)!.cancelled = true;
    },
  });
  return group.respond(call.node, body);
}

function write(at: number, ...messages: readonly string[]): void {
  for (const message of messages) streams[at]!.controller.enqueue(encodeLengthPrefixed(bytes(message)));
}

/** Opens a stream that resumes after the last message. */
async function open(options: Partial<SubscribeOptions> = {}, timeoutMs = 10_000): Promise<Reader> {
  const reader = new Reader();
  const opening = client.subscribe(nodes.target(timeoutMs), {
    request: bytes("from the beginning"),
    resume: () => bytes(`behind ${reader.last}`),
    ...options,
  });
  const { value } = await elapse(opening);
  reader.stream = value;
  return reader;
}

class Reader {
  stream!: MessageStream;
  last = "";

  /** Returns the next message; "end" after the last one. */
  async next(): Promise<string> {
    const { done, value } = await this.stream.next();
    if (done === true) return "end";
    this.last = text(value);
    return this.last;
  }

  async take(count: number): Promise<string[]> {
    const taken: string[] = [];
    while (taken.length < count) taken.push((await elapse(this.next())).value);
    return taken;
  }
}

async function pass(timeMs: number): Promise<void> {
  await elapse(new Promise((resolve) => setTimeout(resolve, timeMs)));
}

async function failure(promise: Promise<unknown>): Promise<{ code: string; elapsedMs: number }> {
  const { value, elapsedMs } = await elapse(promise.catch((error: unknown) => error));
  if (!(value instanceof ApiError)) throw new Error(`not an error: ${String(value)}`);
  return { code: value.code, elapsedMs };
}

describe("a stream", () => {
  const measureAll = (): Promise<unknown> => elapse(client.callAll(nodes.target(10_000), internalPath.status, 1000));

  test("is opened at the leader if that is the first node to respond", async () => {
    expect((await open()).stream.position.node).toBe("n1");
  });

  test("is opened at a follower that is as near as the leader, with the reader's request", async () => {
    await measureAll();
    await open({ bounds: { minIndex: 5 } });
    const { node, path, headers, body } = nodes.requests[0]!;
    expect(["n2", "n3"]).toContain(node);
    expect([path, text(body)]).toEqual([internalPath.subscribe, "from the beginning"]);
    expect([headers.get(internalHeader.consistency), headers.get(internalHeader.minIndex)]).toEqual([null, "5"]);
  });

  test("is opened at the leader if no other node can serve it", async () => {
    await measureAll();
    answer = (call) => (call.node === "n1" ? serve(call) : group.refuse(call.node, "overloaded"));
    const { stream } = await open();
    expect([stream.position.node, nodes.requests.length]).toEqual(["n1", 3]);
  });

  test("is only opened at the node that it names", async () => {
    expect((await open({ node: "n1" })).stream.position.node).toBe("n1");
    answer = faults.throwing;
    expect((await failure(open({ node: "n3" }, 2000))).code).toBe("unavailable");
    expect(new Set(nodes.asked())).toEqual(new Set(["n1", "n3"]));
    expect((await failure(open({ node: "n9" }))).code).toBe("invalid_parameter");
  });

  test("returns its messages one by one, however they are split into chunks, and then its end", async () => {
    const reader = await open();
    const sent = [...encodeLengthPrefixed(bytes("one")), ...encodeLengthPrefixed(bytes("two")), ...endOfParts];
    for (const byte of sent) streams[0]!.controller.enqueue(Uint8Array.of(byte));
    expect(await reader.take(3)).toEqual(["one", "two", "end"]);
    expect(await reader.take(1)).toEqual(["end"]);
    expect(nodes.requests).toHaveLength(1);
  });

  test("can be read by a loop", async () => {
    const { stream } = await open();
    write(0, "one", "two");
    streams[0]!.controller.enqueue(endOfParts);
    const read = async (): Promise<string[]> => {
      const messages: string[] = [];
      for await (const message of stream) messages.push(text(message));
      return messages;
    };
    expect((await elapse(read())).value).toEqual(["one", "two"]);
  });
});

describe("a stream with a failed node", () => {
  test.each([
    ["breaks off", (served: Served) => served.controller.close()],
    ["fails", (served: Served) => served.controller.error(new Error("Network connection lost."))],
    ["sends invalid data", (served: Served) => served.controller.enqueue(bytes("<!doctype html>"))],
  ])("that %s resumes at another node after the last message", async (_, end) => {
    const reader = await open();
    write(0, "one", "two");
    expect(await reader.take(2)).toEqual(["one", "two"]);
    const before = reader.stream.position.node;
    end(streams[0]!);
    const next = reader.next();
    await pass(10);
    expect(streams[1]!.request).toBe("behind two");
    expect(streams[1]!.call.node).not.toBe(before);
    write(1, "three");
    expect((await elapse(next)).value).toBe("three");
    expect(reader.stream.position.node).toBe(streams[1]!.call.node);
  });

  test("is closed when it sends neither messages nor heartbeats", async () => {
    const reader = await open();
    const next = reader.next();
    for (let count = 0; count < 20; count += 1) {
      await vi.advanceTimersByTimeAsync(10_000);
      streams[0]!.controller.enqueue(encodeLengthPrefixed(new Uint8Array(0)));
    }
    expect(streams).toHaveLength(1);
    await vi.advanceTimersByTimeAsync(45_000);
    await pass(5);
    expect(streams).toHaveLength(2);
    expect(streams[0]!.cancelled).toBe(true);
    write(1, "one");
    expect((await elapse(next)).value).toBe("one");
  });

  test("is not closed while the reader does not read", async () => {
    const reader = await open();
    write(0, "one", "two");
    expect(await reader.take(1)).toEqual(["one"]);
    await vi.advanceTimersByTimeAsync(100_000);
    expect(await reader.take(1)).toEqual(["two"]);
    expect(streams).toHaveLength(1);
  });

  test("fails after half a minute without a node", async () => {
    const reader = await open();
    write(0, "one");
    await reader.take(1);
    answer = faults.throwing;
    streams[0]!.controller.close();
    const { code, elapsedMs } = await failure(reader.next());
    expect(code).toBe("unavailable");
    expect(elapsedMs).toBeGreaterThan(29_000);
    expect(elapsedMs).toBeLessThanOrEqual(30_000);
    expect(nodes.requests.length).toBeLessThan(1000);
  });

  test("that each node breaks at once is retried with delays, and fails, too", async () => {
    const reader = await open();
    answer = (call) => {
      const response = serve(call);
      streams.at(-1)!.controller.close();
      return response;
    };
    streams[0]!.controller.close();
    const { code, elapsedMs } = await failure(reader.next());
    expect([code, elapsedMs <= 31_000]).toEqual(["unavailable", true]);
    expect(streams.length).toBeGreaterThan(20);
    expect(streams.length).toBeLessThan(100);
  });
});

describe("a stream that its reader closes", () => {
  test.each([
    ["by a signal", (_: Reader, controller: AbortController) => controller.abort()],
    ["by its return", (reader: Reader) => void reader.stream.return()],
  ])("%s ends at its node, and for a pending read", async (_, end) => {
    const controller = new AbortController();
    const reader = await open({ signal: controller.signal });
    write(0, "one");
    expect(await reader.take(1)).toEqual(["one"]);
    const next = reader.next();
    end(reader, controller);
    expect(await elapse(next)).toEqual({ value: "end", elapsedMs: 0 });
    expect([streams[0]!.cancelled, streams[0]!.call.signal?.aborted]).toEqual([true, true]);
    expect(await reader.take(1)).toEqual(["end"]);
    expect(nodes.requests).toHaveLength(1);
  });

  test("while it is being opened leaves no open stream", async () => {
    const reader = await open();
    let release = (): void => undefined;
    answer = async (call) => {
      await new Promise<void>((resolve) => (release = resolve));
      return serve(call);
    };
    streams[0]!.controller.close();
    const next = reader.next();
    await pass(5);
    await reader.stream.return();
    expect((await elapse(next)).value).toBe("end");
    release();
    await pass(5);
    expect(streams).toHaveLength(2);
    expect(streams[1]!.cancelled).toBe(true);
  });

  test("before its start makes no call", async () => {
    await expect(open({ signal: AbortSignal.abort() })).rejects.toMatchObject({ name: "AbortError" });
    expect(nodes.requests).toEqual([]);
  });
});

describe("a stream does not start", () => {
  test("if all nodes are overloaded, and calls none of them twice", async () => {
    answer = ({ node }) => group.refuse(node, "overloaded");
    expect(await failure(open())).toEqual({ code: "overloaded", elapsedMs: 0 });
    expect(nodes.asked().toSorted()).toEqual(["n1", "n2", "n3"]);
  });

  test.each([
    ["bad_request", "unavailable"],
    ["too_large", "too_large"],
  ] as const)("if a node refuses it with %s", async (refusal, code) => {
    answer = ({ node }) => group.refuse(node, refusal);
    expect(await failure(open())).toEqual({ code, elapsedMs: 0 });
    expect(nodes.asked()).toHaveLength(1);
  });

  test("before there is a leader, within its timeout", async () => {
    group.leader = null;
    answer = (call) => (group.leader === null ? group.refuse(call.node, "not_leader") : serve(call));
    setTimeout(() => (group.leader = "n3"), 2000);
    const opening = open();
    const { elapsedMs } = await elapse(opening);
    expect(elapsedMs).toBeGreaterThanOrEqual(2000);
    expect(elapsedMs).toBeLessThan(2500);
    group.leader = null;
    group.term = 2;
    expect(await failure(open({}, 3000))).toMatchObject({ code: "no_leader" });
  });
});
