/** Checks the commands of etcdctl. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createKeyPair, hasOpenssl } from "../../test/tools/cli/grpc/certificates.ts";
import { isInstalled, Program } from "./program.ts";
import type { RunningProxy, Stage } from "./stage.ts";
import { type Check, eventually, type Suite } from "./suite.ts";

const command = process.env["ETCDCTL"] ?? "etcdctl";

export class Etcdctl {
  private readonly options: readonly string[];

  constructor(url: string, ...options: readonly string[]) {
    this.options = [`--endpoints=${url}`, "--dial-timeout=20s", "--command-timeout=30s", ...options];
  }

  /** @param words separated by spaces */
  start(words: string): Program {
    return new Program(command, [...this.options, ...words.split(" ")]);
  }

  async run(words: string, input = ""): Promise<string> {
    return (await this.start(words).finish(input)).trim();
  }

  async revision(): Promise<number> {
    return Number(/"revision":(\d+)/.exec(await this.run("get none -w json"))?.[1]);
  }
}

interface Scene {
  readonly ctl: Etcdctl;
  readonly proxy: RunningProxy;
  readonly stage: Stage;
  readonly check: Check;
}

export const etcdctlSuite: Suite = {
  hint: isInstalled(command) ? undefined : "install Debian's package etcd-client, or name the program in ETCDCTL",
  async run(stage, check) {
    const proxy = await stage.startProxy();
    const scene = { ctl: new Etcdctl(proxy.url), proxy, stage, check };
    console.log((await scene.ctl.run("version")).split("\n")[0]);
    await Promise.all([checkKeys(scene), checkWatches(scene), checkCoordination(scene)]);
    await Promise.all([checkMaintenance(scene), checkCertificates(scene)]);
    await checkUsers(scene);
    await checkMembers(scene);
    await checkFaults(scene);
  },
};

async function checkKeys({ ctl, check }: Scene): Promise<void> {
  await check("put, get and del", async () => {
    await ctl.run("put k/a 1");
    const revision = await ctl.revision();
    assert.equal(await ctl.run("put k/a 2 --prev-kv"), "OK\nk/a\n1");
    await ctl.run("put k/b 3");
    assert.equal(await ctl.run("get k/ --prefix --order=DESCEND --print-value-only"), "3\n2");
    assert.equal(await ctl.run(`get k/a --rev=${revision}`), "k/a\n1");
    await eventually(async () => assert.equal(await ctl.run("get k/b --consistency=s"), "k/b\n3"));
    assert.equal(await ctl.run("del k/ --prefix"), "2");
  });
  await check("txn", async () => {
    const input = 'version("t") = "0"\n\nput t first\n\nget t\n\n';
    assert.equal(await ctl.run("txn", input), "SUCCESS\n\nOK");
    assert.equal(await ctl.run("txn", input), "FAILURE\n\nt\nfirst");
  });
  await check("a value of 1.4 MB fits, and one of 1.6 MB does not", async () => {
    await ctl.run("put large", "x".repeat(1_400_000));
    assert.equal((await ctl.run("get large --print-value-only")).length, 1_400_000);
    await assert.rejects(ctl.run("put large", "x".repeat(1_600_000)), /etcdserver: request is too large/);
    await ctl.run("del large");
  });
}

async function checkWatches({ ctl, check }: Scene): Promise<void> {
  await check("watch, with history and previous values", async () => {
    const watch = ctl.start(`watch w/ --prefix --prev-kv --rev=${(await ctl.revision()) + 1}`);
    for (const words of ["put w/a 1", "put w/a 2", "del w/a"]) await ctl.run(words);
    await watch.prints(/^PUT\nw\/a\n1\nPUT\nw\/a\n1\nw\/a\n2\nDELETE\nw\/a\n2\nw\/a\n\n$/);
    await watch.kill();
  });
  await check("progress, also as the first request, is not below the events", async () => {
    const watch = ctl.start("watch -i");
    watch.write(`progress\nwatch quiet\nwatch --rev=${(await ctl.revision()) + 1} busy\n`);
    const revision = Number(/"revision":(\d+)/.exec(await ctl.run("put busy 1 -w json"))?.[1]);
    await watch.prints(/busy\n1\n/);
    const progress = await eventually(() => {
      watch.write("progress\n");
      return /busy\n1\n[^]*?progress notify: (\d+)/.exec(watch.output)?.[1] ?? assert.fail(watch.log);
    });
    assert.ok(Number(progress) >= revision, `${progress} is below ${revision}`);
    await watch.kill();
  });
}

async function checkCoordination({ ctl, check }: Scene): Promise<void> {
  await check("lease grant, keep-alive, timetolive, list and revoke", async () => {
    const [, id = ""] = (await ctl.run("lease grant 60")).split(" ");
    await ctl.run(`put leased 1 --lease=${id}`);
    assert.match(await ctl.run(`lease keep-alive --once ${id}`), /keepalived with TTL\(60\)/);
    assert.match(await ctl.run(`lease timetolive ${id} --keys`), /TTL\(60s\).*\[leased\]/);
    assert.match(await ctl.run("lease list"), new RegExp(id));
    await ctl.run(`lease revoke ${id}`);
    assert.equal(await ctl.run("get leased"), "");
    await assert.rejects(ctl.run(`lease revoke ${id}`), /etcdserver: requested lease not found/);
  });
  for (const [title, first, second] of [
    ["lock", "lock one", "lock one"],
    ["elect", "elect two a", "elect two b"],
  ] as const) {
    await check(`${title} waits for the holder`, async () => {
      const [, name = ""] = first.split(" ");
      const holder = ctl.start(first);
      await holder.prints(new RegExp(`${name}/`));
      const waiter = ctl.start(second);
      await eventually(async () => assert.match(await ctl.run(`get ${name}/ --prefix -w json`), /"count":2/));
      assert.equal(waiter.output, "");
      await holder.kill("SIGINT");
      await waiter.prints(new RegExp(`${name}/`));
      await waiter.kill("SIGINT");
    });
  }
}

async function checkMaintenance({ ctl, stage, check }: Scene): Promise<void> {
  await check("endpoint health, status and hashkv, alarm and defrag", async () => {
    await ctl.run("endpoint health --cluster");
    assert.match(await ctl.run("endpoint status"), /, 3\.\d+\.\d+, /);
    assert.match(await ctl.run("endpoint hashkv"), /, \d+/);
    assert.equal((await ctl.run("alarm list")) + (await ctl.run("alarm disarm")), "");
    assert.match(await ctl.run("defrag"), /Finished/);
  });
  await check("compaction ends reads and watches of the past", async () => {
    await ctl.run(`compaction ${await ctl.revision()}`);
    await assert.rejects(ctl.run("get t --rev=2"), /mvcc: required revision has been compacted/);
    await assert.rejects(ctl.run("watch t --rev=2"), /mvcc: required revision has been compacted/);
  });
  await check("snapshot save, for raftctl restore and make-mirror", async () => {
    const path = join(stage.folder, "snapshot.db");
    await ctl.run(`snapshot save ${path}`);
    await stage.raftctl(["group", "put", "copy"]).finish();
    assert.match(await stage.raftctl(["restore", path, "--into", "copy"]).finish(), /verified/);
    const { url } = await stage.startProxy(["--group", "copy"]);
    const copy = new Etcdctl(url);
    assert.equal(await copy.run("get t"), "t\nfirst");
    writeFileSync(path, readFileSync(path).fill("x", 200, 201));
    await assert.rejects(stage.raftctl(["restore", path, "--into", "copy"]).finish());
    await ctl.run("put mirrored/a 1");
    const mirror = ctl.start(`make-mirror --prefix=mirrored/ --dest-prefix=mirrored/ ${url}`);
    await ctl.run("put mirrored/b 2");
    await eventually(async () => assert.equal(await copy.run("get mirrored/ --prefix --print-value-only"), "1\n2"));
    await mirror.kill();
  });
}

async function checkCertificates({ stage, check }: Scene): Promise<void> {
  if (!hasOpenssl) return console.log("skipped  etcdctl: certificates need the command openssl");
  await check("only clients with a certificate of the authority connect", async () => {
    const { url, authority, client } = await stage.startSecureProxy();
    const get = (...options: string[]) => new Etcdctl(url, `--cacert=${authority.cert}`, ...options).run("get t");
    assert.equal(await get(`--cert=${client.cert}`, `--key=${client.key}`), "t\nfirst");
    const other = createKeyPair(stage.folder, "stranger");
    const refused = [[], [`--cert=${other.cert}`, `--key=${other.key}`]];
    await Promise.all(refused.map((options) => assert.rejects(get("--command-timeout=1s", ...options))));
  });
}

async function checkUsers({ ctl, proxy, stage, check }: Scene): Promise<void> {
  const root = new Etcdctl(proxy.url, "--user=root:secret");
  await check("user, role and auth: a user has its own rights, and not those of the proxy", async () => {
    const setup = ["user add root:secret", "user grant-role root root", "user add ann:old", "role add shop"];
    const grants = ["role grant-permission shop readwrite shop/ --prefix", "user grant-role ann shop"];
    for (const words of [...setup, ...grants]) await ctl.run(words);
    await ctl.run("user passwd ann --interactive=false", "new\n");
    await ctl.run("auth enable");
    const ann = new Etcdctl(proxy.url, "--user=ann:new");
    await ann.run("put shop/a 1");
    await assert.rejects(ann.run("put other 1"), /etcdserver: permission denied/);
    await assert.rejects(ann.run(`snapshot save ${join(stage.folder, "ann.db")}`), /etcdserver: permission denied/);
    await assert.rejects(new Etcdctl(proxy.url, "--user=ann:old").run("get shop/a"), /authentication failed/);
    assert.equal(await root.run("user list"), "ann\nroot");
    assert.match(await root.run("user get ann"), /Roles: shop/);
    assert.match(await root.run("role list"), /shop/);
    assert.match(await root.run("role get shop"), /KV Write:\s+\[shop\/, shop0\)/);
  });
  await check("a proxy without a token serves only users, and root can save a snapshot", async () => {
    const { url } = await stage.startProxy([], false);
    await assert.rejects(new Etcdctl(url).run("get t"), /etcdserver: user name is empty/);
    const path = join(stage.folder, "root.db");
    await new Etcdctl(url, "--user=root:secret").run(`snapshot save ${path}`);
    await stage.raftctl(["restore", path, "--prefix", "restored/", "--lease-ttl", "1h"]).finish();
    assert.equal(await ctl.run("get restored/shop/a --print-value-only"), "1");
  });
  await check("users and roles are revoked and deleted", async () => {
    const revocations = ["role revoke-permission shop shop/ --prefix", "user revoke-role ann shop"];
    for (const words of [...revocations, "user delete ann", "role delete shop", "auth disable"]) await ctl.run(words);
    assert.equal(await ctl.run("user list"), "root");
  });
}

async function checkMembers({ ctl, proxy, stage, check }: Scene): Promise<void> {
  const idOf = async (node: string): Promise<string> =>
    new RegExp(`^(\\w+), \\w+, ${node},`, "m").exec(await ctl.run("member list"))?.[1] ??
    assert.fail(`no member ${node}`);
  await check("member list, add, promote and remove; update is refused", async () => {
    assert.match(await ctl.run("member list"), new RegExp(`n1, http://n1:2380, ${proxy.url}, false`));
    await ctl.run("member add n4 --learner --peer-urls=http://n4:2380");
    const id = await idOf("n4");
    await eventually(() => ctl.run(`member promote ${id}`));
    await assert.rejects(ctl.run(`member update ${id} --peer-urls=http://n5:2380`), /Unimplemented/);
    await eventually(() => ctl.run(`member remove ${id}`));
    assert.equal((await ctl.run("member list")).split("\n").length, 3);
  });
  await check("move-leader", async () => {
    const next = (await stage.leader()) === "n1" ? "n2" : "n1";
    await ctl.run(`move-leader ${await idOf(next)}`);
    assert.equal(await stage.leader(), next);
  });
}

async function checkFaults({ ctl, proxy, stage, check }: Scene): Promise<void> {
  await check("a watch gets each event once, through a crash of the proxy and the loss of the leader", async () => {
    const watch = ctl.start(`watch step --rev=${(await ctl.revision()) + 1}`);
    // The condition makes a repetition harmless.
    const write = (version: number) =>
      eventually(() => ctl.run("txn", `version("step") = "${version}"\n\nput step v${version}\n\n\n`));
    await write(0);
    await watch.prints(/v0/);
    await proxy.restart("SIGKILL");
    await write(1);
    await stage.without([await stage.leader()], () => write(2));
    await watch.prints(/v2/);
    assert.deepEqual(watch.output.match(/v\d/g), ["v0", "v1", "v2"]);
    await watch.kill();
  });
}

/** Apart from the other checks, because it waits for the store's timeouts. */
export const outageSuite: Suite = {
  hint: etcdctlSuite.hint,
  async run(stage, check) {
    const ctl = new Etcdctl((await stage.startProxy()).url);
    await check("a watch of etcdctl requires a leader, and ends without a majority", async () => {
      await ctl.run("put key before");
      const watch = ctl.start(`watch key --rev=${await ctl.revision()}`);
      await watch.prints(/before/);
      await stage.without(["n1", "n2"], () => watch.prints(/etcdserver: no leader/, 40_000));
    });
    await check("a new watch works when the majority is back", async () => {
      await ctl.run("put key after");
      await eventually(async () => ctl.start(`watch key --rev=${await ctl.revision()}`).prints(/after/, 3000));
    });
  },
};
