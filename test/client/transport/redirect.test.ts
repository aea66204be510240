/** Tests the client behind a proxy that redirects, with the runtime's own `fetch`. */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { connect, RaftAdmin } from "../../../src/client/index.ts";
import { TestClient } from "../../store/http/client.ts";

/** Each leading number in a path is a redirect with that status. */
async function behind(redirects: string) {
  const store = new TestClient();
  const proxy = createServer(({ method = "", url = "", headers }, response) => {
    const [, status, location] = /^\/(\d+)(.*)/.exec(url) ?? [];
    if (status !== undefined) return void response.writeHead(Number(status), { location }).end();
    void store
      .send(method, url, { headers: headers as Record<string, string> })
      .then(async (answer) => response.writeHead(answer.status).end(await answer.text()));
  }).listen(0, "127.0.0.1");
  onTestFinished(() => proxy.close().closeAllConnections());
  await once(proxy, "listening");
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const direct = connect({ url: "http://localhost", fetch: (to, init) => store.send(init.method ?? "GET", to, init) });
  const { id } = await direct.grantLease(60_000);
  return {
    raft: connect({ url: `${url}/${redirects}` }),
    id,
    isAlive: async () => (await store.get(`/v1/leases/${id}`)).ok,
  };
}

test.each([
  ["303", "unexpected_response"],
  ["307/303", "invalid_header"],
])("behind %s, a write that would become a GET throws %s", async (redirects, code) => {
  const { raft, id, isAlive } = await behind(redirects);
  await expect(raft.revokeLease(id)).rejects.toMatchObject({ code });
  await expect(new RaftAdmin(raft).putGroup("default")).rejects.toMatchObject({ code });
  expect(await isAlive()).toBe(true);
});

test.each(["301", "307", "308/307"])("behind %s, a DELETE keeps its method and takes effect", async (redirects) => {
  const { raft, id, isAlive } = await behind(redirects);
  await raft.revokeLease(id);
  expect(await isAlive()).toBe(false);
});
