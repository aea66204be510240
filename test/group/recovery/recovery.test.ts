/** Tests a recovery while a region fails part of its calls. */

import { expect, test } from "vitest";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { failure, TestClient } from "../../store/http/client.ts";
import { type Fault, faults } from "../faults.ts";
import { elapse, useVirtualTime } from "../virtual-time.ts";

useVirtualTime();

/** Tries to recover from n2 while n1 is lost. n3 has a newer log, and returns its status only for two seconds in between. */
async function refusalOf(fault: Fault, role: "voter" | "learner", force: boolean, timeoutMs = 10_000): Promise<string> {
  const client = new TestClient();
  const { group } = client;
  group.members = ["n1", "n2", "n3"].map((id) => ({ id, role: id === "n3" ? role : "voter", promoting: false }));
  group.elect(null);
  group.faults.set("n1", fault);
  const startMs = Date.now();
  group.faults.set("n3", async (call, proceed) => {
    const responds = Date.now() > startMs + 2000 && Date.now() < startMs + 4000;
    if (call.path !== internalPath.status || !responds) return await fault(call, proceed);
    const response = proceed();
    const status: { log: { lastIndex: number } } = await response.json();
    status.log.lastIndex += 1;
    return new Response(JSON.stringify(status), { headers: response.headers });
  });
  const body = JSON.stringify({ node: "n2", confirm: recoveryConfirmation });
  const route = `/v1/cluster/recover?force=${force}&timeout=${timeoutMs}ms`;
  const { value, elapsedMs } = await elapse(client.send("POST", route, { body }));
  expect(client.nodes.calls.map(({ path }) => path)).not.toContain(internalPath.recover);
  expect(elapsedMs).toBeLessThan(timeoutMs);
  return (await failure(value)).code;
}

test.each(["throwing", "hanging"] as const)("a voter with %s calls still counts for the majority", async (kind) => {
  expect(await refusalOf(faults[kind], "voter", true)).toBe("group_alive");
  expect(await refusalOf(faults[kind], "voter", false, 30_000)).toBe("group_alive");
});

test.each(["throwing", "hanging"] as const)("a newer log is found on a node with %s calls", async (kind) => {
  expect(await refusalOf(faults[kind], "learner", false)).toBe("newer_survivor");
});
