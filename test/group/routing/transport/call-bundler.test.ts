/** Tests calls of one isolate that travel together: each caller gets its own outcome, as for a single call. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { beforeEach, describe, expect, test } from "vitest";
import { endOfParts, encodeLengthPrefixed } from "../../../../src/support/bytes/parts.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { platformError } from "../../../../src/tools/emulator/network/rules.ts";
import { maxBatchBytes } from "../../../../src/node/protocol/batch.ts";
import { type BundledCall, decodeBundle, encodeBundledAnswer } from "../../../../src/node/protocol/bundle.ts";
import { internalHeader, internalPath, type CallOutcome } from "../../../../src/node/protocol/calls.ts";
import { Random } from "../../../simulation/core/random.ts";
import type { FakeGroup } from "../../fake-group.ts";
import { FakeNamespace } from "../../fake-namespace.ts";
import { type Call, exceptStatus, faults } from "../../faults.ts";
import { elapse, useVirtualTime } from "../../virtual-time.ts";

useVirtualTime();

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (from: Uint8Array): string => new TextDecoder().decode(from);
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

type Answer = (call: Call) => Response | Promise<Response>;

let nodes: FakeNamespace;
let group: FakeGroup;
/** Handles all calls except those for the status. */
let answer: Answer;
let client: ClusterClient;
/** What travelled in each request to a node, in order. */
let requests: string[];

/** Answers each call of a bundle with the given outcome, or not at all. */
type Serve = (command: string, call: BundledCall) => CallOutcome | null;
const echo: Serve = (command) => ({ done: true, result: bytes(`${command}!`), index: 100 + command.length });

function serve(each: Serve, isWhole = true): void {
  answer = async (call: Call) => {
    if (call.path !== internalPath.bundle) {
      requests.push(text(call.body));
      await pause(20);
      return group.respond(call.node, `${text(call.body)}!`);
    }
    const calls = decodeBundle(call.body);
    requests.push(calls.map(({ body }) => text(body)).join(" "));
    await pause(20);
    const parts = calls.flatMap((bundled, callIndex) => {
      const outcome = each(text(bundled.body), bundled);
      if (outcome === null) return [];
      const at = { term: 3, index: outcome.done ? outcome.index : 50, generation: 0, leader: group.leader };
      return [encodeLengthPrefixed(encodeBundledAnswer({ callIndex, ...at, outcome }))];
    });
    // The last answer comes first: callers are told apart by their indexes.
    const chunks = [...parts.toReversed(), ...(isWhole ? [endOfParts] : [])];
    return group.respond(call.node, new Blob(chunks).stream());
  };
}

beforeEach(() => {
  nodes = new FakeNamespace();
  group = nodes.group();
  group.index = 7;
  group.fail(exceptStatus((call) => answer(call)));
  client = new ClusterClient();
  requests = [];
  serve(echo);
});

/** The result of a write, or the code of its error with a mark for an unknown outcome. */
async function write(command: string, { timeoutMs = 10_000, repeatable = false } = {}): Promise<string> {
  const target = { ...nodes.target(timeoutMs), keepAlive: Object.assign(() => {}, { isWorker: true }) };
  try {
    const { body, position } = await client.propose(target, bytes(command), repeatable);
    return `${text(body)} ${position.index}`;
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return `${error.code}${error.ambiguous ? "?" : ""}`;
  }
}

async function read(query: string): Promise<string> {
  const target = { ...nodes.target(), keepAlive: Object.assign(() => {}, { isWorker: true }) };
  return text((await client.query(target, bytes(query))).body);
}

describe("calls to the same leader", () => {
  test("go alone while no other is under way", async () => {
    await elapse(write("a"));
    await elapse(write("b"));
    expect(requests).toEqual(["a", "b"]);
  });

  test("gather while one is under way, and each caller gets its own result", async () => {
    const { value } = await elapse(Promise.all(["a", "bb", "ccc", "dddd"].map((command) => write(command))));
    expect(value).toEqual(["a! 7", "bb! 102", "ccc! 103", "dddd! 104"]);
    expect(requests).toEqual(["a", "bb ccc dddd"]);
  });

  test("each tell the leader whether a longer attempt will follow", async () => {
    const [first, digits] = [answer, [] as unknown[]];
    answer = (call) => {
      digits.push(call.headers.get(internalHeader.willRetry));
      return first(call);
    };
    const keyed = { repeatable: true };
    const all = [keyed, keyed, {}, { ...keyed, timeoutMs: 3000 }, keyed, keyed];
    await elapse(Promise.all(all.map((options, at) => write(String(at), options))));
    expect(requests).toEqual(["0", "1 2 3 4 5"]);
    expect(digits).toEqual(["1", "10011"]);
  });

  test("keep no result in memory while others of their bundle are open", async () => {
    const first = answer;
    const outcome = { done: true, result: bytes("b!"), index: 8 } as const;
    const part = (callIndex: number) =>
      encodeBundledAnswer({ callIndex, term: 3, index: 8, generation: 0, leader: group.leader, outcome });
    const open = new ReadableStream({
      start: (stream) => {
        for (const at of [0, 2]) stream.enqueue(encodeLengthPrefixed(part(at)));
      },
    });
    answer = (call) => (call.path === internalPath.bundle ? group.respond(call.node, open) : first(call));
    const target = { ...nodes.target(), keepAlive: Object.assign(() => {}, { isWorker: true }) };
    const weakly = () => client.propose(target, bytes("b"), false).then(({ body }) => new WeakRef(body));
    const [, answered, unanswered] = [write("a"), weakly(), write("c"), write("d")];
    const { value } = await elapse(answered);
    await elapse(pause(100));
    setFlagsFromString("--expose-gc");
    (runInNewContext("gc") as () => void)();
    expect(value.deref()).toBeUndefined();
    expect((await elapse(unanswered)).value).toBe("c! 7");
  });

  test("do not mix reads with writes, which the platform repeats", async () => {
    await elapse(read("the leader"));
    requests = [];
    const calls = [write("a"), read("x"), write("b"), read("y"), write("c")];
    const { value } = await elapse(Promise.all(calls));
    expect(value).toEqual(["a! 7", "x!", "b! 101", "y!", "c! 101"]);
    expect(requests.toSorted()).toEqual(["a", "b c", "x", "y"]);
  });

  test("leave after a moment although none is answered", async () => {
    const first = answer;
    answer = (call) => (text(call.body) === "hangs" ? untilAborted(call) : first(call));
    const hanging = write("hangs", { timeoutMs: 3000 });
    const { value, elapsedMs } = await elapse(Promise.all([write("b"), write("c")]));
    expect(value).toEqual(["b! 101", "c! 101"]);
    expect(elapsedMs).toBeLessThan(50);
    expect((await elapse(hanging)).value).toBe("timeout?");
  });

  test("wait no longer for a request whose client may have left", async () => {
    const first = answer;
    answer = (call) => (text(call.body) === "hangs" ? untilAborted(call) : first(call));
    const hanging = write("hangs", { timeoutMs: 3000 });
    await elapse(pause(200));
    await elapse(write("b"));
    expect(requests).toEqual(["b"]);
    await elapse(hanging);
  });
});

describe.each([1, 2, 3])("writes at random times (seed %i)", (seed) => {
  const count = 100;

  /** Starts the writes after the isolate has found the leader and paused. Returns the duration of each. */
  async function writeWithGaps(leastMs: number, mostMs: number, send = write): Promise<number[]> {
    const random = new Random(seed);
    await elapse(send("first").then(() => pause(200)));
    requests = [];
    const timed = async (startsInMs: number): Promise<number> => {
      await pause(startsInMs);
      const sinceMs = Date.now();
      expect(await send("a")).toMatch(/^a!/);
      return Date.now() - sinceMs;
    };
    let atMs = 0;
    const starts = Array.from({ length: count }, () => (atMs += Math.round(random.between(leastMs, mostMs))));
    return (await elapse(Promise.all(starts.map(timed)))).value;
  }

  test("do not wait for each other below 100 a second, although earlier ones are under way", async () => {
    expect(new Set(await writeWithGaps(12, 30))).toEqual(new Set([20]));
  });

  test("share their requests at 500 a second, once the first ten have shown that rate", async () => {
    await writeWithGaps(0, 4);
    const later = requests.slice(10).map((commands) => commands.split(" ").length);
    expect(later.reduce((sum, calls) => sum + calls) / later.length).toBeGreaterThan(1.5);
  });

  test("of a node wait for its previous request, also below 100 a second", async () => {
    const target = { ...nodes.target(), keepAlive: () => {}, hasFewCalls: true };
    const served = answer;
    answer = (call) => pause(80).then(() => served(call));
    await writeWithGaps(12, 30, async (command) => text((await client.propose(target, bytes(command), false)).body));
    expect(requests.length).toBeLessThan(count / 4);
  });
});

test("the calls of a burst share requests also if they begin 2 ms apart", async () => {
  await elapse(write("first").then(() => pause(200)));
  await elapse(Promise.all(["a", "b", "c", "d"].map((command, at) => pause(2 * at).then(() => write(command)))));
  expect(requests).toEqual(["first", "a", "b c d"]);
});

test("a burst after a pause of its isolate takes two requests", async () => {
  await elapse(write("first").then(() => pause(200)));
  await elapse(Promise.all(["a", "b", "c", "d"].map((command) => write(command))));
  expect(requests).toEqual(["first", "a", "b c d"]);
});

describe("each call of a bundle", () => {
  test("has its own time", async () => {
    serve((command, call) => (command === "slow" ? null : echo(command, call)), false);
    answer = holdStream(answer);
    const calls = [write("a"), write("b"), write("slow", { timeoutMs: 500 })];
    const { value, elapsedMs } = await elapse(Promise.all(calls));
    expect(value).toEqual(["a! 7", "b! 101", "timeout?"]);
    expect(elapsedMs).toBe(500);
  });

  test("has its own refusal", async () => {
    serve((command, call) =>
      command === "no" ? { done: false, code: "store_full", message: "full", ambiguous: false } : echo(command, call),
    );
    const { value } = await elapse(Promise.all(["a", "b", "no"].map((command) => write(command))));
    expect(value).toEqual(["a! 7", "b! 101", "store_full"]);
  });

  test("has an unknown outcome when its answer is missing", async () => {
    serve((command, call) => (command === "c" ? null : echo(command, call)), false);
    const { value } = await elapse(Promise.all(["a", "b", "c"].map((command) => write(command))));
    expect(value).toEqual(["a! 7", "b! 101", "unavailable?"]);
  });

  test("names its attempt, so that a late one has no effect", async () => {
    const attempts: (number | undefined)[] = [];
    serve((command, call) => {
      attempts.push(call.attempt?.number);
      return attempts.length === 1 ? null : echo(command, call);
    }, false);
    const { value } = await elapse(Promise.all(["a", "b"].map((command) => write(command, { repeatable: true }))));
    expect(value).toEqual(["a! 7", "b! 7"]);
    expect(attempts).toEqual([1]);
    expect(requests).toEqual(["a", "b", "b"]);
  });
});

test("however many calls come at once, none but the first goes alone", async () => {
  await elapse(Promise.all(Array.from({ length: 2500 }, () => write("a"))));
  expect(requests.length).toBeLessThan(10);
  expect(requests.join(" ").length).toBe(2 * 2500 - 1);
});

test("a bundle is no larger than a batch", async () => {
  const commands = Array.from({ length: 300 }, (_, at) => `${at} `.padEnd(60_000, "x"));
  await elapse(Promise.all(commands.map((command) => write(command))));
  const sizes = requests.map((commandsOfOne) => commandsOfOne.length);
  expect(Math.max(...sizes)).toBeGreaterThan(maxBatchBytes / 2);
  expect(Math.max(...sizes)).toBeLessThan(maxBatchBytes + 1000);
});

test("a call that may outlast the request of its bundle goes alone", async () => {
  const calls = ["a", "b", "patient", "c"].map((command) =>
    write(command, { timeoutMs: command === "patient" ? 60_000 : 10_000 }),
  );
  await elapse(Promise.all(calls));
  expect(requests.toSorted()).toEqual(["a", "b c", "patient"]);
});

test("the writes of a lost bundle are repeated as such, because their outcome is open", async () => {
  const first = answer;
  answer = (call) => (call.path === internalPath.bundle ? faults.throwing() : first(call));
  const { value } = await elapse(Promise.all(["a", "b", "c"].map((command) => write(command))));
  expect(value).toEqual(["a! 7", "b! 7", "c! 7"]);
  const repeated = nodes.calls.filter(({ path }) => path === internalPath.proposeAgain);
  expect(repeated.map(({ body }) => text(body)).toSorted()).toEqual(["b", "c"]);
});

test("without a way to keep work alive, each call goes alone", async () => {
  const calls = ["a", "b", "c"].map((command) => client.propose(nodes.target(), bytes(command), false));
  await elapse(Promise.all(calls));
  expect(requests.toSorted()).toEqual(["a", "b", "c"]);
});

function untilAborted({ signal }: Call): Promise<never> {
  return new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason as Error)));
}

/** The streams of bundles stay open after their last chunk. */
function holdStream(first: Answer): Answer {
  return async (call) => {
    const response = await first(call);
    if (call.path !== internalPath.bundle || response.body === null) return response;
    const keepOpen = new TransformStream<Uint8Array, Uint8Array>({ flush: () => new Promise(() => {}) });
    return new Response(response.body.pipeThrough(keepOpen), { headers: response.headers });
  };
}

test("a sender that has used up its subrequests ends no other call of its bundle", async () => {
  const served = answer;
  answer = (call) => {
    if (call.path !== internalPath.bundle) return served(call);
    answer = served;
    throw platformError("subrequests");
  };
  const { value } = await elapse(Promise.all(["a", "b", "c"].map((command) => write(command, { repeatable: true }))));
  expect(value).toEqual(["a! 7", "unavailable?", expect.stringMatching(/^c! /)]);
});

test("a read at a chosen node gets more time after a large answer of its bundle has arrived too slowly", async () => {
  const timeoutsMs: number[] = [];
  const whole = answer;
  answer = (call) => {
    if (call.path !== internalPath.bundle) return whole(call);
    timeoutsMs.push(...decodeBundle(call.body).map(({ timeoutMs }) => timeoutMs));
    if (timeoutsMs.length > 1) return whole(call);
    const begun = encodeLengthPrefixed(new Uint8Array(1_000_000)).subarray(0, 100);
    const start = (stream: ReadableStreamDefaultController) => stream.enqueue(begun);
    const pull = () => pause(2500).then(() => Promise.reject(new DOMException("late", "TimeoutError")));
    return group.respond(call.node, new ReadableStream({ start, pull }));
  };
  const target = { ...nodes.target(10_000), keepAlive: () => {}, hasFewCalls: true };
  const query = { query: bytes("a"), consistency: "linearizable", members: target.members.slice(0, 1) } as const;
  expect(text((await elapse(client.queryNodes(target, query))).value.body)).toBe("a!");
  expect(timeoutsMs[1]).toBeGreaterThan(5000);
});
