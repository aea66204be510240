/** Tests the proxy between a gRPC client and the Worker. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { type ClientHttp2Stream, connect as connectHttp2 } from "node:http2";
import { get as getHttps } from "node:https";
import { connect as connectTcp } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import {
  type ChannelCredentials,
  Client,
  type ClientDuplexStream,
  credentials,
  Metadata,
  type StatusObject,
} from "@grpc/grpc-js";
import * as fc from "fast-check";
import { afterAll, afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { maxActiveCalls } from "../../../../src/tools/cli/grpc/call-queue.ts";
import { checkListener } from "../../../../src/tools/cli/grpc/listener.ts";
import { grpcMethods, isUnary } from "../../../../src/tools/cli/grpc/methods.ts";
import { type GrpcProxy, type GrpcProxyOptions, startGrpcProxy } from "../../../../src/tools/cli/grpc/proxy.ts";
import { contentBytesOf } from "../../../../src/tools/cli/grpc/snapshot-file.ts";
import { decodeMessage, encodeMessage, type JsonMessage } from "../../../../src/tools/cli/grpc/transcode.ts";
import { createKeyPair, hasOpenssl, type KeyPair } from "./certificates.ts";
import { apiToken, type FakeSocket, FakeStore } from "./fake-store.ts";
import { Buffer } from "./node-buffer.ts";
import { patience } from "../../../harness/patience.ts";

type Entries = Readonly<Record<string, string>>;

const folder = mkdtempSync(join(tmpdir(), "durable-raft-grpc-"));
const [key, value] = [btoa("key"), btoa("value")];
const lost = "14 etcdserver: request timed out, possibly due to connection lost";
const succeeded = "0 ";
const requireLeader = { hasleader: "true" };

let store: FakeStore;
let url: string;
let problems: string[];
let client: Client;
let proxy: GrpcProxy;
const cleanups: (() => unknown)[] = [];

/** Later calls go to this proxy. */
async function start(options: Partial<GrpcProxyOptions> = {}): Promise<void> {
  const leaderTiming = { intervalMs: 50, patienceMs: 60 };
  const started = await startGrpcProxy({
    url,
    token: apiToken,
    listen: "127.0.0.1:0",
    leaderTiming,
    onProblem: (one) => problems.push(one),
    ...options,
  });
  proxy = started;
  cleanups.push(() => started.stop());
  connect(credentials.createInsecure());
}

function connect(channel: ChannelCredentials): void {
  const options = { "grpc.enable_http_proxy": 0, "grpc.use_local_subchannel_pool": 1 };
  const opened = new Client(`localhost:${new URL(proxy.url).port}`, channel, options);
  client = opened;
  cleanups.push(() => opened.close());
}

beforeEach(async () => {
  [store, problems] = [new FakeStore(), []];
  url = await store.listen();
  await start();
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  store.close();
});
afterAll(() => rmSync(folder, { recursive: true }));

/** One call of any kind. */
class Call {
  readonly responses: JsonMessage[] = [];
  /** The code and the text of the status. */
  readonly ended: Promise<string>;
  readonly stream: ClientDuplexStream<JsonMessage | Buffer, JsonMessage>;

  /** @param name the end of the method's path */
  constructor(name: string, entries: Entries = {}) {
    const [path, { request, response }] = [...grpcMethods].find(([known]) => known.endsWith(name))!;
    const metadata = new Metadata();
    for (const entry of Object.entries(entries)) metadata.set(...entry);
    const encode = (sent: JsonMessage | Buffer): Buffer =>
      Buffer.isBuffer(sent) ? sent : encodeMessage(request, sent);
    const stream = client.makeBidiStreamRequest(path, encode, (bytes) => decodeMessage(response, bytes), metadata);
    this.stream = stream.on("error", () => {}).on("data", (json: JsonMessage) => this.responses.push(json));
    this.ended = new Promise((resolve) => {
      stream.on("status", ({ code, details }: StatusObject) => setImmediate(() => resolve(`${code} ${details}`)));
    });
  }

  finish(request: JsonMessage | Buffer): Promise<string> {
    this.stream.end(request);
    return this.ended;
  }

  /** Returns the store's side of the call. */
  async send(request: JsonMessage): Promise<FakeSocket> {
    const { length } = store.sockets;
    this.stream.write(request);
    await vi.waitUntil(() => store.sockets[length]?.frames.length === 1, patience);
    return store.sockets[length]!;
  }
}

const until = (check: () => unknown): Promise<unknown> => vi.waitFor(check, patience);
const statusOf = (name: string, request: JsonMessage | Buffer = {}, entries: Entries = {}): Promise<string> =>
  new Call(name, entries).finish(request);

async function call(name: string, request: JsonMessage = {}, entries: Entries = {}): Promise<JsonMessage> {
  const one = new Call(name, entries);
  expect(await one.finish(request)).toBe(succeeded);
  return one.responses[0]!;
}

/** Returns the metadata of a user with the role `root`, or without any. */
async function signIn(name: "root" | "ann"): Promise<Entries> {
  for (const user of new Set(["root", name])) await call("/UserAdd", { name: user, password: "secret" });
  await call("/UserGrantRole", { user: "root", role: "root" });
  await call("/AuthEnable");
  return { token: (await call("/Authenticate", { name, password: "secret" }))["token"] as string };
}

function withoutLeader(response: ServerResponse): void {
  response
    .writeHead(503)
    .end(JSON.stringify({ error: "etcdserver: no leader", message: "etcdserver: no leader", code: 14 }));
}

describe("a unary call", () => {
  test("reaches the store with the proxy's token, and keeps all 64 bits", async () => {
    const lease = "-9223372036854775807";
    await call("/LeaseGrant", { ID: lease, TTL: "60" });
    await call("/Put", { key, value, lease });
    expect(await call("/Range", { key })).toMatchObject({ count: "1", kvs: [{ key, value, lease }] });
  });

  test("of a burst waits in the proxy, so that a renewal passes it", async () => {
    // No turn must end by time. `waitUntil` advances this clock only by its interval.
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    cleanups.push(() => vi.useRealTimers());
    const held: ServerResponse[] = [];
    store.override = (response) => held.push(response);
    const puts = Array.from({ length: maxActiveCalls + 5 }, () => statusOf("/Put", { key }));
    await vi.waitUntil(() => held.length >= maxActiveCalls, { ...patience, interval: 0 });
    await new Call("/LeaseKeepAlive").send({ ID: "1" });
    expect(held.length).toBe(maxActiveCalls);
    store.override = (response) => response.end("{}");
    for (const response of held) store.override(response);
    expect(new Set(await Promise.all(puts))).toEqual(new Set([succeeded]));
  });

  test("fails with etcd's code and text", async () => {
    expect(await statusOf("/Range", { key, revision: "99999" })).toBe(
      "11 etcdserver: mvcc: required revision is a future revision",
    );
    expect(await statusOf("/Put", Buffer.of(0x0a, 9))).toMatch(/^13 grpc: error unmarshalling request: /);
    expect(await statusOf("/Put", { key, value: btoa("x".repeat(1_700_000)) })).toBe(
      "3 etcdserver: request is too large",
    );
    expect(await statusOf("/Put", { key, value: btoa("x".repeat(2_200_000)) })).toMatch(/^8 .*larger than max/);
  });

  test("lists the address of the proxy for each member", async () => {
    store.override = (response) => response.end(JSON.stringify({ members: [{ clientURLs: [url] }, { ID: "1" }] }));
    const urlsOf = async () =>
      ((await call("/MemberList"))["members"] as JsonMessage[]).flatMap(({ clientURLs }) => clientURLs);
    expect(new Set(await urlsOf())).toEqual(new Set([proxy.url.replace("127.0.0.1", "localhost")]));
    await start({ clientUrls: ["https://a:1", "https://b:1"] });
    expect(new Set(await urlsOf())).toEqual(new Set(["https://a:1", "https://b:1"]));
  });

  test("may be repeated only if it was never sent", async () => {
    const failures = [
      (response: ServerResponse) => response.destroy(),
      (response: ServerResponse) => response.writeHead(502).end("Bad Gateway"),
      (response: ServerResponse) => response.writeHead(200, { "content-type": "text/html" }).end("{}"),
      (response: ServerResponse) => response.end('{"kvs":['),
      (response: ServerResponse) => response.write('{"kvs":[', () => response.destroy()),
    ];
    for (const failure of failures) {
      store.override = failure;
      expect(await statusOf("/Put", { key })).toBe(lost);
    }
    // Nothing listens at the port of an outgoing connection, and no server of another test can get it.
    const holder = connectTcp(Number(new URL(url).port), "127.0.0.1");
    cleanups.push(() => holder.destroy());
    await once(holder, "connect");
    url = `http://127.0.0.1:${holder.localPort}`;
    await start();
    expect(await statusOf("/Put", { key })).toBe("14 there is no connection available");
    expect(problems.at(-1)).toBe(`${url} cannot be reached: ECONNREFUSED.`);
  });

  test("that is canceled ends its request, so that a waiter leaves its queue", async () => {
    const lock = new Call("/Lock");
    await new Promise((resolve) => {
      store.override = (response) => {
        response.on("close", resolve);
        lock.stream.cancel();
      };
      void lock.finish({ name: key });
    });
    expect(problems).toEqual([]);
  });
});

describe.each(["/Lock", "/Campaign"])("a canceled %s with a lease", (method) => {
  const name = btoa("jobs");
  const queue = async (): Promise<unknown[]> => {
    const { kvs = [] } = await call("/Range", { key: btoa("jobs/"), range_end: btoa("jobs0"), sort_target: "CREATE" });
    return (kvs as JsonMessage[]).map(({ lease }) => lease);
  };
  const enter = (lease: string): Call => {
    const waiting = new Call(method);
    void waiting.finish({ name, lease });
    return waiting;
  };
  const enterAs = async (lease: string, expected: string[]): Promise<Call> => {
    const waiting = enter(lease);
    await until(async () => expect(await queue()).toEqual(expected));
    return waiting;
  };
  /** Resolves when the proxy ends the request of the call that it has passed on last. */
  const cancel = (waiting: Call): Promise<unknown> => {
    const { socket } = store.requests.findLast((request) => /\/(lock|campaign)$/.test(request.url ?? ""))!;
    waiting.stream.cancel();
    return until(() => expect(socket.destroyed).toBe(true));
  };
  /** Delays the next request whose path has this ending, until the returned function is called. */
  const holdNext = (ending = ""): Promise<() => void> =>
    new Promise((resolve) => {
      store.delay = (path) => {
        if (!path.endsWith(ending)) return Promise.resolve();
        store.delay = undefined;
        return new Promise((release) => resolve(release));
      };
    });

  beforeEach(async () => {
    for (const ID of ["1", "-26"]) await call("/LeaseGrant", { ID, TTL: "600" });
    await call(method, { name, lease: "1" });
  });

  test("leaves the queue", async () => {
    await cancel(await enterAs("-26", ["1", "-26"]));
    expect(await queue()).toEqual(["1"]);
  });

  test("leaves the queue that it enters only afterwards", async () => {
    const held = holdNext();
    const waiting = enter("-26");
    const release = await held;
    const { length } = store.requests;
    const canceled = cancel(waiting);
    await until(() => expect(store.requests.length).toBeGreaterThan(length + 1));
    release();
    await canceled;
    expect(await queue()).toEqual(["1"]);
  });

  test.each(["range", "txn"])("does not harm an attempt that arrives during its %s", async (step) => {
    const waiting = await enterAs("-26", ["1", "-26"]);
    const held = holdNext(step);
    const canceled = cancel(waiting);
    const release = await held;
    const again = enter("-26");
    await queue();
    release();
    await canceled;
    await call("/Unlock", { key: btoa("jobs/1") });
    expect(await again.ended).toBe(succeeded);
    expect(await queue()).toEqual(["-26"]);
  });

  test("is ended at once by a proxy that stops, and keeps its place", async () => {
    const waiting = await enterAs("-26", ["1", "-26"]);
    await proxy.stop();
    expect(await waiting.ended).toBe(lost);
    await start();
    expect(await queue()).toEqual(["1", "-26"]);
  });

  test("does not release what an earlier call holds", async () => {
    const held = holdNext();
    const waiting = enter("1");
    const release = await held;
    await cancel(waiting);
    release();
    expect(await queue()).toEqual(["1"]);
  });
});

describe("credentials", () => {
  test("of a client replace those of the proxy, even if they are wrong", async () => {
    expect(await statusOf("/Put", { key }, await signIn("ann"))).toBe("7 etcdserver: permission denied");
    for (const name of ["token", "authorization"]) {
      expect(await statusOf("/Put", { key }, { [name]: "wrong" })).toBe("16 etcdserver: invalid auth token");
      expect(await statusOf("/Snapshot", {}, { [name]: "wrong" })).toBe("16 etcdserver: invalid auth token");
    }
    await new Call("Watch/Watch", { token: "own" }).send({ progress_request: {} });
    expect(store.requests.at(-1)?.headers.authorization).toBe("Bearer own");
    expect(store.requests.at(-1)?.headers["user-agent"]).toMatch(/^raftctl\/\d/);
  });

  test("are needed if the proxy has none", async () => {
    await start({ token: undefined });
    expect(await statusOf("/Put", { key })).toBe("3 etcdserver: user name is empty");
    expect(await statusOf("/Put", { key }, { authorization: `Bearer ${apiToken}` })).toBe(succeeded);
  });

  test("are not needed for a status that says nothing about the group", async () => {
    await start({ token: undefined });
    const anonymous = await call("/Status");
    expect(store.app.nodes.calls).toEqual([]);
    const { version, raftTerm } = await call("/Status", {}, { token: apiToken });
    expect([anonymous, raftTerm]).toEqual([{ header: {}, version, leader: "1" }, expect.any(String)]);
    expect(await statusOf("/Status", {}, { token: "wrong" })).toBe("16 etcdserver: invalid auth token");
    await start({ token: "wrong" });
    expect(await statusOf("/Status")).toBe("16 etcdserver: invalid auth token");
  });
});

describe("the listener", () => {
  test.each(["0.0.0.0:2379", "[::]:2379", "192.0.2.1:2379"])(
    "refuses %s without certificates for clients",
    (address) => {
      expect(() => checkListener(address, undefined)).toThrow("clients need certificates");
      expect(() => checkListener(address, { cert: Buffer.of(), key: Buffer.of() })).toThrow(
        "clients need certificates",
      );
    },
  );

  test.each([":2379", "127.0.0.1", "127.0.0.1:65536", "127.example.com:1", "[127.0.0.1]:1", "unix:/a"])(
    "refuses %s",
    (address) => {
      expect(() => checkListener(address, undefined)).toThrow("is not an IP address with a port");
    },
  );

  test("serves clients whose authority is not valid in HTTP/2, also after it has left the table of headers", async () => {
    store.override = (response) => response.end(JSON.stringify({ members: [{ ID: "1" }] }));
    const session = connectHttp2(proxy.url);
    cleanups.push(() => session.destroy());
    const path = "/etcdserverpb.Cluster/MemberList";
    const invalid = ["#initially=[http://127.0.0.1:2379]", "http://a:1", "/", `{${"a/".repeat(200)}}`];
    const valid = ["Etcd-0.XZ_q.example:2379", "[2001:db8:1111:2222:aaaa:cccc:1111:2222]:2379"];
    for (let round = 0; round < 4; round += 1) {
      for (const authority of [...invalid, ...valid]) {
        const headers = { ":method": "POST", ":path": path, ":authority": authority, filler: `${round}`.repeat(1500) };
        const stream = session.request({ ...headers, "content-type": "application/grpc" }).end(Buffer.alloc(5));
        const body = await buffer(stream);
        expect(decodeMessage(grpcMethods.get(path)!.response, body.subarray(5))).toEqual({
          members: [{ ID: "1", clientURLs: [valid.includes(authority) ? `http://${authority}` : proxy.url] }],
        });
      }
    }
  });

  test("serves the version and the health over HTTP/1, and nothing else", async () => {
    const get = async (path: string) => {
      const response = await fetch(`${proxy.url}${path}`);
      return [response.status, await response.json()];
    };
    expect(await get("/version")).toEqual([200, await (await fetch(`${url}/version`)).json()]);
    expect(await get("/health?serializable=false")).toEqual([200, { health: "true", reason: "" }]);
    for (const path of ["/v3/kv/range", "/metrics"]) expect((await get(path))[0]).toBe(404);
    store.override = withoutLeader;
    await until(async () => expect(await get("/health")).toMatchObject([503, { health: "false" }]));
    expect(await get("/version")).toEqual([503, { error: "etcdserver: no leader" }]);
  });

  test.each(["", "P", "PRI ", "GET /"])("closes a connection that ends after %j", async (text) => {
    const socket = connectTcp(Number(new URL(proxy.url).port), "127.0.0.1");
    await once(socket.end(text).resume(), "close");
    expect(await statusOf("/Range", { key })).toBe(succeeded);
  });

  test("reports a port that is taken", async () => {
    await expect(start({ listen: new URL(proxy.url).host })).rejects.toThrow("EADDRINUSE");
  });

  test.skipIf(!hasOpenssl)("accepts only clients that its authority has signed", async () => {
    const read = (pair: KeyPair) => ({ cert: readFileSync(pair.cert), key: readFileSync(pair.key) });
    const [authority, other] = [createKeyPair(folder, "authority"), createKeyPair(folder, "other")];
    const [own, trustedCa] = [read(createKeyPair(folder, "proxy", authority)), read(authority).cert];
    await expect(start({ certificates: { ...own, key: read(other).key } })).rejects.toThrow("its key cannot be used");
    await expect(start({ certificates: { ...own, trustedCa: Buffer.of() } })).rejects.toThrow(
      "authority cannot be used",
    );
    await start({ certificates: { ...own, trustedCa } });
    const codes = [await statusOf("/Range", { key })];
    const probes: unknown[] = [];
    for (const signer of [undefined, other, authority]) {
      const pair = signer && read(createKeyPair(folder, "client", signer));
      connect(credentials.createSsl(trustedCa, pair?.key, pair?.cert));
      codes.push(await statusOf("/Range", { key }));
      const probe = once(getHttps(`${proxy.url}/version`, { ca: trustedCa, ...pair }), "response");
      probes.push(
        await probe.then(
          ([response]) => (response as IncomingMessage).resume().statusCode,
          () => "refused",
        ),
      );
    }
    expect(probes).toEqual(["refused", "refused", 200]);
    expect(codes.map((status) => Number.parseInt(status))).toEqual([14, 14, 14, 0]);
  });
});

describe("a stream", () => {
  test("of renewals waits for no response, and ends with the last one", async () => {
    const renewals = new Call("/LeaseKeepAlive");
    const ids = Array.from({ length: 1200 }, (_, index) => String(index + 1));
    const socket = await renewals.send({ ID: "1" });
    for (const ID of ids.slice(1)) renewals.stream.write({ ID });
    renewals.stream.end();
    await until(() => expect(socket.frames.join("")).toBe(ids.map((ID) => JSON.stringify({ ID })).join("")));
    for (const ID of ids) socket.send({ result: { ID, TTL: "5" } });
    expect(await renewals.ended).toBe(succeeded);
    await until(() => expect(renewals.responses.map(({ ID }) => ID)).toEqual(ids));
  });

  test("of watches continues after the last request, until the client leaves", async () => {
    const watch = new Call("Watch/Watch");
    const socket = await watch.send({ create_request: { key } });
    watch.stream.end();
    const results = [{ created: true }, { events: [{ type: "DELETE", kv: { key } }] }];
    for (const [index, result] of results.entries()) {
      socket.send({ result });
      await until(() => expect(watch.responses[index]).toEqual(result));
    }
    watch.stream.cancel();
    await until(() => expect(socket.isClosed).toBe(true));
    expect(problems).toEqual([]);
  });

  test.each<[string, (socket: FakeSocket, watch: Call) => unknown, string]>([
    ["a lost connection", ({ connection }) => connection.destroy(), lost],
    ["an election", (socket) => socket.send({ error: { code: 14, message: "etcdserver: no leader" } }), lost],
    ["a refusal", (socket) => socket.send({ error: { code: 7, message: "denied" } }), "7 denied"],
    [
      "a malformed request",
      (_, watch) => watch.stream.write(Buffer.of(0, 0)),
      "13 grpc: error unmarshalling request: illegal tag: field number 0",
    ],
    ["the end of the proxy", () => proxy.stop(), "14 etcdserver: server stopped"],
  ])("of watches ends after %s", async (_, cause, status) => {
    const watch = new Call("Watch/Watch");
    const socket = await watch.send({ create_request: { key } });
    await cause(socket, watch);
    expect(await watch.ended).toBe(status);
    await until(() => expect(socket.isClosed || socket.connection.destroyed).toBe(true));
  });

  test("of watches starts at the present before a later call reaches the store", async () => {
    const watch = new Call("Watch/Watch");
    await call("/Status");
    await until(() => expect(store.sockets).toHaveLength(1));
    const socket = store.sockets[0]!;
    for (const start_revision of ["7", "0"]) watch.stream.write({ create_request: { key, start_revision } });
    await until(() => expect(socket.frames.join("").match(/create_request/g)).toHaveLength(2));
    const { length } = store.requests;
    const put = call("/Put", { key, value });
    socket.send({ result: { created: true } });
    await until(() => expect(watch.responses).toHaveLength(1));
    await call("Health/Check");
    expect(store.requests.slice(length).filter((request) => request.url?.endsWith("/put"))).toEqual([]);
    socket.send({ result: { created: true, watch_id: "1" } });
    await put;
  });

  test("of watches delays no call of another connection", async () => {
    const socket = await new Call("Watch/Watch").send({ create_request: { key } });
    const put = call("/Put", { key, value });
    await call("Health/Check");
    connect(credentials.createInsecure());
    await call("/Range", { key });
    expect(store.requests.filter((request) => request.url?.endsWith("/put")).length).toBe(0);
    socket.send({ result: { created: true } });
    await put;
  });

  test("is read from the store no faster than its client reads", async () => {
    const [line, lines] = [`${JSON.stringify({ result: { kv: { value: "A".repeat(1 << 18) } } })}\n`, 400];
    let sent = 0;
    store.override = async (response) => {
      for (; sent < lines && !response.destroyed; sent += 1) {
        await new Promise((resolve) => response.write(line, resolve));
      }
    };
    const observer = new Call("/Observe");
    observer.stream.pause().end({ name: key });
    let before = 0;
    await vi.waitFor(() => expect([before, (before = sent)]).toEqual([Math.max(1, sent), sent]), {
      timeout: 10_000,
      interval: 200,
    });
    expect(sent).toBeLessThan(lines / 2);
    observer.stream.resume();
    await until(() => expect(sent).toBeGreaterThan(before));
    observer.stream.cancel();
  });
});

describe("a client without a gRPC library", () => {
  function open(method: string, emptyRequests = 1): ClientHttp2Stream {
    const session = connectHttp2(proxy.url);
    cleanups.push(() => session.destroy());
    const headers = { ":method": "POST", ":path": `/etcdserverpb.${method}`, "content-type": "application/grpc" };
    return session.request(headers).end(Buffer.alloc(5 * emptyRequests));
  }

  test.each([
    ["etcdserver: invalid auth token", "etcdserver: invalid auth token"],
    [' "100%" é\n\ud800 ', '%20"100%25" %C3%A9%0A%EF%BF%BD%20'],
  ])("reads the error %j as %j", async (message, sent) => {
    store.override = (response) => response.writeHead(401).end(JSON.stringify({ code: 16, message }));
    expect((await once(open("KV/Range"), "response"))[0]).toMatchObject({ "grpc-message": sent });
    const trailers = once(open("Watch/Watch").resume(), "trailers");
    await until(() => expect(store.sockets).toHaveLength(1));
    for (const json of [{ result: {} }, { error: { code: 16, message } }]) store.sockets[0]!.send(json);
    expect((await trailers)[0]).toMatchObject({ "grpc-message": sent });
  });

  test.each(["Maintenance/Status", "Maintenance/Snapshot"])("gets etcd's trailers after %s", async (name) => {
    const [, , raw] = (await once(open(name).resume(), "trailers")) as unknown[];
    expect(raw).toEqual(["grpc-status", "0", "grpc-message", ""]);
  });

  test.each(["Watch/Watch", "Lease/LeaseKeepAlive"])("gets each response of %s in a frame of its own", async (name) => {
    const frames: Buffer[] = [];
    open(name, 20).on("data", (frame: Buffer) => frames.push(frame));
    await until(() => expect(store.sockets[0]?.frames.join("")).toBe("{}".repeat(20)));
    for (let count = 0; count < 20; count += 1) store.sockets[0]!.send({ result: {} });
    await until(() => expect(Buffer.concat(frames)).toHaveLength(20 * 5));
    expect(frames).toHaveLength(20);
  });
});

describe("without a leader", () => {
  test("only the calls that require one end, and work again when it is back", async () => {
    const [strict, patient] = [new Call("Watch/Watch", requireLeader), new Call("Health/Watch")];
    await strict.send({ create_request: { key } });
    const socket = await new Call("Watch/Watch").send({ create_request: { key } });
    patient.stream.end({});
    await until(() => expect(patient.responses).toHaveLength(1));
    store.override = withoutLeader;
    expect(await strict.ended).toBe("14 etcdserver: no leader");
    expect(await statusOf("/Defragment", {}, requireLeader)).toBe("14 etcdserver: no leader");
    expect(await call("/Check")).toEqual({ status: "NOT_SERVING" });
    store.override = undefined;
    await until(() =>
      expect(patient.responses.map(({ status }) => status)).toEqual(["SERVING", "NOT_SERVING", "SERVING"]),
    );
    await call("/Range", { key }, requireLeader);
    expect(socket.isClosed).toBe(false);
  });

  test("is also noticed by a user without rights, whose probe reaches the leader", async () => {
    expect(await call("/LeaseTimeToLive", {}, await signIn("ann"))).toMatchObject({ TTL: "-1" });
  });

  test("for one probe, nothing ends", async () => {
    await start({ leaderTiming: { intervalMs: 60_000, patienceMs: 2000 } });
    store.override = (response) => {
      store.override = undefined;
      withoutLeader(response);
    };
    await Promise.all([1, 2, 3].map(() => call("/Range", { key }, requireLeader)));
    expect(store.requests.filter((request) => request.url?.endsWith("/timetolive"))).toHaveLength(2);
  });
});

describe("a snapshot", () => {
  test.each(["token", "user"])("of a %s has whole sectors and their checksum, and can be imported", async (caller) => {
    const large = btoa("x".repeat(100_000));
    await call("/Put", { key, value: large });
    const snapshot = new Call("/Snapshot", caller === "user" ? await signIn("root") : {});
    expect(await snapshot.finish({})).toBe(succeeded);
    const file = Buffer.concat(snapshot.responses.map(({ blob }) => Buffer.from(blob as string, "base64")));
    const [path, content] = [join(folder, "snapshot.db"), file.subarray(0, -32)];
    expect(content.length % 512).toBe(0);
    expect(file.subarray(-32)).toEqual(createHash("sha256").update(content).digest());
    writeFileSync(path, file);
    expect(await contentBytesOf(path)).toBe(content.length);
    const headers = { authorization: `Bearer ${apiToken}` };
    await call("/DeleteRange", { key });
    expect((await store.app.send("POST", "/v1/import", { headers, body: content })).status).toBe(200);
    expect(await call("/Range", { key })).toMatchObject({ kvs: [{ value: large }] });
    writeFileSync(path, file.fill("y", 5000, 5001));
    expect(await contentBytesOf(path)).toBe(file.length);
  });

  test.each(['{"key":"a","value":"b"}\n', '{"key":"a', '{"error":{"code":"compacted","message":"gone"}}\n', ""])(
    "fails if the export ends with %j",
    async (last) => {
      store.override = (response) => response.end(`{"export":{}}\n${last}`);
      expect(await statusOf("/Snapshot")).toBe(lost);
    },
  );
});

test("random bytes for any method get a status of etcd, and the proxy serves on", async () => {
  // These wait for other clients, or for members that the fake nodes do not start.
  const waiting = /Lock$|Campaign|Member|MoveLeader/;
  const paths = [...grpcMethods]
    .filter(([path, method]) => isUnary(method) && !waiting.test(path))
    .map(([path]) => path);
  const varint = fc.tuple(fc.integer({ min: 1, max: 13 }), fc.nat(130)).map(([number, byte]) => [number * 8, byte]);
  const { field } = fc.letrec<{ field: number[] }>((tie) => ({
    field: fc.oneof(
      { maxDepth: 3 },
      varint,
      fc.array(fc.nat(255), { maxLength: 3 }),
      fc
        .tuple(fc.integer({ min: 1, max: 4 }), fc.array(tie("field"), { maxLength: 3 }))
        .map(([number, fields]) => [number * 8 + 2, fields.flat().length, ...fields.flat()]),
    ),
  }));
  await fc.assert(
    fc.property(fc.constantFrom(...paths), fc.array(field, { maxLength: 3 }), async (path, fields) => {
      const status = await statusOf(path, Buffer.from(fields.flat()));
      expect(status).not.toMatch(/internal error|^14 /);
    }),
    { numRuns: 200 },
  );
  expect(problems).toEqual([]);
  await call("/Range", { key });
});
