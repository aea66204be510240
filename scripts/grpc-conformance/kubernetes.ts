/** Checks kube-apiserver, kube-controller-manager and kubectl. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { ControlPlane } from "./kube-api.ts";
import { freePort, isInstalled, Program } from "./program.ts";
import type { RunningProxy, Stage } from "./stage.ts";
import { type Check, eventually, type Suite } from "./suite.ts";

const space = "/api/v1/namespaces/default";
const configMaps = `${space}/configmaps`;

const hint = ["kube-apiserver", "kube-controller-manager", "kubectl", "openssl"].every(isInstalled)
  ? undefined
  : "put openssl and conda-forge's kubernetes-server and kubernetes-client on PATH";

export const apiServerSuite: Suite = {
  hint,
  async run(stage, check) {
    console.log((await new Program("kube-apiserver", ["--version"]).finish()).trim());
    const kube = new ControlPlane(stage.folder, await stage.startSecureProxy(), await freePort());
    if (!(await check("it starts, with a client certificate", () => kube.restartServer()))) return;
    await checkObjects(kube, check);
    await checkLists(kube, check);
    await check("it restarts with 50 MB of Secrets", async () => {
      const createEach = async (_: unknown, writer: number): Promise<void> => {
        for (let index = 0; index < 20; index += 1) {
          const data = { content: randomBytes(500_000).toString("base64") };
          await kube.text(`${space}/secrets`, "POST", { metadata: { name: `secret-${writer}-${index}` }, data });
        }
      };
      await Promise.all(Array.from({ length: 5 }, createEach));
      await kube.restartServer();
      assert.equal((await kube.json(`${space}/secrets?resourceVersion=0`)).items.length, 100);
    });
  },
};

export const controllersSuite: Suite = {
  hint,
  async run(stage, check) {
    const proxy = await stage.startSecureProxy();
    const kube = new ControlPlane(stage.folder, proxy, await freePort());
    await kube.restartServer();
    await Promise.all([checkExpiry(kube, check), checkControllers(kube, proxy, stage, check)]);
  },
};

async function checkObjects(kube: ControlPlane, check: Check): Promise<void> {
  await check("kubectl creates, watches and deletes, and an old version conflicts", async () => {
    await kube.kubectl("create configmap first --from-literal=a=1").finish();
    const watch = kube.kubectl("get configmaps --watch --output-watch-events");
    await watch.prints(/ADDED +first/);
    const old = await kube.json(`${configMaps}/first`);
    await kube.text(`${configMaps}/first`, "PUT", { ...old, data: { a: "2" } });
    await assert.rejects(kube.text(`${configMaps}/first`, "PUT", { ...old, data: { a: "3" } }), /Error: 409/);
    await kube.kubectl("delete configmap first").finish();
    await watch.prints(/ADDED +first.*\nMODIFIED +first.*\nDELETED +first/);
    await watch.kill();
  });
  await check("a ConfigMap of 1 MiB", async () => {
    const data = { a: "x".repeat(1024 * 1024 - 1) };
    await kube.text(configMaps, "POST", { metadata: { name: "large" }, data });
    assert.ok((await kube.json(`${configMaps}/large`)).data?.["a"] === data.a);
    await kube.text(`${configMaps}/large`, "DELETE");
  });
}

async function checkLists(kube: ControlPlane, check: Check): Promise<void> {
  const create = (kind: string, name: string) => kube.text(`${space}/${kind}`, "POST", { metadata: { name } });
  const names = ["a", "b", "c", "d", "e"];
  await check("pages of a list have one revision", async () => {
    for (const name of names) await create("configmaps", name);
    const first = await kube.json(`${configMaps}?limit=3`);
    await create("configmaps", "later");
    const second = await kube.json(`${configMaps}?limit=3&continue=${first.metadata.continue}`);
    assert.deepEqual(
      [...first.items, ...second.items].map(({ metadata }) => metadata.name),
      names,
    );
  });
  // After a write of another kind, only a progress request brings the cache of ConfigMaps up to date.
  await check("consistent lists come from the cache", async () => {
    const served = async (): Promise<number> => {
      const sample =
        /^apiserver_watch_cache_consistent_read_total\{fallback="false".*resource="configmaps",success="true"\} (\d+)/m;
      return Number(sample.exec(await kube.text("/metrics"))?.[1] ?? 0);
    };
    const before = await served();
    for (const name of names) {
      await create("serviceaccounts", name);
      assert.equal((await kube.json(configMaps)).items.length, names.length + 1);
    }
    const count = (await served()) - before;
    assert.ok(count >= names.length, `${count} of ${names.length} lists came from the cache`);
  });
  await check("a streamed list ends with its bookmark", async () => {
    await create("serviceaccounts", "streamed");
    const query = "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";
    const events = await kube.text(`${configMaps}?${query}&timeoutSeconds=4`);
    assert.match(events, /^(?:\{"type":"ADDED".*\n){6}\{"type":"BOOKMARK".*initial-events-end/);
  });
}

async function checkExpiry(kube: ControlPlane, check: Check): Promise<void> {
  await check("events expire", async () => {
    await kube.text(`${space}/events`, "POST", {
      metadata: { name: "brief" },
      involvedObject: { namespace: "default" },
    });
    await eventually(() => assert.rejects(kube.text(`${space}/events/brief`), /Error: 404/), 60_000);
  });
  await check("the API server compacts, and an old page is gone", async () => {
    const { metadata } = await eventually(() => kube.json("/api/v1/namespaces?limit=1"));
    await eventually(
      () => assert.rejects(kube.text(`/api/v1/namespaces?limit=1&continue=${metadata.continue}`), /Error: 410/),
      120_000,
    );
  });
}

async function checkControllers(kube: ControlPlane, proxy: RunningProxy, stage: Stage, check: Check): Promise<void> {
  const managers = [kube.startControllers(), kube.startControllers()];
  const leading = (): Program[] => managers.filter(({ log }) => /successfully acquired lease/i.test(log));
  const report = (): string =>
    managers
      .map(
        ({ log }) =>
          log
            .match(/^.*leaderelection.*$/gm)
            ?.slice(-4)
            .join("\n") ?? log.slice(-1000),
      )
      .join("\n\n");
  const hasPods = (count: number) =>
    eventually(async () => {
      const { items } = await kube.json(`${space}/pods`);
      assert.ok(items.length === count, `${items.length} Pods after:\n${report()}`);
    }, 60_000);
  const scale = async (count: number): Promise<void> => {
    await eventually(() => kube.kubectl(`scale deployment web --replicas=${count}`).finish());
    await hasPods(count);
  };
  await check("one of two controller managers is elected, and creates the Pods of a Deployment", async () => {
    await kube.kubectl("create deployment web --image=none --replicas=2").finish();
    await hasPods(2);
    assert.equal(leading().length, 1, report());
  });
  await check("it stays elected through a restart of the proxy", async () => {
    await proxy.restart("SIGTERM");
    await scale(3);
    assert.equal(leading().length, 1, report());
  });
  await check("the other one takes over while the leader of the store is stopped", async () => {
    await stage.without([await stage.leader()], async () => {
      await scale(4);
      assert.equal(leading().length, 1, report());
      await leading()[0]?.kill();
      await scale(5);
      assert.equal(leading().length, 2, report());
    });
  });
  await Promise.all(managers.map((manager) => manager.kill()));
}
