/** Tests what becomes of a token and its open connections when it is revoked, or its group is deleted. */

import { evictDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { createApp } from "../../../src/deployment/app.ts";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { deleteGroup } from "../../../src/store/service/system/groups/deletion.ts";
import { groupTarget } from "../../../src/group/base/target.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { faults } from "./faults.ts";
import { TestGroup } from "./test-group.ts";
import { TestSocket } from "./test-socket.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

type Send = (line: string, token?: string, init?: { body?: string; headers?: object }) => Promise<Response>;

function isolate(): Send {
  const app = createApp();
  return async (line, token = "first-admin", init = {}) => {
    const [method = "", path = ""] = line.split(" ");
    const headers = { ...init.headers, authorization: `Bearer ${token}` };
    const request = new Request(`http://localhost/v1/${path}`, { ...init, method, headers });
    return await app.fetch(request, { ...(env as unknown as Env), API_TOKEN: "first-admin" });
  };
}

async function tokenFor(admin: Send, group: string, role = "writer"): Promise<{ id: string; token: string }> {
  const body = JSON.stringify({ name: "ann", role, groups: [group] });
  return await (await admin("POST tokens", undefined, { body })).json();
}

test.each([
  ["DELETE tokens/ID", undefined, "unauthorized", 401],
  ["PATCH tokens/ID", '{"groups":["another"]}', "forbidden", 403],
])("%s ends the connections of that token alone, in whichever isolate they began", async (line, body, code, status) => {
  const group = new TestGroup();
  const [admin, other] = [isolate(), isolate()];
  const base = `groups/${group.name}`;
  await admin(`PUT ${base}`, undefined, { body: "{}" });
  const [leaked, kept] = [await tokenFor(admin, group.name), await tokenFor(admin, group.name)];
  const upgrade = (path: string, token: string): Promise<Response> =>
    other(`GET ${base}/${path}`, token, { headers: { upgrade: "websocket" } });
  const open = (path: string): Promise<TestSocket[]> =>
    Promise.all([leaked, kept].map(async ({ token }) => new TestSocket((await upgrade(path, token)).webSocket!)));
  const [leakedWatch, watch] = (await open("watch?key=a")) as [TestSocket, TestSocket];
  // The followers have the watches, and must find them after they have left memory.
  for (const id of group.followers(await group.leader())) await evictDurableObject(group.stub(id));
  await group.leader();
  const [leakedStream, stream] = (await open("stream")) as [TestSocket, TestSocket];
  const events = await other(`GET ${base}/watch?key=a`, leaked.token);
  const allEvents = events.text();
  const changed = await admin(line.replace("ID", leaked.id), undefined, body === undefined ? {} : { body });
  expect(await changed.json()).toMatchObject({ id: leaked.id, unreached: [] });
  await Promise.all([leakedWatch.end(), leakedStream.end()]);
  expect(await allEvents).toContain(code);
  expect((await upgrade("stream", leaked.token)).status).toBe(status);
  stream.send('{"put":{"key":"a","value":"1"}}');
  expect(await stream.read(1)).toEqual([expect.stringContaining('"revision"')]);
  expect([watch.closed, stream.closed]).toEqual([null, null]);
});

test("the token of a deleted group does not open its successor", async () => {
  const { name } = new TestGroup();
  const [admin, other] = [isolate(), isolate()];
  const { id, token } = await tokenFor(admin, name);
  expect((await other(`PUT groups/${name}/kv/a`, token)).status).toBe(201);
  expect((await admin(`DELETE groups/${name}?confirm=${name}`)).status).toBe(200);
  expect(await (await admin(`GET tokens/${id}`)).json()).toMatchObject({ groups: [], deleted_groups: [name] });
  expect((await admin(`PUT groups/${name}?recreate=true`)).status).toBe(200);
  expect((await admin(`PUT groups/${name}/kv/a`)).status).toBe(201);
  for (const send of [admin, other]) expect((await send(`GET groups/${name}/kv/a`, token)).status).toBe(410);
  await admin(`PATCH tokens/${id}`, undefined, { body: JSON.stringify({ groups: [name] }) });
  expect((await admin(`GET groups/${name}/kv/a`, token)).status).toBe(200);
});

test("a group whose deletion has left its tokens alone leaves the older ones before it is created again", async () => {
  const { name } = new TestGroup();
  const admin = isolate();
  const former = await tokenFor(admin, name, "admin");
  await deleteGroup(new ClusterClient(), groupTarget(env as unknown as Env, name));
  const next = await tokenFor(admin, name);
  expect((await admin(`PUT groups/${name}?recreate=true`, former.token)).status).toBe(410);
  expect((await admin(`PUT groups/${name}?recreate=true`)).status).toBe(200);
  expect((await admin(`PUT groups/${name}/kv/a`, next.token)).status).toBe(201);
  expect((await admin(`GET groups/${name}/kv/a`, former.token)).status).toBe(410);
});
