/** Tests `raftctl` behind a company's proxy, and in scripts that were written for etcdctl. */

import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { HttpUpstream } from "../../../../src/tools/cli/grpc/http-upstream.ts";
import { createKeyPair, hasOpenssl } from "../../../tools/cli/grpc/certificates.ts";
import { TestWorker } from "../../../group/test-worker.ts";
import { CloudflareKv } from "../../../harness/cloudflare-kv.ts";
import { Raftctl } from "../../../harness/raftctl.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-habits-"));
const worker = new TestWorker();
const servers: Server[] = [];
/** The store, which also plays the proxy. Only the proxy knows the host store.test. */
const plain = createServer(respond);
const address = `127.0.0.1:${await listen(plain)}`;
const raftctl = new Raftctl(folder, `http://${address}`);

function respond(request: IncomingMessage, response: ServerResponse): void {
  const forward = async (body: string): Promise<void> => {
    const url = `http://localhost${request.url?.replace("http://store.test", "")}`;
    const headers = { accept: request.headers.accept ?? "*/*", "content-type": "application/json" };
    const reply = await worker.send(request.method!, url, { headers, ...(body !== "" && { body }) });
    await pipeline(reply.body ?? [], response.writeHead(reply.status, Object.fromEntries(reply.headers)));
  };
  text(request)
    .then(forward)
    .catch(() => response.destroy());
}

async function listen(server: Server): Promise<number> {
  servers.push(server.listen(0, "127.0.0.1"));
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}

async function outcomeOf(script: string): Promise<string> {
  const { code, errors, output } = await raftctl.run(script);
  return `${code}: ${errors}${output}`;
}

beforeAll(() => worker.send("PUT", "http://localhost/v1/kv/a", { body: "one" }));

afterAll(() => {
  raftctl.stop();
  for (const server of servers) server.close().closeAllConnections();
  rmSync(folder, { recursive: true });
});

test.each([
  [
    "HTTP_PROXY=$RAFT_URL raftctl --url http://store.test --token t get a",
    /^0: raftctl: .* http:..store.test are not encrypted.*\none$/,
  ],
  ["HTTP_PROXY=$RAFT_URL raftctl login http://store.test --token t", /^0: raftctl: .* not encrypted/],
  ["ETCDCTL_ENDPOINTS=$RAFT_URL/etcd raftctl --etcd get a", /^0: .*ETCDCTL_ENDPOINTS is ignored, so this goes to http/],
  ["echo new | raftctl put a -; raftctl get a", /^0: raftctl: A dash .*\n.*omit the value.*\none$/],
  ["raftctl put dash -- - >/dev/null; raftctl get dash", /^0: -$/],
  ["raftctl --url $RAFT_URL/v1/groups/shop get a", /^2: .*\nTry --url \S+\d --group shop/],
  ["raftctl --url $RAFT_URL/v1/kv get a", /^2: raftctl: The API is not at/],
  ["raftctl --url $RAFT_URL/console get a", /^2: raftctl: The API is not at/],
  ["raftctl lock job -- sh -c 'echo $RAFT_LOCK_TOKEN $ETCD_LOCK_REV $ETCD_LOCK_KEY'", /^0: (\d+) \1 locks\/job\//],
  [
    "raftctl --etcd watch a --rev 1 -- sh -c 'echo $ETCD_WATCH_VALUE; exit 9'",
    /^1: .*ended with 9.\nput\ta\tone\n"one"/,
  ],
  ["raftctl watch --prefix a -- no-such-program", /^2: .*no-such-program was not found/],
])("%s", async (script, expected) => {
  expect(await outcomeOf(script)).toMatch(expected);
});

test("sync-kv reaches the API through the proxy, and warns once of plain text", async () => {
  const kv = new CloudflareKv();
  const variables = await kv.start();
  onTestFinished(() => kv.stop());
  kv.pairs.set("k", { value: "1" });
  // The stand-in also plays the proxy.
  const proxied = { HTTP_PROXY: variables["CLOUDFLARE_API_BASE_URL"], CLOUDFLARE_API_BASE_URL: "http://api.test" };
  const settings = Object.entries({ ...variables, ...proxied }).map((pair) => pair.join("="));
  expect(await outcomeOf(`${settings.join(" ")} raftctl sync-kv namespace --prefix moved/`)).toMatch(
    /^0: raftctl: .* not encrypted.*\n1 key copied/,
  );
});

describe.skipIf(!hasOpenssl)("through a tunnel, to a server that requires a client certificate", () => {
  const proxy = `http://ann:p%40ss@${address}`;
  const read = (name: string): Buffer => readFileSync(join(folder, name));
  const tls = () => ({ ca: read("ca.crt"), cert: read("own.crt"), key: read("own.key") });

  beforeAll(async () => {
    createKeyPair(folder, "own", createKeyPair(folder, "ca"));
    const port = await listen(createTlsServer({ ...tls(), requestCert: true }, respond));
    plain.on("connect", ({ headers }, socket) => {
      socket.on("error", () => {});
      if (headers["proxy-authorization"] === `Basic ${btoa("ann:p@ss")}`) {
        socket.write("HTTP/1.1 200 OK\r\n\r\n");
        socket.pipe(connect(port, "127.0.0.1").on("error", () => socket.end())).pipe(socket);
      } else socket.end("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n");
    });
  });

  test.each([
    ["NODE_EXTRA_CA_CERTS=ca.crt raftctl --cert own.crt --cert-key own.key get a", /^0: one$/],
    ["raftctl --etcd --cacert ca.crt --cert own.crt --key own.key get a", /^0: one$/],
    ["raftctl get a", /^4: .*is not trusted.*NODE_EXTRA_CA_CERTS/],
    [
      "https_proxy=$(echo $HTTPS_PROXY | sed s/ann/bob/) raftctl put a two",
      /^4: .*proxy http:..127\S+ \(https_proxy\): 407/,
    ],
  ])("%s", async (script, expected) => {
    expect(await outcomeOf(`export HTTPS_PROXY=${proxy} RAFT_URL=https://store.test; ${script}`)).toMatch(expected);
  });

  test("grpc-proxy reaches the store", async () => {
    vi.stubEnv("https_proxy", proxy).stubEnv("no_proxy", "localhost");
    const upstream = new HttpUpstream({ url: "https://store.test", tls: tls() });
    vi.unstubAllEnvs();
    onTestFinished(() => upstream.close());
    const body = await upstream.get("kv/a", { token: undefined, signal: new AbortController().signal });
    expect(await body.text()).toBe("one");
  });
});
