/** Tests that the cause of a timeout survives the retries of the Worker and of the client. */

import { beforeEach, expect, test, vi } from "vitest";
import { connect, type RaftClient } from "../../src/client/index.ts";
import { lostResult, notProposed } from "../../src/node/base/refusals.ts";
import { internalHeader, internalPath, refusalStatus } from "../../src/node/protocol/calls.ts";
import { pause } from "../../src/support/time/time.ts";
import { TestClient } from "../store/http/client.ts";
import { on, positionHeaders } from "./faults.ts";
import { elapse, useVirtualTime } from "./virtual-time.ts";

useVirtualTime();

let server: TestClient;
let lines: string[];
beforeEach(async () => {
  [server, lines] = [new TestClient(), []];
  const log = vi.spyOn(console, "log").mockImplementation((line: string) => void lines.push(line));
  await elapse(server.put("/v1/kv/a", "0"));
  return () => log.mockRestore();
});

function clientAt(roundTripMs: () => number): RaftClient {
  return connect({
    url: "http://localhost",
    fetch: (url, { signal, ...init }) =>
      new Promise((resolve, reject) => {
        signal?.addEventListener("abort", () => reject(signal.reason as Error));
        void server.send("POST", url, init).then((response) => setTimeout(() => resolve(response), roundTripMs()));
      }),
  });
}

async function errorOf(call: Promise<unknown>): Promise<unknown> {
  return (await elapse(call.catch((error: unknown) => error))).value;
}

test.for([notProposed, lostResult])("the leader's reason reaches the client and the log: $message", async (refusal) => {
  const headers = positionHeaders("n1", { term: 1, index: 1, leader: "n1", generation: 0 });
  const fault = on(internalPath.propose, async (call) => {
    await pause(Number(call.headers.get(internalHeader.timeoutMs)));
    return new Response(JSON.stringify(refusal), { status: refusalStatus, headers });
  });
  server.group.faults.set("n1", fault);
  expect(String(await errorOf(clientAt(() => 50).put("a", "1")))).toContain(refusal.message.slice(1));
  expect(lines).toEqual([expect.stringContaining(refusal.message.slice(1))]);
});

test("a distant client makes no attempt whose response would come too late", async () => {
  server.group.elect(null);
  for (let call = 0; call < 15; call += 1) {
    expect(await errorOf(clientAt(() => 200).put("a", "1"))).toMatchObject({ code: "no_leader", ambiguous: false });
  }
});

// The jitter decides whether the last attempt ends with the call, or just before it.
test.each([0, 0.25, 0.5, 0.75, 0.99])(
  "if later responses are lost, the error has the known cause and is ambiguous (jitter %d)",
  async (jitter) => {
    vi.spyOn(Math, "random").mockReturnValue(jitter);
    server.group.elect(null);
    const tripsMs = [0];
    const raft = clientAt(() => tripsMs.pop() ?? 60_000);
    expect(await errorOf(raft.put("a", "1"))).toMatchObject({ code: "no_leader", ambiguous: true });
  },
);

test("an aborted call names its earlier failure", async () => {
  server.group.elect(null);
  const caller = new AbortController();
  setTimeout(() => caller.abort(), 6000);
  const error = await errorOf(clientAt(() => 0).put("a", "1", { signal: caller.signal }));
  expect(String(error)).toMatch(/aborted: .* An earlier attempt failed with no_leader/);
});

test("failures in many groups get 20 lines in ten seconds, and the next line counts the omitted ones", async () => {
  const fail = (group: string): Promise<Response> => {
    server.nodes.group(group).elect(null);
    return server.put(`/v1/groups/${group}/kv/a?timeout=100ms`, "1");
  };
  await elapse(Promise.all(Array.from({ length: 30 }, (_, at) => fail(`g${at}`))));
  expect(lines).toHaveLength(20);
  await elapse(pause(10_000).then(() => fail("g0")));
  expect(lines.at(-1)).toContain('"omitted":10');
});
