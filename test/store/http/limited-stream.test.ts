/** Tests a stream of commands whose client is limited, as the leader serves it. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { StreamReader } from "../../../src/store/http/streamed-commands.ts";
import { accessTo, type Grant } from "../../../src/store/service/access/access.ts";
import { decodeLimitedStream, encodeLimitedStream } from "../../../src/store/service/access/access-codec.ts";
import { ClusterClient, type NodeAnswer } from "../../../src/group/client/cluster-client.ts";
import { RequestRates } from "../../../src/node/calls/client-requests.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import { newestRules } from "../../../src/store/model/rules.ts";
import type { StreamNode } from "../../../src/node/protocol/stream.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";

beforeEach(() => void vi.spyOn(console, "log").mockReturnValue());
afterEach(() => void vi.useRealTimers());

/** A leader that takes commands as a stream passes them on. */
class Leader implements StreamNode {
  private readonly cluster = new ClusterClient();
  private readonly rates = new RequestRates();
  private readonly target = new FakeNamespace().target(2000);

  readonly rules = newestRules;
  readonly isStopped = false;

  proceed(): void {}

  async propose(commands: readonly Uint8Array[]): Promise<readonly CallOutcome[]> {
    const { answers } = await this.cluster.proposeAll(this.target, commands, false);
    return answers.map((answer) => outcomeOf(answer as NodeAnswer));
  }

  async confirm(): Promise<CallOutcome> {
    return { done: true, result: new Uint8Array(0), index: 0 };
  }

  takeRequest(rate: string): boolean {
    return this.rates.take(rate, Date.now());
  }

  async query(query: Uint8Array): Promise<CallOutcome> {
    return outcomeOf(await this.cluster.query(this.target, query));
  }

  /** The errors, or the results without their revisions. */
  async answer(reader: StreamReader, ...lines: readonly object[]): Promise<readonly unknown[]> {
    const commands = reader.read(lines.map((line) => JSON.stringify(line)).join("\n"))!;
    await commands.start(this);
    const answers = (await commands.answer()).text.split("\n").map((text) => JSON.parse(text) as Answer);
    return answers.map(({ error, increment }) => error?.code ?? increment?.value ?? "done");
  }
}

interface Answer {
  readonly error?: { readonly code: string };
  readonly increment?: { readonly value: string };
}

function outcomeOf({ body, position }: NodeAnswer): CallOutcome {
  return { done: true, result: body, index: Number(position.index) };
}

function readerOf(more: Partial<Grant> = {}, session = ""): StreamReader {
  const quotas = { keys: 0, bytes: 0, requestsPerSecond: 0 };
  const whole = { name: "ann", role: "writer", groups: ["*"], scope: "1", expiresAtMs: null, quotas } as const;
  const access = accessTo({ ...whole, prefixes: [new TextEncoder().encode("a/")], ...more });
  return new StreamReader(encodeLimitedStream({ session, access, endsAtMs: 5 }));
}

test("a command beyond the client's keys has an error, and the others take effect in their order", async () => {
  const lines = [
    { increment: { key: "a/n" } },
    { put: { key: "b", value: "1" } },
    { get: { key: "b" } },
    { get: { prefix: "a/" } },
    { increment: { key: "a/n" } },
  ];
  expect(await new Leader().answer(readerOf(), ...lines)).toEqual(["1", "forbidden", "forbidden", "done", "2"]);
  const refused = ["forbidden", "forbidden", "forbidden", "done", "forbidden"];
  expect(await new Leader().answer(readerOf({ role: "reader" }), ...lines)).toEqual(refused);
});

test("a client neither gets the results of another, nor closes its stream", async () => {
  const leader = new Leader();
  const [one, other] = [readerOf({}, "s"), readerOf({ scope: "2" }, "s")];
  expect(one.name).not.toBe(other.name);
  expect(one.name).toBe(readerOf({}, "s").name);
  expect(one.endsAtMs).toBe(5);
  // The session does not exist, which both learn.
  expect(await leader.answer(one, { id: 1, increment: { key: "a/n" } })).toEqual(["session_expired"]);
});

test("each command counts as a request, whichever stream of the client it comes over", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const slow = { quotas: { keys: 0, bytes: 0, requestsPerSecond: 1 }, scope: "slow" };
  const add = { increment: { key: "a/n" } };
  const leader = new Leader();
  expect(await leader.answer(readerOf(slow), add, add)).toEqual(["1", "quota_exceeded"]);
  expect(await leader.answer(readerOf(slow), add)).toEqual(["quota_exceeded"]);
  vi.setSystemTime(Date.now() + 1000);
  expect(await leader.answer(readerOf(slow), add)).toEqual(["2"]);
});

test("a session of a client without limits is never taken for limits", () => {
  expect(decodeLimitedStream("")).toBeUndefined();
  expect(decodeLimitedStream('{"session":"","grant":{}}')).toBeUndefined();
});

test("a write of a session beyond the rate ends the connection, so that no later one overtakes its repetition", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const reader = readerOf({ quotas: { keys: 0, bytes: 0, requestsPerSecond: 1 }, scope: "slow" }, "1-1-ann");
  const add = (id: number): object => ({ id, increment: { key: "a/n" } });
  const leader = new Leader();
  expect((await leader.answer(reader, add(1), add(2)))[1]).toBe("quota_exceeded");
  vi.setSystemTime(Date.now() + 1000);
  expect(await leader.answer(reader, add(3))).toEqual(["quota_exceeded"]);
  expect(reader.endsAtMs).toBe(0);
});
