/** Checks the package `etcd3` of npm. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { Etcd3, EtcdLeaseInvalidError, EtcdLockFailedError } from "etcd3";
import { Buffer } from "../../test/tools/cli/grpc/node-buffer.ts";
import type { RunningProxy, Stage } from "./stage.ts";
import { type Check, eventually, type Suite } from "./suite.ts";

export const etcd3Suite: Suite = {
  hint: undefined,
  async run(stage, check) {
    const proxy = await stage.startProxy();
    const client = new Etcd3({
      hosts: proxy.url,
      defaultCallOptions: ({ isStream }) => (isStream ? {} : { deadline: Date.now() + 30_000 }),
    });
    await checkKeys(client, check);
    await checkCoordination(client, check);
    await check("a watch and a lease outlast a restart of the proxy and the loss of the leader", () =>
      outlast(client, proxy, stage),
    );
    client.close();
  },
};

async function checkKeys(client: Etcd3, check: Check): Promise<void> {
  await check("put, get and delete, with all 256 bytes", async () => {
    const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
    await client.put(bytes).value(bytes);
    assert.deepEqual(await client.get(bytes).buffer(), bytes);
    assert.equal((await client.delete().key(bytes)).deleted, "1");
  });
  await check("namespaces, order and limits", async () => {
    const space = client.namespace("space/");
    await Promise.all(["a", "b", "c"].map((key) => space.put(key).value(key).exec()));
    assert.deepEqual(await space.getAll().sort("Key", "Descend").limit(2).keys(), ["c", "b"]);
    assert.equal(await space.getAll().count(), 3);
  });
  await check("concurrent software transactions lose no update", async () => {
    const increment = () =>
      client.stm({ retries: 20 }).transact(async (txn) => {
        await txn.put("count").value(((await txn.get("count").number()) ?? 0) + 1);
      });
    await Promise.all(Array.from({ length: 5 }, increment));
    assert.equal(await client.get("count").number(), 5);
  });
  await check("errors have their classes", () =>
    assert.rejects(client.put("a").lease("77").exec(), EtcdLeaseInvalidError),
  );
  await check("watches of one stream get their own events", async () => {
    const keys = Array.from({ length: 20 }, (_, index) => `watched/${index}`);
    const watchers = await Promise.all(keys.map((key) => client.watch().key(key).create()));
    const seen = watchers.map(async (watcher) =>
      String(((await once(watcher, "put", patience())) as [{ value: Buffer }])[0].value),
    );
    await Promise.all(keys.map((key) => client.put(key).value(key).exec()));
    assert.deepEqual(await Promise.all(seen), keys);
    await Promise.all(watchers.map((watcher) => watcher.cancel()));
  });
}

async function checkCoordination(client: Etcd3, check: Check): Promise<void> {
  await check("a lease is renewed, and takes its keys with it", async () => {
    const lease = client.lease(30, { autoKeepAlive: false });
    await lease.put("leased").value("1");
    assert.equal((await lease.keepaliveOnce()).TTL, "30");
    await lease.revoke();
    assert.equal(await client.get("leased").string(), null);
  });
  await check("a lock has one holder", async () => {
    await client.lock("lock").do(() => assert.rejects(client.lock("lock").acquire(), EtcdLockFailedError));
    await client.lock("lock").do(() => undefined);
  });
  await check("an election passes to the next candidate", async () => {
    const first = await client.election("election").campaign("first").wait();
    const second = client.election("election").campaign("second");
    const elected = once(second, "elected", patience());
    await first.resign();
    await elected;
    const observer = await client.election("election").observe();
    assert.equal(observer.leader(), "second");
    await observer.cancel();
    await second.resign();
  });
}

async function outlast(client: Etcd3, proxy: RunningProxy, stage: Stage): Promise<void> {
  const lease = client.lease(60);
  await lease.put("kept").value("1");
  const values: string[] = [];
  const watcher = await client.watch().key("counter").create();
  watcher.on("put", ({ value }) => values.push(String(value)));
  // The condition makes a repetition harmless.
  const write = async (version: number): Promise<void> => {
    await eventually(() =>
      client.if("counter", "Version", "==", version).then(client.put("counter").value(version)).commit(),
    );
    await eventually(() => assert.ok(values.includes(String(version))));
  };
  await write(0);
  await proxy.restart("SIGTERM");
  await write(1);
  await stage.without([await stage.leader()], () => write(2));
  await write(3);
  assert.deepEqual(values, ["0", "1", "2", "3"]);
  assert.equal((await lease.keepaliveOnce()).TTL, "60");
  await Promise.all([watcher.cancel(), lease.revoke()]);
}

function patience(): { readonly signal: AbortSignal } {
  return { signal: AbortSignal.timeout(30_000) };
}
