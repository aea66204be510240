/** Tests how a request finds the leader, what it retries, and which errors it returns. */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { regions, systemGroup } from "../../../src/support/settings/env.ts";
import { internalHeader, internalPath } from "../../../src/node/protocol/calls.ts";
import { type ErrorBody, failure, TestClient } from "../../store/http/client.ts";
import { FakeNamespace, nodesWithout, regionOf } from "../fake-namespace.ts";
import { type Fault, faults, on, refuse } from "../faults.ts";
import { elapse, useVirtualTime } from "../virtual-time.ts";

useVirtualTime();

const repeatable = { "idempotency-key": "k1" };

/** A client that has already found the leader n1. */
async function settledClient(nodes?: FakeNamespace): Promise<TestClient> {
  const client = new TestClient(nodes);
  await elapse(client.put("/v1/kv/a", "0"));
  client.nodes.calls.length = 0;
  return client;
}

describe("the leader", () => {
  test("is looked up once for each group", async () => {
    const nodes = new FakeNamespace();
    nodes.group("other").leader = "n3";
    const client = new TestClient(nodes);
    for (const path of ["/v1/kv/a", "/v1/groups/other/kv/a", "/v1/kv/a", "/v1/groups/other/kv/a"]) {
      expect((await elapse(client.put(path, "1"))).value.status).toBeLessThan(300);
    }
    expect(nodes.asked()).toEqual(["n1", "n3", "n1", "n3"]);
    const lookups = nodes.calls.filter(({ path, group }) => path === internalPath.status && group !== systemGroup);
    expect(lookups).toHaveLength(6);
  });

  test("is followed at once when a refusal names it", async () => {
    const client = await settledClient();
    client.group.elect("n2");
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1"));
    expect([value.status, value.headers.get("x-raft-leader"), elapsedMs]).toEqual([200, "n2", 0]);
    expect(client.nodes.asked()).toEqual(["n1", "n2"]);
  });

  test("is awaited during an election, with few calls", async () => {
    const client = await settledClient();
    const group = client.group;
    group.elect(null);
    setTimeout(() => group.elect("n3"), 300);
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1"));
    expect(value.status).toBe(200);
    expect(elapsedMs).toBeGreaterThanOrEqual(300);
    expect(elapsedMs).toBeLessThan(600);
    expect(client.nodes.calls.length).toBeLessThan(40);
  });

  test("is not taken from nodes in an earlier term", async () => {
    const client = await settledClient();
    client.group.term = 5;
    await elapse(client.put("/v1/kv/a", "1"));
    const group = client.group;
    // n3 answers first. It is in term 1 and still follows n1, which is gone.
    client.group.faults.set("n1", faults.throwing);
    client.group.faults.set("n3", (call) => refuse(call, "not_leader", false, "n1"));
    group.elect("n2");
    client.nodes.calls.length = 0;
    expect((await elapse(client.get("/v1/kv/a"))).value.headers.get("x-raft-leader")).toBe("n2");
  });

  test("is dropped when it refuses in an earlier term", async () => {
    const client = new TestClient();
    client.group.term = 5;
    await elapse(client.put("/v1/kv/a", "1"));
    client.group.faults.set("n1", (call) => refuse(call, "not_leader"));
    client.group.elect("n2");
    expect((await elapse(client.put("/v1/kv/a", "2"))).value.status).toBe(200);
  });

  test.each<[string, Fault]>([
    ["does not answer", faults.throwing],
    ["hangs", faults.hanging],
    ["has stepped down", (call) => refuse(call, "not_leader", false, null)],
    ["has lost its storage", (call) => refuse(call, "fenced", false, null)],
  ])("of an idle group that %s is replaced by a node that still follows it", async (_, fault) => {
    const client = await settledClient();
    const group = client.group;
    client.group.faults.set("n1", fault);
    for (const node of ["n2", "n3"]) {
      client.group.faults.set(node, (call, proceed) => {
        if (call.headers.get(internalHeader.suspect) === "n1" && group.leader === "n1") group.elect(node);
        return proceed();
      });
    }
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1", repeatable));
    expect(value.status).toBe(200);
    expect(["n2", "n3"]).toContain(value.headers.get("x-raft-leader"));
    expect(elapsedMs).toBeLessThan(6000);
  });

  test("of an idle group that has lost its storage is replaced, though a learner always responds first", async () => {
    const client = await settledClient();
    const { group } = client;
    const member = (id: string, role: "voter" | "learner"): (typeof group.members)[number] => {
      return { id, role, promoting: false };
    };
    group.members = [member("n1", "voter"), member("n2", "voter"), member("n3", "learner")];
    group.faults.set("n1", (call) => refuse(call, "fenced", false, null));
    group.faults.set("n2", async (call, proceed) => {
      await new Promise((resolve) => setTimeout(resolve, 20));
      if (call.headers.get(internalHeader.suspect) === "n1") group.elect("n2");
      return proceed();
    });
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1", repeatable));
    expect([value.status, value.headers.get("x-raft-leader")]).toEqual([200, "n2"]);
    expect(elapsedMs).toBeLessThan(1000);
  });

  test("is looked up less often the longer it is unknown", async () => {
    // The bounds are for pauses of the mean length.
    const jitter = vi.spyOn(Math, "random").mockReturnValue(0.5);
    onTestFinished(() => jitter.mockRestore());
    const silent = new TestClient();
    silent.group.fail(faults.hanging);
    const { elapsedMs } = await elapse(silent.get("/v1/kv/a?timeout=60s"));
    expect(elapsedMs).toBeGreaterThan(59_000);
    const regional = silent.nodes.calls.filter(({ node }) => node.startsWith("_members-")).length;
    expect(regional).toBe(regions.length);
    expect((silent.nodes.calls.length - regional) / 3).toBeLessThan(20);
    const leaderless = new TestClient();
    leaderless.group.leader = null;
    await elapse(leaderless.get("/v1/kv/a?timeout=60s"));
    // Each round asks all nodes for the leader, and one of them to start an election.
    expect(leaderless.nodes.calls.length / 4).toBeLessThan(120);
  });

  test("is found without waiting for a node that hangs", async () => {
    const client = new TestClient();
    const group = client.group;
    client.group.faults.set("n1", faults.hanging);
    group.elect(null);
    setTimeout(() => group.elect("n3"), 50);
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1"));
    expect(value.status).toBe(201);
    expect(elapsedMs).toBeLessThan(200);
  });

  test("is not followed in circles if two nodes name each other", async () => {
    const client = new TestClient();
    client.group.faults.set("n1", (call) => refuse(call, "not_leader", false, "n2"));
    client.group.faults.set("n2", (call) => refuse(call, "not_leader", false, "n1"));
    client.group.faults.set("n3", faults.throwing);
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1"));
    expect(await failure(value)).toEqual({ status: 503, code: "no_leader", ambiguous: false });
    expect(elapsedMs).toBeLessThanOrEqual(10_000);
    expect(client.nodes.calls.length).toBeLessThan(600);
  });
});

describe("each call", () => {
  test("is made on a stub of its own, near its node, and the platform retries writes only", async () => {
    const client = new TestClient();
    await elapse(client.put("/v1/groups/g.1/kv/a", "1"));
    const calls = client.nodes.calls.filter(({ group }) => group !== systemGroup);
    expect(calls).toHaveLength(4);
    for (const { group, node, path, options } of calls) {
      const retry = path === internalPath.propose ? {} : { retry: { maxRetries: 0 } };
      expect([group, options]).toEqual(["g.1", { locationHint: regionOf(node), ...retry }]);
    }
  });

  test("gives the node a shorter timeout than its caller has", async () => {
    const client = await settledClient();
    await elapse(client.put("/v1/kv/a", "1", { "x-raft-timeout-ms": "1", "x-raft-group": "evil" }));
    await elapse(client.put("/v1/kv/a?timeout=1ms", "1"));
    const told = client.nodes.calls.map(({ headers }) => Number(headers.get("x-raft-timeout-ms")));
    expect(told).toEqual([9750, 1]);
    expect(client.nodes.calls[0]!.headers.get("x-raft-group")).toBe("default");
  });
});

describe("a write without an Idempotency-Key", () => {
  test.each(["throwing", "losing", "foreign", "impostor", "stuck"] as const)(
    "takes effect once when its call ends by %s",
    async (fault) => {
      const client = await settledClient();
      const { revision } = client.group;
      client.group.faults.set("n1", on(internalPath.propose, faults[fault]));
      const { value } = await elapse(client.put("/v1/kv/a", "1"));
      expect([value.status, client.group.revision]).toEqual([200, revision + 1]);
    },
  );

  test.each(["throwing", "losing", "foreign", "impostor", "hanging", "stuck"] as const)(
    "without repeatWrites is not retried when its call ends by %s, as it may have taken effect",
    async (fault) => {
      const client = await settledClient(nodesWithout("repeatWrites"));
      client.group.faults.set("n1", on(internalPath.propose, faults[fault]));
      const { value } = await elapse(client.put("/v1/kv/a?timeout=3s", "1"));
      expect(value.headers.get("retry-after")).toBe("1");
      expect(client.nodes.asked()).toEqual(["n1"]);
      const { error } = await value.json<ErrorBody>();
      expect([value.status, error.ambiguous]).toEqual([503, true]);
      expect(error.message).toContain("Idempotency-Key");
    },
  );

  test("is not ambiguous if it only met nodes that were down", async () => {
    const client = new TestClient();
    client.group.faults.set("n1", faults.throwing);
    client.group.elect("n3");
    expect((await elapse(client.put("/v1/kv/a", "1"))).value.status).toBe(201);
    expect(client.nodes.asked()).toEqual(["n3"]);
  });

  test("goes to the next leader after a failure", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", faults.throwing);
    expect((await elapse(client.put("/v1/kv/a", "1"))).value.status).toBe(503);
    client.group.elect("n2");
    expect((await elapse(client.put("/v1/kv/a", "1"))).value.status).toBe(200);
  });

  test("is retried if the node says that it had no effect", async () => {
    const client = await settledClient();
    let refusals = 3;
    client.group.faults.set("n1", (call, proceed) => {
      return call.path === internalPath.propose && refusals-- > 0 ? refuse(call, "superseded", false, "n1") : proceed();
    });
    expect((await elapse(client.put("/v1/kv/a", "1"))).value.status).toBe(200);
    expect(client.nodes.asked()).toEqual(["n1", "n1", "n1", "n1"]);
  });
});

describe("a write with an Idempotency-Key", () => {
  test("is retried after a lost response, and takes effect once", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", on(internalPath.propose, faults.losing));
    setTimeout(() => client.group.faults.clear(), 100);
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1", repeatable));
    expect([value.status, await value.json<object>()]).toMatchObject([200, { mod_revision: 3, version: 2 }]);
    expect(elapsedMs).toBeLessThan(500);
    expect(client.nodes.asked().length).toBeGreaterThan(1);
  });

  test("finds the new leader if the old one hangs", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", faults.hanging);
    client.group.elect("n2");
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1", repeatable));
    expect([value.status, value.headers.get("x-raft-leader")]).toEqual([200, "n2"]);
    expect(elapsedMs).toBeLessThan(3500);
  });

  test("is ambiguous if a later attempt was refused, as an earlier one may still arrive", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", on(internalPath.propose, faults.throwing));
    client.group.elect("n2");
    const { value } = await elapse(client.put("/v1/kv/a", "1", { ...repeatable, "if-match": '"99"' }));
    expect(await failure(value)).toEqual({ status: 412, code: "precondition_failed", ambiguous: true });
  });

  test("is ambiguous, too, if it is a delete that found no key", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", on(internalPath.propose, faults.throwing));
    client.group.elect("n2");
    const { value } = await elapse(client.delete("/v1/kv/b", repeatable));
    expect(await failure(value)).toEqual({ status: 404, code: "key_not_found", ambiguous: true });
  });

  test("times out with an ambiguous error", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", on(internalPath.propose, faults.stuck));
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1", repeatable));
    expect(await failure(value)).toEqual({ status: 503, code: "timeout", ambiguous: true });
    expect(elapsedMs).toBeGreaterThan(9000);
    expect(elapsedMs).toBeLessThanOrEqual(10_000);
  });
});

describe("a linearizable read", () => {
  test.each(["throwing", "foreign", "impostor", "hanging", "stuck"] as const)(
    "succeeds although the old leader is %s",
    async (fault) => {
      const client = await settledClient();
      client.group.faults.set("n1", faults[fault]);
      client.group.elect("n2");
      const { value, elapsedMs } = await elapse(client.get("/v1/kv/a"));
      expect([value.status, await value.text()]).toEqual([200, "0"]);
      expect(elapsedMs).toBeLessThan(3500);
    },
  );

  test("succeeds within two seconds although the old leader hangs", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", faults.hanging);
    client.group.elect("n2");
    expect((await elapse(client.get("/v1/kv/a?timeout=2s"))).value.status).toBe(200);
  });

  test("survives two lost calls in a fraction of its time", async () => {
    const client = await settledClient();
    let lost = 0;
    const loseTwo: Fault = (call, proceed) => ((lost += 1) > 2 ? proceed() : faults.hanging(call));
    client.group.faults.set("n1", on(internalPath.query, loseTwo));
    const { value, elapsedMs } = await elapse(client.get("/v1/kv?limit=1000&timeout=60s"));
    expect([value.status, lost]).toEqual([200, 3]);
    expect(elapsedMs).toBeLessThan(15_000);
  });

  test("that no leader answers in time blames no majority", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", on(internalPath.query, faults.hanging));
    const { value } = await elapse(client.get("/v1/kv?limit=1000&timeout=2s"));
    const { error } = await value.json<ErrorBody>();
    expect([value.status, error.code, error.message]).toEqual([503, "timeout", "The leader did not respond in time."]);
  });

  test("of a key is served by a majority without the leader, but not by one follower", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", faults.throwing);
    expect(await (await elapse(client.get("/v1/kv/a"))).value.text()).toBe("0");
    client.group.faults.set("n2", faults.throwing);
    expect((await elapse(new TestClient(client.nodes).get("/v1/kv/a"))).value.status).toBe(503);
  });

  test("of a range is never served by a follower", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", faults.throwing);
    const { value, elapsedMs } = await elapse(client.get("/v1/kv?limit=1000&timeout=2s"));
    expect(await failure(value)).toEqual({ status: 503, code: "unavailable", ambiguous: false });
    expect(new Set(client.nodes.asked())).toEqual(new Set(["n1", "_members"]));
    expect(elapsedMs).toBeLessThanOrEqual(2000);
  });
});

describe("without a response", () => {
  test.each([
    ["no node knows a leader", (nodes: FakeNamespace) => nodes.group().elect(null), "no_leader"],
    ["every node is down", (nodes: FakeNamespace) => all(nodes, "throwing"), "unavailable"],
    ["every node hangs", (nodes: FakeNamespace) => all(nodes, "hanging"), "unavailable"],
    ["no majority confirms", (nodes: FakeNamespace) => all(nodes, "stuck", internalPath.query), "timeout"],
  ])("because %s, a read times out", async (_, arrange, code) => {
    const client = new TestClient();
    arrange(client.nodes);
    const { value, elapsedMs } = await elapse(client.get("/v1/kv?limit=1000&timeout=5s"));
    expect(value.headers.get("retry-after")).toBe("1");
    expect(await failure(value)).toEqual({ status: 503, code, ambiguous: false });
    expect(elapsedMs).toBeGreaterThan(4000);
    expect(elapsedMs).toBeLessThanOrEqual(5000);
  });

  function all(nodes: FakeNamespace, fault: keyof typeof faults, path?: string): void {
    nodes.group().fail(path === undefined ? faults[fault] : on(path, faults[fault]));
  }
});

describe("an overloaded node", () => {
  test("is called less and less often until the timeout", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", faults.overloaded);
    const { value, elapsedMs } = await elapse(client.put("/v1/kv/a", "1", repeatable));
    expect([value.headers.get("retry-after"), elapsedMs > 9000]).toEqual(["1", true]);
    // A call may have been a retry by the platform, after an attempt that reached the node.
    expect(await failure(value)).toEqual({ status: 429, code: "overloaded", ambiguous: true });
    expect(client.nodes.asked().filter((node) => node === "n1").length).toBeLessThan(40);
  });

  test.each([
    ["overloaded", 429, "overloaded"],
    ["too_large", 413, "too_large"],
    ["bad_request", 503, "unavailable"],
  ] as const)("refuses with %s, and the client receives that error", async (refusal, status, code) => {
    const client = await settledClient();
    client.group.faults.set("n1", (call) => refuse(call, refusal, false, "n1"));
    const { value } = await elapse(client.put("/v1/kv/a", "1"));
    expect(await failure(value)).toEqual({ status, code, ambiguous: false });
  });

  test("may refuse with an unknown code: a retry is only safe if it says so", async () => {
    const client = await settledClient(nodesWithout("repeatWrites"));
    const refuseWithoutWord: Fault = (call) => {
      const { headers } = refuse(call, "timeout", true, "n1");
      return new Response('{"code":"shy"}', { status: 421, headers });
    };
    client.group.faults.set(
      "n1",
      on(internalPath.propose, (call) => refuse(call, "shy" as "timeout", true, "n1")),
    );
    expect(await failure((await elapse(client.put("/v1/kv/a", "1"))).value)).toMatchObject({ ambiguous: true });
    expect(client.nodes.asked()).toEqual(["n1"]);
    client.nodes.calls.length = 0;
    client.group.faults.set("n1", on(internalPath.propose, refuseWithoutWord));
    expect(await failure((await elapse(client.put("/v1/kv/a", "1"))).value)).toMatchObject({ ambiguous: true });
    expect(client.nodes.asked()).toEqual(["n1"]);
    client.group.faults.set(
      "n1",
      on(internalPath.propose, (call) => refuse(call, "shy" as "timeout", false, "n1")),
    );
    setTimeout(() => client.group.faults.clear(), 100);
    expect((await elapse(client.put("/v1/kv/a", "1"))).value.status).toBe(200);
  });
});

describe("a stale read", () => {
  test("is served by the first available node from its local state", async () => {
    const client = await settledClient();
    client.group.lagging.add("n2");
    await elapse(client.put("/v1/kv/a", "1"));
    client.group.faults.set("n1", faults.throwing);
    client.group.elect(null);
    client.nodes.calls.length = 0;
    const { value } = await elapse(client.get("/v1/kv/a?consistency=stale"));
    expect([value.status, await value.text()]).toEqual([200, "0"]);
    expect(client.nodes.asked()).toEqual(["n1", "n2"]);
    expect((await elapse(client.get("/v1/kv?consistency=stale"))).value.status).toBe(200);
  });

  test("is only served by the node that it names", async () => {
    const client = await settledClient();
    expect((await elapse(client.get("/v1/kv/a?consistency=stale&node=n3"))).value.status).toBe(200);
    expect(client.nodes.asked()).toEqual(["n3"]);
    client.group.faults.set("n3", faults.throwing);
    const { value } = await elapse(client.get("/v1/kv/a?consistency=stale&node=n3"));
    expect(await failure(value)).toEqual({ status: 503, code: "unavailable", ambiguous: false });
    expect(new Set(client.nodes.asked())).toEqual(new Set(["n3"]));
  });

  test("waits for a node that has just restarted, or has no leader yet", async () => {
    for (const [query, code] of [
      ["consistency=stale", "throwing"],
      ["consistency=linearizable", "no leader"],
    ]) {
      const client = await settledClient();
      let left = 3;
      client.group.faults.set("n3", (call, proceed) => {
        left -= 1;
        if (left >= 0 && code === "throwing") throw new Error("restarting");
        if (left >= 0) return refuse(call, "not_leader");
        client.group.elect("n3");
        return proceed();
      });
      const { value, elapsedMs } = await elapse(client.get(`/v1/kv/a?${query}&node=n3`));
      expect([value.status, await value.text()]).toEqual([200, "0"]);
      expect(elapsedMs).toBeLessThan(1000);
    }
  });

  test.each(["removed", "fenced"] as const)("fails at once if its node is %s", async (code) => {
    const client = await settledClient();
    client.group.faults.set("n3", (call) => refuse(call, code));
    const { value, elapsedMs } = await elapse(client.get("/v1/kv/a?consistency=stale&node=n3"));
    const { error } = await value.json<ErrorBody>();
    expect([value.status, error.code, error.message]).toEqual([503, "unavailable", "A node says so."]);
    expect(elapsedMs).toBe(0);
    expect((await elapse(client.get("/v1/kv/a?consistency=stale"))).value.status).toBe(200);
  });

  test("leaves time for the next node when one hangs", async () => {
    const client = await settledClient();
    client.group.faults.set("n1", faults.hanging);
    const { value, elapsedMs } = await elapse(client.get("/v1/kv/a?consistency=stale&timeout=2s"));
    expect([value.status, await value.text()]).toEqual([200, "0"]);
    expect(elapsedMs).toBeLessThan(1500);
  });

  test("fails if the node that it names is overloaded", async () => {
    const client = await settledClient();
    client.group.faults.set("n2", faults.overloaded);
    const { value } = await elapse(client.get("/v1/kv/a?consistency=stale&node=n2"));
    expect(await failure(value)).toEqual({ status: 429, code: "overloaded", ambiguous: false });
    expect((await elapse(client.get("/v1/kv/a?consistency=stale"))).value.status).toBe(200);
  });

  test("does not deny that a node is a member while no known member responds", async () => {
    const client = await settledClient();
    client.group.fail(faults.throwing);
    const { value } = await elapse(client.get("/v1/kv/a?consistency=stale&node=n4"));
    expect(await failure(value)).toEqual({ status: 503, code: "unavailable", ambiguous: false });
  });

  test.each(["consistency=stale&node=n9", "node=", "consistency=eventual", "consistency="])(
    "is refused with %s",
    async (query) => {
      const client = new TestClient();
      const { value } = await elapse(client.get(`/v1/kv/a?${query}`));
      expect(await failure(value)).toEqual({ status: 400, code: "invalid_parameter", ambiguous: false });
      expect(client.nodes.asked()).toEqual([]);
    },
  );

  test("can name a node that has joined since the last response of its group", async () => {
    const client = new TestClient(new FakeNamespace(["n1", "n2", "n3", "n4"]), {
      RAFT_MEMBERS: ["n1", "n2", "n3"].map((id) => ({ id, role: "voter" })),
    });
    const voter = (id: string) => ({ id, role: "voter", promoting: false }) as const;
    client.group.members = ["n1", "n2", "n3"].map(voter);
    await elapse(client.put("/v1/kv/a", "value"));
    client.group.members = ["n1", "n2", "n3", "n4"].map(voter);
    const { value } = await elapse(client.get("/v1/kv/a?consistency=stale&node=n4"));
    expect([value.status, value.headers.get("x-raft-served-by")]).toEqual([200, "n4"]);
  });
});

describe("a read's bounds", () => {
  function boundsTold(client: TestClient): (string | null)[][] {
    const { consistency, maxStalenessMs, minIndex } = internalHeader;
    return client.nodes.calls
      .filter(({ path }) => path === internalPath.query)
      .map(({ node, headers }) => [
        node,
        headers.get(consistency) ?? "linearizable",
        headers.get(maxStalenessMs),
        headers.get(minIndex),
      ]);
  }

  test("are sent to the node", async () => {
    const client = await settledClient();
    client.nodes.calls.length = 0;
    await elapse(client.get("/v1/kv/a?max_staleness=5s&node=n3"));
    await elapse(client.get("/v1/kv?consistency=stale&min_index=1&node=n2"));
    await elapse(client.get("/v1/kv?limit=1000&min_index=1"));
    expect(boundsTold(client)).toEqual([
      ["n3", "stale", "5000", null],
      ["n2", "stale", null, "1"],
      ["n1", "linearizable", null, "1"],
    ]);
  });

  test("make a named node ask the leader itself", async () => {
    const client = await settledClient();
    client.nodes.calls.length = 0;
    client.group.elect("n2");
    await elapse(client.get("/v1/kv/a?node=n2"));
    expect(boundsTold(client)).toEqual([["n2", "linearizable", null, null]]);
  });

  test("are checked by the leader if no other node can guarantee them", async () => {
    const client = await settledClient();
    for (const node of ["n2", "n3"]) client.group.faults.set(node, on(internalPath.query, faults.throwing));
    let refused = false;
    client.group.faults.set("n1", (call, proceed) => {
      if (call.path !== internalPath.query || refused) return proceed();
      refused = true;
      return refuse(call, "not_leader");
    });
    const { value } = await elapse(client.get("/v1/kv?limit=1000&consistency=stale&max_staleness=2s"));
    expect(value.status).toBe(200);
    expect(boundsTold(client).at(-1)).toEqual(["n1", "linearizable", "1000", null]);
  });

  test.each([
    "consistency=linearizable&max_staleness=5s",
    "consistency=stale&max_staleness=5",
    "consistency=stale&max_staleness=1441m",
    "min_index=-1",
    "min_index=1.5",
    "min_index=",
    "min_index=99999999999999999",
  ])("can't be %s", async (query) => {
    const client = new TestClient();
    const { value } = await elapse(client.get(`/v1/kv/a?${query}`));
    expect(await failure(value)).toEqual({ status: 400, code: "invalid_parameter", ambiguous: false });
    expect(client.nodes.calls).toEqual([]);
  });
});

describe("the timeout of a request", () => {
  test.each(["1ms", "500ms", "5s", "1m", "60s", "60000ms", "1.5s", "5 s", "5S"])("can be %s", async (timeout) => {
    expect((await elapse(new TestClient().get(`/v1/kv?limit=1000&timeout=${timeout}`))).value.status).toBe(200);
  });

  test.each(["", "0ms", "0s", "61s", "2m", "60001ms", "5", "-1s", "1h", "9999999ms"])(
    "can't be %j",
    async (timeout) => {
      const client = new TestClient();
      const { value } = await elapse(client.get(`/v1/kv?limit=1000&timeout=${timeout}`));
      expect(await failure(value)).toEqual({ status: 400, code: "invalid_parameter", ambiguous: false });
      expect(client.nodes.calls).toEqual([]);
    },
  );
});

test("the timeout does not include the time to receive the body", async () => {
  const client = await settledClient();
  const body = new ReadableStream({
    async start(controller) {
      await new Promise((resolve) => setTimeout(resolve, 30_000));
      controller.enqueue(new TextEncoder().encode("late"));
      controller.close();
    },
  });
  const { value } = await elapse(client.send("PUT", "/v1/kv/a", { body, duplex: "half" } as RequestInit));
  expect(value.status).toBe(200);
});

test("a response without a node has the isolate's last known state of the group", async () => {
  const client = await settledClient();
  const { value } = await elapse(client.get("/v1/kv/%"));
  expect(["term", "index", "leader"].map((name) => value.headers.get(`x-raft-${name}`))).toEqual(["1", "2", "n1"]);
  const other = (await elapse(client.get("/v1/groups/other/kv/%"))).value;
  expect(other.headers.has("x-raft-term")).toBe(false);
});
