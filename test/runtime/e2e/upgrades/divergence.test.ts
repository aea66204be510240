/** Lets the replicas of a release come to differ as they could by themselves, and upgrades them. */

import { expect, onTestFinished, test } from "vitest";
import { closeConnections } from "../../chaos/http.ts";
import { MixedCluster } from "./mixed-cluster.ts";
import { patience } from "../patience.ts";

const all = ["n1", "n2", "n3"];

let cluster: MixedCluster;

async function send(method: string, path: string, body?: string): Promise<string> {
  const response = await fetch(`${cluster.urls()[0]}/v1/${path}`, { method, ...(body !== undefined && { body }) });
  return await response.text();
}

async function transact(operations: readonly object[]): Promise<void> {
  expect(await send("POST", "txn", `{"then":${JSON.stringify(operations)}}`)).not.toContain('"error"');
}

async function putAll(prefix: string, count: number): Promise<void> {
  const puts = Array.from({ length: count }, (_, at) => ({
    put: { key: prefix + `${at}`.padStart(5, "0"), value: "" },
  }));
  for (let at = 0; at < count; at += 100) await transact(puts.slice(at, at + 100));
}

function paid(): Promise<string[]> {
  return Promise.all(all.map((id) => send("GET", `kv/paid?node=${id}`)));
}

test("a write that one node has lost is back after the upgrade", async () => {
  cluster = await MixedCluster.make("75fb1e0");
  onTestFinished(async () => {
    await cluster.stop();
    await closeConnections();
  });
  await cluster.deploy("released", ...all);
  await cluster.untilReady(...all);
  await send("PUT", "kv/paid", "no");
  await putAll("m/", 4200);
  await putAll("a/", 400);
  await putAll("y/", 1700);
  await paid();
  // After a restart, that release estimates the work of this transaction differently, and refuses it.
  await cluster.deploy("released", "n3");
  await cluster.untilReady(...all);
  await putAll("z/", 600);
  const count = { get: { prefix: "a/", revision: 2, count_only: true } };
  await transact([{ put: { key: "paid", value: "yes" } }, ...Array.from({ length: 127 }, () => count)]);
  expect(await paid()).toEqual(["yes", "yes", "no"]);
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  await cluster.deploy("present", ...all);
  await cluster.untilReady(...all);
  await expect.poll(paid, patience).toEqual(["yes", "yes", "yes"]);
  const rebuilt = cluster.lines.filter((line) => line.includes('"state":"rebuilt"'));
  expect(rebuilt).toHaveLength(1);
  expect(rebuilt[0]).toContain('"node":"n3"');
});
