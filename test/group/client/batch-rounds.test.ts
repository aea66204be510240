/** Tests batches of commands: which ones are retried, and the result of each. */

import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { ApiError } from "../../../src/group/base/errors.ts";
import { encodeOutcomes, maxBatchBytes, maxBatchCommands } from "../../../src/node/protocol/batch.ts";
import { internalPath, type CallOutcome } from "../../../src/node/protocol/calls.ts";
import { decodeParts } from "../../../src/support/bytes/parts.ts";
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
/** The texts of the commands in each call. */
let batches: string[][];

beforeEach(() => {
  nodes = new FakeNamespace();
  group = nodes.group();
  group.index = 7;
  group.fail(exceptStatus((call) => answer(call)));
  client = new ClusterClient();
  batches = [];
});

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (from: Uint8Array): string => new TextDecoder().decode(from);

/**
 * Responds to each command: the first call with the first function, and so on. The last function serves all later
 * calls.
 */
function answerWith(...ways: ((command: string, call: Call) => CallOutcome)[]): void {
  answer = (call) => {
    const way = ways[Math.min(batches.length, ways.length - 1)]!;
    const commands = decodeParts(call.body).map(text);
    batches.push(commands);
    return group.respond(call.node, encodeOutcomes(commands.map((command) => way(command, call))));
  };
}

function done(command: string): CallOutcome {
  return { done: true, result: bytes(`${command}!`), index: 100 + Number(command) };
}

function refused(code: "not_leader" | "superseded" | "overloaded" | "too_large" | "timeout"): CallOutcome {
  return { done: false, code, message: "no", ambiguous: code === "timeout" };
}

/** Returns a short text for the outcome of each command, and the elapsed time. */
async function propose(
  commands: readonly string[],
  repeatable = false,
  timeoutMs = 10_000,
): Promise<{ value: string[]; elapsedMs: number }> {
  const proposed = client.proposeAll(nodes.target(timeoutMs), commands.map(bytes), repeatable);
  const { value, elapsedMs } = await elapse(proposed);
  return { elapsedMs, value: value.answers.map(describeOutcome) };
}

function describeOutcome(outcome: Awaited<ReturnType<ClusterClient["proposeAll"]>>["answers"][number]): string {
  const doubt = outcome.ambiguous ? " ambiguous" : "";
  if (outcome instanceof ApiError) return outcome.code + doubt;
  return `${text(outcome.body)} at ${outcome.position.index} by ${outcome.position.node}${doubt}`;
}

describe("a batch", () => {
  test("goes to the leader in one call, and has a result for each command", async () => {
    answerWith(done);
    expect((await propose(["1", "2", "3"])).value).toEqual(["1! at 101 by n1", "2! at 102 by n1", "3! at 103 by n1"]);
    expect(nodes.requests.map(({ node, path }) => [node, path])).toEqual([["n1", internalPath.proposeAll]]);
  });

  test("without commands makes no call", async () => {
    expect((await propose([])).value).toEqual([]);
    expect(nodes.requests).toEqual([]);
  });

  test("follows the leader if the node refuses it as a whole", async () => {
    await propose(["0"], false, 100);
    group.elect("n2");
    answerWith(done);
    const serve = answer;
    answer = (call) => (call.node === "n2" ? serve(call) : group.refuse(call.node, "not_leader"));
    expect((await propose(["1"])).value).toEqual(["1! at 101 by n2"]);
  });

  test.each([
    ["too many commands", Array.from({ length: maxBatchCommands + 1 }, () => "")],
    ["too many bytes", ["x".repeat(maxBatchBytes), "x"]],
  ])("of %s is refused without a call", async (_, commands) => {
    await expect(client.proposeAll(nodes.target(), commands.map(bytes), true)).rejects.toMatchObject({
      code: "too_large",
      ambiguous: false,
    });
    expect(nodes.requests).toEqual([]);
  });
});

describe("commands that have not taken effect", () => {
  test("are retried, without the others, at the next leader", async () => {
    answerWith((command, { node }) => {
      if (command === "1") return done(command);
      group.leader = "n3";
      group.term = 2;
      return node === "n1" ? refused(command === "2" ? "superseded" : "not_leader") : done(command);
    }, done);
    const { value } = await propose(["1", "2", "3"]);
    expect(value).toEqual(["1! at 101 by n1", "2! at 102 by n3", "3! at 103 by n3"]);
    expect(batches).toEqual([
      ["1", "2", "3"],
      ["2", "3"],
    ]);
  });

  test("are not retried if they are invalid, but are if the node was overloaded", async () => {
    let refusals = 2;
    const outcomeOf = (command: string): CallOutcome =>
      command === "3" && (refusals -= 1) >= 0 ? refused("overloaded") : done(command);
    answerWith((command) => (command === "2" ? refused("too_large") : outcomeOf(command)));
    const { value } = await propose(["1", "2", "3"], true);
    expect(value).toEqual(["1! at 101 by n1", "too_large", expect.stringMatching(/^3! at/)]);
  });

  test("until the timeout are reported as not ambiguous", async () => {
    answerWith((command) => (command === "1" ? done(command) : refused("superseded")));
    const { value, elapsedMs } = await propose(["1", "2"], false, 3000);
    expect(value).toEqual(["1! at 101 by n1", "no_leader"]);
    expect(elapsedMs).toBeGreaterThanOrEqual(2900);
    expect(elapsedMs).toBeLessThanOrEqual(3000);
    // With few calls.
    expect(batches.length).toBeLessThan(60);
  });
});

test("commands without idempotency keys take effect once and in their order, whatever each leader refuses", async () => {
  const fate = fc.constantFrom("done", "not_leader", "superseded", "overloaded", "late", "lost" as const);
  const commands = ["0", "1", "2", "3"];
  const rounds = fc.array(fc.array(fate, { minLength: commands.length, maxLength: commands.length }), { maxLength: 3 });
  await fc.assert(
    fc.property(rounds, async (fates) => {
      const log: string[] = [];
      batches = [];
      answerWith((command) => {
        const one = fates[batches.length - 1]?.[Number(command)] ?? "done";
        if (one === "done" || one === "late") log.push(command);
        return one === "done" ? done(command) : refused(one === "late" || one === "lost" ? "timeout" : one);
      });
      const { value } = await propose(commands);
      expect(log).toEqual(commands.filter((command) => log.includes(command)));
      const certain = commands.filter((_, at) => !value[at]?.includes("ambiguous"));
      const confirmed = certain.filter((command) => value[Number(command)]?.includes("!"));
      expect(certain.filter((command) => log.includes(command))).toEqual(confirmed);
    }),
  );
});

describe("commands with an unknown outcome", () => {
  test("are retried only if that is safe, and are reported as ambiguous", async () => {
    const once = (command: string): CallOutcome => (command === "1" ? done(command) : refused("timeout"));
    answerWith(once, done);
    expect((await propose(["1", "2"])).value).toEqual(["1! at 101 by n1", "timeout ambiguous"]);
    expect(batches).toEqual([["1", "2"]]);
    batches = [];
    expect((await propose(["1", "2"], true)).value).toEqual(["1! at 101 by n1", "2! at 102 by n1 ambiguous"]);
    expect(batches).toEqual([["1", "2"], ["2"]]);
  });

  test("are all ambiguous after a lost call", async () => {
    answer = faults.throwing;
    expect((await propose(["1", "2"])).value).toEqual(["unavailable ambiguous", "unavailable ambiguous"]);
    expect(nodes.asked()).toHaveLength(1);
    answerWith(done);
    const serve = answer;
    answer = () => {
      answer = serve;
      return faults.throwing();
    };
    expect((await propose(["1", "2"], true)).value).toEqual(["1! at 101 by n1 ambiguous", "2! at 102 by n1 ambiguous"]);
  });

  test("stay ambiguous if a later attempt was refused until the timeout", async () => {
    answerWith(
      (command) => (command === "1" ? refused("timeout") : refused("superseded")),
      () => refused("superseded"),
    );
    expect((await propose(["1", "2"], true, 1500)).value).toEqual(["no_leader ambiguous", "no_leader"]);
  });

  test("are ambiguous after an invalid response", async () => {
    answer = ({ node }) => group.respond(node, encodeOutcomes([done("1")]));
    expect((await propose(["1", "2"])).value).toEqual(["unavailable ambiguous", "unavailable ambiguous"]);
    answer = ({ node }) => group.respond(node, "nonsense");
    expect((await propose(["1"], true)).value).toEqual(["unavailable ambiguous"]);
  });
});
