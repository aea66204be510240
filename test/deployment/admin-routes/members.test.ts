/** Members, transfers and recovery over HTTP. */

import { describe, expect, test } from "vitest";
import { membershipStatus } from "../../../src/group/base/errors.ts";
import { internalPath, type MemberStatus, type RefusalCode } from "../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { pause } from "../../../src/support/time/time.ts";
import { failure, TestClient } from "../../store/http/client.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { type Fault, faults, on, refuse } from "../../group/faults.ts";

const member = (id: string, more: Partial<MemberStatus> = {}): MemberStatus => {
  return { id, role: "voter", promoting: false, ...more };
};
const listed = ["n1", "n2", "n3"].map((id) => ({ id, role: "voter" }));

function post(client: TestClient, path: string, body?: unknown): Promise<Response> {
  return client.send("POST", `/v1/cluster/${path}`, body === undefined ? {} : { body: JSON.stringify(body) });
}

/** The nodes that were asked to change the group, in order. */
function asked(client: TestClient, path: string = internalPath.members): string[] {
  return client.nodes.calls.filter((call) => call.path === path).map(({ node }) => node);
}

/** An answer as a leader makes it: its own status. */
const done: Fault = async (call, proceed) => {
  const status = proceed();
  const { headers } = status;
  return new Response(JSON.stringify(statusJson), { headers: new Headers([...headers, ["x-raft-node", call.node]]) });
};
const statusJson = {
  leader: "n1",
  term: 3,
  log: { firstIndex: 1, lastIndex: 9, lastTerm: 3, commitIndex: 9, appliedIndex: 9 },
  joint: false,
  members: [member("n1", { locationHint: "weur" }), member("n4", { role: "learner", promoting: true })],
  peers: [{ id: "n4", lagEntries: 4, lastContactMs: 7 }],
};

describe("a change of the members", () => {
  test.each<[string, string, unknown]>([
    ["POST", "members", { id: "n4" }],
    ["DELETE", "members/n3", undefined],
    ["POST", "members/n3/promote", undefined],
    ["POST", "members/n3/demote", undefined],
  ])("goes to the leader, which returns the members: %s %s", async (method, path, body) => {
    const client = new TestClient();
    client.group.faults.set("n1", on(internalPath.members, done));
    const init = body === undefined ? {} : { body: JSON.stringify(body) };
    const response = await client.send(method, `/v1/groups/default/cluster/${path}`, init);
    expect(response.status).toBe(200);
    expect(await response.json()).toEqual({
      group: "default",
      leader: "n1",
      term: 3,
      index: 9,
      joint: false,
      members: [
        { id: "n1", role: "voter", promoting: false, location_hint: "weur" },
        { id: "n4", role: "learner", promoting: true, location_hint: null, lag: 4, last_contact_ms: 7 },
      ],
    });
    expect(asked(client)).toEqual(["n1"]);
  });

  test.each(Object.entries(membershipStatus))("returns the reason of its refusal: %s", async (code, status) => {
    const client = new TestClient();
    client.group.faults.set(
      "n1",
      on(internalPath.members, (call) => refuse(call, code as RefusalCode)),
    );
    const answer = await client.send("DELETE", "/v1/cluster/members/n3");
    expect(await failure(answer.clone())).toEqual({ status, code, ambiguous: false });
    expect(await answer.json()).toMatchObject({ error: { message: "A node says so." } });
    expect(asked(client)).toEqual(["n1"]);
  });

  test("continues at the next leader when the present one is removed and transfers leadership", async () => {
    const client = new TestClient();
    client.group.faults.set("n2", on(internalPath.members, done)).set(
      "n1",
      on(internalPath.members, (call) => {
        client.group.elect("n2");
        return refuse(call, "not_leader", false, "n2");
      }),
    );
    expect((await client.delete("/v1/cluster/members/n1")).status).toBe(200);
    expect(asked(client)).toEqual(["n1", "n2"]);
  });

  test("is ambiguous and not retried when its response is lost", async () => {
    const client = new TestClient();
    client.group.faults.set("n1", on(internalPath.members, faults.throwing));
    const answer = await post(client, "members", { id: "n4" });
    expect(await failure(answer.clone())).toEqual({ status: 503, code: "unavailable", ambiguous: true });
    expect(await answer.json()).toMatchObject({
      error: { message: expect.stringContaining("GET cluster/members of this group") as string },
    });
    expect(asked(client)).toEqual(["n1"]);
  });

  test.each<[string, string, unknown, string]>([
    ["POST", "members", { id: "no id" }, "invalid_body"],
    ["POST", "members", "no object", "invalid_body"],
    ["POST", "members?froce=true", { id: "n4" }, "invalid_parameter"],
    ["POST", "members?force=perhaps", { id: "n4" }, "invalid_parameter"],
    ["DELETE", "members/n1?force=", undefined, "invalid_parameter"],
    ["DELETE", "members/..%2fn1", undefined, "invalid_parameter"],
    ["POST", "members/%20/promote", undefined, "invalid_parameter"],
    ["POST", "transfer", { to: 7 }, "invalid_body"],
    ["POST", "transfer", { target: "n2" }, "invalid_body"],
    ["POST", "recover", { node: "n1", confirm: "yes" }, "not_confirmed"],
    ["POST", "recover", { confirm: recoveryConfirmation }, "not_confirmed"],
    ["POST", "recover?force=", { node: "n1", confirm: recoveryConfirmation }, "invalid_parameter"],
    ["POST", "recover", { node: "n1", confirm: recoveryConfirmation, survivors: [] }, "invalid_body"],
  ])("that is invalid reaches no node: %s %s %j", async (method, path, body, code) => {
    const client = new TestClient();
    const init = body === undefined ? {} : { body: JSON.stringify(body) };
    const answer = await failure(await client.send(method, `/v1/cluster/${path}`, init));
    expect(answer).toEqual({ status: 400, code, ambiguous: false });
    expect(client.nodes.calls).toEqual([]);
  });

  test.each([
    ["PUT", "members", "GET, HEAD, POST"],
    ["GET", "members/n1", "DELETE"],
    ["GET", "members/n1/promote", "POST"],
    ["DELETE", "members/n1/demote", "POST"],
    ["GET", "transfer", "POST"],
    ["GET", "recover", "POST"],
  ])("accepts one method: %s %s", async (method, path, allowed) => {
    const response = await new TestClient().send(method, `/v1/cluster/${path}`);
    expect([response.status, response.headers.get("allow")]).toEqual([405, allowed]);
  });

  test("needs the token", async () => {
    const client = new TestClient(new FakeNamespace(), { API_TOKEN: "secret" });
    for (const path of ["members", "members/n1/promote", "transfer", "recover"]) {
      expect(await failure(await post(client, path, {}))).toMatchObject({ status: 401, code: "unauthorized" });
    }
    expect(client.nodes.calls).toEqual([]);
  });
});

describe("a transfer", () => {
  test("returns when it is complete", async () => {
    const client = new TestClient();
    const moved: Fault = () => {
      return new Response(JSON.stringify({ leader: "n2", term: 4 }), { headers: { "x-raft-node": "n1" } });
    };
    client.group.faults.set("n1", on(internalPath.transfer, moved));
    for (const body of [undefined, {}, { to: "n2" }]) {
      const response = await post(client, "transfer", body);
      expect([response.status, await response.json()]).toEqual([200, { group: "default", leader: "n2", term: 4 }]);
    }
  });
});

describe("nodes that wrangler.toml does not list", () => {
  /** Four nodes, the last of them the leader, in front of a Worker that was told of three. */
  function grown(): TestClient {
    const client = new TestClient(new FakeNamespace(["n1", "n2", "n3", "n4"]), { RAFT_MEMBERS: listed });
    const group = client.group;
    group.members = ["n1", "n2", "n3", "n4"].map((id) => member(id));
    group.elect("n4");
    return client;
  }

  test("are found through other nodes, and called from then on", async () => {
    const client = grown();
    expect((await client.put("/v1/kv/a", "b")).status).toBe(201);
    expect(client.nodes.asked()).toEqual(["n4"]);
    client.nodes.calls.length = 0;
    expect((await client.get("/v1/kv?limit=1000")).status).toBe(200);
    expect(client.nodes.calls.map(({ node }) => node)).toEqual(["n4"]);
  });

  test("are in every report", async () => {
    const client = grown();
    const { nodes } = await (await client.get("/v1/cluster")).json<{ nodes: { id: string; reachable: boolean }[] }>();
    expect(nodes.map(({ id, reachable }) => `${id} ${reachable}`)).toEqual([
      "n1 true",
      "n2 true",
      "n3 true",
      "n4 true",
    ]);
    expect(await (await client.get("/metrics")).text()).toContain('node_up{group="default",node="n4"} 1');
    expect(await (await grown().get("/metrics")).text()).toContain('node_up{group="default",node="n4"} 1');
    expect(await (await grown().get("/v1/cluster/members")).json()).toMatchObject({
      leader: "n4",
      members: [{}, {}, {}, {}],
    });
  });

  test("are found through a removed node", async () => {
    const client = grown();
    client.group.members = ["n4"].map((id) => member(id));
    for (const id of ["n2", "n3"]) client.group.faults.set(id, faults.throwing);
    expect((await client.put("/v1/kv/a", "b")).status).toBe(201);
    expect(client.nodes.asked()).toEqual(["n4"]);
  });

  test("do not hide the listed ones when they do not respond", async () => {
    const client = grown();
    await client.put("/v1/kv/a", "b");
    client.group.members = ["n4"].map((id) => member(id));
    await client.get("/v1/cluster");
    client.group.members = ["n1", "n2", "n3"].map((id) => member(id));
    client.group.elect("n1");
    client.group.faults.set("n4", faults.throwing);
    expect((await client.get("/v1/kv/a")).status).toBe(200);
  });
});

describe("hazard-37 a recovery", () => {
  const confirmed = { node: "n2", confirm: recoveryConfirmation };
  const lost = (client: TestClient): void => {
    client.group.elect(null);
    for (const id of ["n1", "n3"]) client.group.faults.set(id, faults.throwing);
  };

  test("is refused while a majority responds, even with force", async () => {
    const client = new TestClient();
    const answer = await failure(await post(client, "recover?force=true", confirmed));
    expect(answer).toEqual({ status: 409, code: "group_alive", ambiguous: false });
    expect(asked(client, internalPath.recover)).toEqual([]);
  });

  test.each([0, 50])("is refused if a short timeout ends before an election of nodes %i ms away", async (delayMs) => {
    const client = new TestClient();
    client.group.members = ["n1", "n2", "n3"].map((id) => member(id));
    client.group.elect(null);
    const distant: Fault = async ({ signal }, proceed) => {
      await pause(delayMs);
      signal.throwIfAborted();
      return proceed();
    };
    for (const id of ["n1", "n3"]) client.group.faults.set(id, on(internalPath.status, distant));
    const answer = await failure(await post(client, "recover?force=true&timeout=20ms", confirmed));
    expect(answer).toEqual({ status: 409, code: "group_alive", ambiguous: false });
    expect(asked(client, internalPath.recover)).toEqual([]);
  });

  test("is refused while the group is overloaded, even with force", async () => {
    const client = new TestClient();
    client.group.faults.set("n1", on(internalPath.query, faults.overloaded));
    const answer = await failure(await post(client, "recover?force=true", confirmed));
    expect(answer).toMatchObject({ status: 429, code: "overloaded" });
    expect(asked(client, internalPath.recover)).toEqual([]);
  });

  test("calls only the survivor, and returns a warning", async () => {
    const client = new TestClient();
    lost(client);
    const recovered: Fault = () => {
      const body = { node: "n2", groupId: "beef.1", lastIndex: 9, newlyCommitted: 2 };
      return new Response(JSON.stringify(body), { headers: { "x-raft-node": "n2", "x-raft-generation": "1" } });
    };
    client.group.faults.set("n2", on(internalPath.recover, recovered));
    const response = await post(client, "recover?timeout=200ms", confirmed);
    expect(response.status).toBe(200);
    expect(await response.json()).toMatchObject({
      node: "n2",
      group_id: "beef.1",
      last_index: 9,
      newly_committed: 2,
      warning: expect.stringContaining("by force") as string,
    });
    expect(asked(client, internalPath.recover)).toEqual(["n2"]);
  });

  test("is refused if another survivor has a newer log, unless forced", async () => {
    const client = new TestClient();
    lost(client);
    client.group.members = [member("n1"), member("n2"), member("n3", { role: "learner" })];
    client.group.faults.delete("n3");
    client.group.faults.set(
      "n2",
      on(internalPath.recover, (call) => refuse(call, "not_confirmed")),
    );
    const behind: Fault = async (_, proceed) => {
      const response = proceed();
      const status: { log: { lastIndex: number } } = await response.json();
      status.log.lastIndex -= 1;
      return new Response(JSON.stringify(status), { headers: response.headers });
    };
    const usual = client.group.faults.get("n2")!;
    client.group.faults.set("n2", (call, proceed) => {
      return call.path === internalPath.status ? behind(call, proceed) : usual(call, proceed);
    });
    const answer = await failure(await post(client, "recover?timeout=200ms", confirmed));
    expect(answer).toEqual({ status: 409, code: "newer_survivor", ambiguous: false });
    expect(asked(client, internalPath.recover)).toEqual([]);
    await post(client, "recover?timeout=200ms&force=true", confirmed);
    expect(asked(client, internalPath.recover)).toEqual(["n2"]);
  });

  test("does not advise a node with a newer log that waits to be rebuilt", async () => {
    const client = new TestClient();
    lost(client);
    for (const id of ["n1", "n3"]) {
      const usual = client.group.faults.get(id)!;
      client.group.faults.set(id, async (call, proceed) => {
        if (call.path !== internalPath.status) return await usual(call, proceed);
        const response = proceed();
        const status: { log: { lastIndex: number } } = await response.json();
        status.log.lastIndex += 1;
        const divergence = { state: "rebuilding", entry: 1 };
        return new Response(JSON.stringify({ ...status, divergence }), { headers: response.headers });
      });
    }
    const response = await post(client, "recover?timeout=200ms", confirmed);
    expect(await response.text()).toMatch(/newer_survivor.*give up the writes that only it has/);
  });

  test("is refused for a node that does not respond", async () => {
    const client = new TestClient();
    lost(client);
    client.group.faults.set("n2", faults.throwing);
    const answer = await failure(await post(client, "recover?timeout=200ms", confirmed));
    expect(answer).toEqual({ status: 503, code: "node_unreachable", ambiguous: false });
  });
});

describe("the list of members", () => {
  const roles = async (response: Response): Promise<unknown> => {
    const { members } = await response.json<{ readonly members: readonly { id: string; role: string }[] }>();
    return members.map(({ id, role }) => `${id} ${role}`);
  };

  /** The leader has demoted n3; the others have yet to apply that, and one of them has seen a later term. */
  function demoted(): TestClient {
    const client = new TestClient();
    const group = client.group;
    const before = ["n1", "n2", "n3"].map((id) => member(id));
    group.members = [...before.slice(0, 2), member("n3", { role: "learner" })];
    const behind: Fault = async (_, proceed) => {
      const response = proceed();
      const status: object = await response.json();
      const headers = new Headers([...response.headers, ["x-raft-term", "9"]]);
      return new Response(JSON.stringify({ ...status, term: 9, members: before }), { headers });
    };
    for (const id of ["n2", "n3"]) client.group.faults.set(id, on(internalPath.status, behind));
    return client;
  }

  test("includes every earlier committed change, even if other nodes lag", async () => {
    expect(await roles(await demoted().get("/v1/cluster/members"))).toEqual(["n1 voter", "n2 voter", "n3 learner"]);
    const request = { method: "POST", path: "/v3/cluster/member/list", body: '{"linearizable":true}' };
    const answer = await demoted().send(request.method, request.path, { body: request.body });
    const { members } = await answer.json<{ readonly members: readonly { name: string; isLearner?: boolean }[] }>();
    expect(members.filter(({ isLearner }) => isLearner).map(({ name }) => name)).toEqual(["n3"]);
  });

  test("comes from any node if stale is enough, without a leader", async () => {
    const client = new TestClient();
    client.group.members = ["n1", "n2", "n3"].map((id) => member(id));
    client.group.elect(null);
    const response = await client.get("/v1/cluster/members?timeout=300ms");
    expect(await failure(response)).toEqual({ status: 503, code: "no_leader", ambiguous: false });
    expect(await roles(await client.get("/v1/cluster/members?consistency=stale"))).toHaveLength(3);
  });
});
