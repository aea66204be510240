/** Measures the proxy in one run beside the store's JSON API and a real etcd. */

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { Agent, type IncomingMessage, request } from "node:http";
import { connect, type IncomingHttpHeaders } from "node:http2";
import { buffer, text } from "node:stream/consumers";
import { Etcd3 } from "etcd3";
import { grpcMethods } from "../../src/tools/cli/grpc/methods.ts";
import { decodeMessage, encodeMessage, type JsonMessage } from "../../src/tools/cli/grpc/transcode.ts";
import { Buffer } from "../../test/tools/cli/grpc/node-buffer.ts";
import { type EtcdServer, hint, isInstalled, startEtcd } from "../../test/store/etcd/compare/etcd-server.ts";
import { Etcdctl, etcdctlSuite } from "./etcdctl.ts";
import type { Suite } from "./suite.ts";

const [warmUpRounds, rounds] = [100, 200];
const maxAddedShare = 1 / 5;
const [leases, maxRoundTrips] = [1000, 3];
const [key, value] = [Buffer.from("speed"), Buffer.alloc(256, "x")];

const prefixBytes = 5;

type Operation = "put" | "range";
type Way = (operation: Operation) => Promise<unknown>;

export const speedSuite: Suite = {
  hint: etcdctlSuite.hint,
  async run(stage, check) {
    const { url } = await stage.startProxy();
    const client = new Etcd3({ hosts: url });
    const etcd = isInstalled ? await startEtcd() : undefined;
    if (etcd === undefined) console.log(hint);
    const ways = new Map([
      ["JSON", overJson(stage.cluster.url.origin, stage.cluster.headers)],
      ["proxy", overHttp2(url)],
      ["proxy with etcd3", overEtcd3(client)],
      ...etcdWays(etcd),
    ]);
    for (const operation of ["put", "range"] as const) {
      await check(`the proxy adds at most a fifth to the median ${operation}`, async () => {
        const medians = await mediansOf(ways, operation);
        console.log(`${operation}: ${Array.from(medians, ([way, ms]) => `${way} ${ms.toFixed(2)} ms`).join(", ")}`);
        const added = (medians.get("proxy") ?? 0) / (medians.get("JSON") ?? 0) - 1;
        assert.ok(added <= maxAddedShare, `it adds ${Math.round(added * 100)}%`);
      });
    }
    etcd?.stop();
    await check(`${leases} renewals on one stream take at most ${maxRoundTrips} round trips`, () =>
      measureRenewals(client),
    );
    await check("etcdctl check perf --load=s", async () => {
      console.log((await new Etcdctl(url).run("check perf --load=s")).match(/PASS.*/g)?.join("\n"));
    });
  },
};

/** Both ways to etcd show how much of the difference is due to the protocols. */
function etcdWays(etcd: EtcdServer | undefined): [string, Way][] {
  if (etcd === undefined) return [];
  return [
    ["etcd's JSON", overJson(etcd.url, {})],
    ["etcd's gRPC", overHttp2(etcd.url)],
  ];
}

function overEtcd3({ kv }: Etcd3): Way {
  return (operation) => (operation === "put" ? kv.put({ key, value }) : kv.range({ key }));
}

function requestOf(operation: Operation): JsonMessage {
  return { key: key.toString("base64"), ...(operation === "put" && { value: value.toString("base64") }) };
}

/** As bare as the client for JSON, so that the time of a gRPC library does not count as that of the proxy. */
function overHttp2(url: string): Way {
  // The connection ends with its server, and a call then fails by itself.
  const session = connect(url).on("error", () => {});
  return async (operation) => {
    const path = `/etcdserverpb.KV/${operation === "put" ? "Put" : "Range"}`;
    const method = grpcMethods.get(path) ?? assert.fail(path);
    const message = encodeMessage(method.request, requestOf(operation));
    const prefix = Buffer.alloc(prefixBytes);
    prefix.writeUInt32BE(message.length, 1);
    const call = session.request({
      ":method": "POST",
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
    });
    let status: unknown;
    call.on("trailers", (trailers: IncomingHttpHeaders) => (status = trailers["grpc-status"]));
    const body = await buffer(call.end(Buffer.concat([prefix, message])));
    assert.equal(status, "0");
    return decodeMessage(method.response, body.subarray(prefixBytes));
  };
}

function overJson(url: string, headers: Record<string, string>): Way {
  const agent = new Agent({ keepAlive: true, timeout: 4000 });
  return async (operation) => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(`${url}/v3/kv/${operation}`, { method: "POST", headers, agent }, resolve)
        .on("error", reject)
        .end(JSON.stringify(requestOf(operation)));
    });
    assert.equal(response.statusCode, 200);
    return JSON.parse(await text(response)) as unknown;
  };
}

/** The ways take turns in a random order, so that each meets the same load, also that which an earlier call leaves behind. */
async function mediansOf(ways: ReadonlyMap<string, Way>, operation: Operation): Promise<Map<string, number>> {
  const samples = Array.from(ways, ([name, way]) => ({ name, way, timesMs: [] as number[] }));
  for (let round = 0; round < warmUpRounds + rounds; round += 1) {
    for (const left = [...samples]; left.length > 0;) {
      for (const { way, timesMs } of left.splice(randomInt(left.length), 1)) {
        timesMs.push(await timeOf(() => way(operation)));
      }
    }
  }
  return new Map(samples.map(({ name, timesMs }) => [name, medianOf(timesMs.slice(warmUpRounds))]));
}

async function measureRenewals({ leaseClient }: Etcd3): Promise<void> {
  const ids: string[] = [];
  while (ids.length < leases) {
    const granted = await Promise.all(Array.from({ length: 50 }, () => leaseClient.leaseGrant({ TTL: 600 })));
    ids.push(...granted.map(({ ID }) => ID));
  }
  const stream = await leaseClient.leaseKeepAlive();
  let onResponse = (_ttl: string): void => {};
  let onError = (_error: Error): void => {};
  stream.on("data", ({ TTL }) => onResponse(TTL)).on("error", (error) => onError(error));
  const renew = (count: number) =>
    new Promise<void>((resolve, reject) => {
      let left = count;
      onError = reject;
      onResponse = (ttl) => {
        left -= 1;
        if (ttl !== "600") reject(new Error("a lease has ended"));
        else if (left === 0) resolve();
      };
      for (const ID of ids.slice(0, count)) stream.write({ ID });
    });
  const medianMs = async (count: number, times: number): Promise<number> => {
    const timesMs: number[] = [];
    while (timesMs.length < times) timesMs.push(await timeOf(() => renew(count)));
    return medianOf(timesMs);
  };
  const [oneMs, allMs] = [await medianMs(1, 21), await medianMs(leases, 5)];
  stream.cancel();
  console.log(`renewals: one ${oneMs.toFixed(1)} ms, ${leases} ${allMs.toFixed(1)} ms`);
  assert.ok(allMs <= maxRoundTrips * oneMs, `they take as long as ${(allMs / oneMs).toFixed(1)} round trips`);
}

async function timeOf(action: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await action();
  return performance.now() - startMs;
}

function medianOf(values: readonly number[]): number {
  return values.toSorted((one, other) => one - other)[Math.floor(values.length / 2)] ?? Number.NaN;
}
