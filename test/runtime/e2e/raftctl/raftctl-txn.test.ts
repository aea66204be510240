/** Gives the same lines of a transaction to the real etcdctl and to raftctl, and compares what they do. */

import { execFile, spawnSync } from "node:child_process";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { EtcdGateway } from "../../../../src/tools/cli/etcd/gateway.ts";
import { type KeyValue, txnJson } from "../../../../src/tools/cli/etcd/messages.ts";
import { CliError } from "../../../../src/tools/cli/exit.ts";
import { parseTxn, type Request } from "../../../../src/tools/cli/txn-text.ts";
import { type EtcdServer, startEtcd } from "../../../store/etcd/compare/etcd-server.ts";
import { extent } from "../../../harness/extent.ts";

const etcdctl = process.env["ETCDCTL"] ?? "etcdctl";
/** The server is beside it. */
const etcd = etcdctl.replace(/ctl$/, "");
const canCompare = spawnSync(etcd, ["--version"]).status === 0 && spawnSync(etcdctl, ["version"]).status === 0;
const reason = canCompare ? "" : " (skipped: needs etcd and etcdctl, from Debian's etcd-server and etcd-client)";

const keys = ["-5", "--prev-kv", "/app/a", "Zone", "a b", "cache/1", "job/1", "job/2", "j", "user/1", "ü"];
const lease = "1f";

/** etcdctl takes these lines, so raftctl must take them, too. */
const operations = String.raw`
del --prev-kv job/1
del --prefix=true job/
del --prefix=false job/1
del job/1 --prev-kv
del --from-key job/2
del cache/1 user/1
del user/1 cache/1
del job/1 ""
del job/1 "\x00"
del "" --prefix
del -- --prev-kv
del "a b"
del "--prefix" job/
get --keys-only job/1
get job/ --prefix --limit 1 --order=descend
get "" --from-key --sort-by=VALUE --limit=3
get j --consistency=s --rev=0
put j --ignore-value
put j {"a":"b"}
put j it's
put j a"b"\n
put j "\x23\xff\101\u00fc\U0001F600\a\v\t\\\""
put j -- -5
put j ""
put j -
put j #1
put ü "é x"
put	j	v  --prev-kv
put j v --lease=${lease}
put --lease ${lease} j v
put j v --ignore-lease`;

const compares = String.raw`
value("j") = "j"
val("j") != "\x6a"
value("a b") > "a"
value("j") < ${"`k\\`"}
ver("j") = "+1"
version("none") > "-1"
version("j") < "-1"
c("none") = "0"
mod("j") < "9223372036854775807"`;

const vocabulary =
  String.raw`job/ job/1 j user/1 "a\x20b" "" -- - -5 --prefix --prefix=0 --from-key --prev-kv --keys-only
  --limit --limit=1 2 --ignore-value --lease=${lease} --order=DESCEND "--prefix" a"b "a"b "a --nope -x`.split(/\s+/);

/** Seeded, so that a failure can be repeated. */
function randomLines(count: number): string[] {
  let state = 29;
  const pick = <One>(all: readonly One[]): One => {
    state = (state * 48_271) % 2_147_483_647;
    return all[state % all.length] as One;
  };
  const line = (): string =>
    [pick(["put", "get", "del"]), ...Array.from({ length: pick([1, 2, 2, 3, 4]) }, () => pick(vocabulary))].join(" ");
  return Array.from({ length: count }, line);
}

describe.skipIf(!canCompare)(`raftctl txn beside etcdctl txn${reason}`, () => {
  let server: EtcdServer;
  let gateway: EtcdGateway;

  beforeAll(async () => {
    server = await startEtcd(etcd);
    gateway = new EtcdGateway({ url: server.url, timeoutMs: 30_000 });
    await gateway.call("lease/grant", { ID: Number.parseInt(lease, 16), TTL: 3600 });
  });

  afterAll(() => server.stop());

  /** Runs a transaction on the same keys each time. Returns its response and the keys afterwards, or that it was refused. */
  async function outcomeOf(send: () => Promise<unknown>): Promise<unknown> {
    await gateway.call("kv/txn", txnJson({ success: [{ delete: { all: true } }] }));
    await gateway.call("kv/txn", txnJson({ success: keys.map((key) => ({ put: { key, value: key } })) }));
    const response = await send().catch(() => "refused");
    const { kvs = [] } = await gateway.call<{ readonly kvs?: readonly KeyValue[] }>("kv/range", {
      key: "AA==",
      range_end: "AA==",
    });
    return { response: factsOf(response), keys: factsOf(kvs) };
  }

  async function byEtcdctl(text: string): Promise<unknown> {
    return await new Promise((resolve, reject) => {
      const words = ["--endpoints", server.url, "txn", "-w", "json"];
      const child = execFile(
        etcdctl,
        words,
        { env: { PATH: process.env["PATH"], ETCDCTL_API: "3" } },
        (error, output) => {
          if (error === null) resolve(JSON.parse(output));
          else reject(new Error(error.message));
        },
      );
      child.stdin?.end(text);
    });
  }

  async function compare(text: string): Promise<unknown> {
    const { compares: conditions, success, failure } = parseTxn(text);
    const of = (requests: readonly Request[]) => requests.map(({ operation }) => operation);
    const txn = txnJson({ if: conditions, success: of(success), failure: of(failure) });
    const ours = await outcomeOf(() => gateway.call("kv/txn", txn));
    expect({ text, outcome: ours }).toEqual({ text, outcome: await outcomeOf(() => byEtcdctl(text)) });
    return ours;
  }

  test.each(operations.trim().split("\n"))("%s", async (line) => {
    expect(await compare(`\n${line}\n\n\n`)).not.toMatchObject({ response: ["refused"] });
  });

  test.each(compares.trim().split("\n"))("%s", async (line) => {
    expect(await compare(`${line}\n\nput then 1\n\nput else 1\n\n`)).not.toMatchObject({ response: ["refused"] });
  });

  test("a random line is refused, or does what it does in etcdctl", async () => {
    // raftctl also takes a negative number or an unknown flag in quotes as data where it cannot begin a range.
    const lines = randomLines(extent({ share: 100, all: 400 })).filter(
      (line) => !/^(?:put .*|\w+ )-5(?: |$)|^put .*"--prefix"/.test(line),
    );
    const taken = lines.filter((line) => {
      try {
        return parseTxn(`\n${line}`).success.length === 1;
      } catch (error) {
        if (error instanceof CliError) return false;
        throw error;
      }
    });
    expect(taken.length).toBeGreaterThan(lines.length / 10);
    for (const line of taken) await compare(`\n${line}\n\n\n`);
  });
});

/** The two print a response in different forms. Both have these fields, in this order. */
function factsOf(json: unknown): string[] {
  if (typeof json !== "object" || json === null) return json === "refused" ? [json] : [];
  const facts = ["succeeded", "key", "value", "lease", "version", "count", "deleted", "more"];
  return Object.entries(json).flatMap(([name, value]) =>
    facts.includes(name) ? [`${name} ${String(value)}`] : factsOf(value),
  );
}
