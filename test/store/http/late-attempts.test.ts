/** Attempts of a write that arrive after the client got the result of a later attempt. */

import { expect, test } from "vitest";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { type Fault, faults, on } from "../../group/faults.ts";
import { TestClient } from "./client.ts";
import { StoreApp } from "./store-client.ts";

/** The first call to a path is lost on its way to n1; the function that is returned delivers it. */
function delayed(client: TestClient, path: string): () => Response {
  let deliver: (() => Response) | null = null;
  const fault: Fault = (_, proceed) => {
    if (deliver !== null) return proceed();
    deliver = proceed;
    return faults.throwing();
  };
  client.group.faults.set("n1", on(path, fault));
  return () => deliver!();
}

/** The first call meets the fault, and later ones no node. */
function withSilence(first: Fault): Fault {
  let calls = 0;
  return (call, proceed) => {
    calls += 1;
    return calls === 1 ? first(call, proceed) : faults.throwing();
  };
}

const headers = { "idempotency-key": "once" };
const unlessOwned = '{"if":[{"key":"owner","exists":false}],"then":[{"put":{"key":"owner","value":"me"}}]}';

test.each<[string, string, RequestInit & { readonly method: string }, object]>([
  ["a transaction", "/v1/txn", { method: "POST", body: unlessOwned }, { succeeded: false }],
  [
    "a conditional put",
    "/v1/kv/owner",
    { method: "PUT", body: "me", headers: { "if-none-match": "*" } },
    { error: { code: "precondition_failed" } },
  ],
])("%s that failed without ambiguity has no effect later", async (_, path, { method, ...init }, told) => {
  const client = new TestClient();
  await client.put("/v1/kv/owner", "another");
  const deliver = delayed(client, internalPath.propose);
  const all = { ...headers, ...(init.headers as Record<string, string>) };
  const response = await client.send(method, path, { ...init, headers: all });
  expect(await response.json()).toMatchObject(told);
  await client.delete("/v1/kv/owner");
  deliver();
  expect((await client.get("/v1/kv/owner")).status).toBe(404);
  // The client may try what was refused anew, under the same key.
  expect((await client.send(method, path, { ...init, headers: all })).ok).toBe(true);
  expect(await (await client.get("/v1/kv/owner")).text()).toBe("me");
});

test("a refused line of a batch has no effect later", async () => {
  const client = new TestClient();
  await client.put("/v1/kv/n", "text");
  const deliver = delayed(client, internalPath.proposeAll);
  const response = await client.send("POST", "/v1/batch", { body: '{"increment":{"key":"n"}}', headers });
  expect(await response.json()).toMatchObject({ error: { code: "not_a_number" } });
  await client.put("/v1/kv/n", "7");
  deliver();
  expect(await (await client.get("/v1/kv/n")).text()).toBe("7");
});

test("a leader refuses an attempt that was sent to a leader of an earlier term", async () => {
  const client = new TestClient();
  await client.put("/v1/kv/owner", "another");
  const deliver = delayed(client, internalPath.propose);
  const response = client.send("POST", "/v1/txn", { body: unlessOwned, headers });
  client.group.elect("n1");
  expect(await (await response).json()).toMatchObject({ succeeded: false });
  client.group.elect("n1");
  await client.delete("/v1/kv/owner");
  deliver();
  expect((await client.get("/v1/kv/owner")).status).toBe(404);
});

test.each(["locks/deploy?lease=7", "locks/deploy?ttl=60s"])(
  "a lock that was given up is not taken later: %s",
  async (path) => {
    const app = new StoreApp();
    await app.call("POST", "leases?ttl=600s&id=7");
    if (path.includes("lease")) await app.call("POST", path);
    let deliver: (() => Response) | null = null;
    const once: Fault = (_, proceed) => {
      if (deliver !== null) return proceed();
      deliver = proceed;
      return faults.throwing();
    };
    app.group.fail(on(internalPath.propose, once));
    const taken = await app.call("POST", path);
    expect(taken.status).toBe(201);
    expect((await app.call("DELETE", `locks/deploy?token=${String(taken.body["token"])}`)).status).toBe(200);
    deliver!();
    expect((await app.call("GET", "locks/deploy")).body["held"]).toBe(false);
  },
);

test("a request with an unknown outcome has no effect after its retry was refused", async () => {
  const client = new TestClient();
  await client.put("/v1/kv/owner", "another");
  const deliver = delayed(client, internalPath.propose);
  client.group.faults.set("n1", on(internalPath.propose, withSilence(client.group.faults.get("n1")!)));
  const first = await client.send("POST", "/v1/txn?timeout=300ms", { body: unlessOwned, headers });
  expect(await first.json()).toMatchObject({ error: { ambiguous: true } });
  client.group.faults.delete("n1");
  // Another isolate has seen nothing of the group.
  const other = new TestClient(client.nodes);
  const second = await other.send("POST", "/v1/txn", { body: unlessOwned, headers });
  expect(await second.json()).toMatchObject({ succeeded: false });
  await client.delete("/v1/kv/owner");
  deliver();
  expect((await client.get("/v1/kv/owner")).status).toBe(404);
  const third = await new TestClient(client.nodes).send("POST", "/v1/txn", { body: unlessOwned, headers });
  expect(await third.json()).toMatchObject({ succeeded: true });
});
