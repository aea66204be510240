/** Tests that `raftctl` changes what it was told to, and nothing else: groups, files and processes. */

import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import {
  createServer,
  type IncomingMessage,
  request as httpRequest,
  type RequestListener,
  type Server,
} from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { connect, RaftAdmin, type RaftClient } from "../../../../src/client/index.ts";
import { maxKeyBytes } from "../../../../src/store/model/limits.ts";
import { Raftctl } from "../../../harness/raftctl.ts";
import { patience } from "../patience.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-effects-"));
let cluster: LocalCluster;
let raftctl: Raftctl;
let raft: RaftClient;

beforeAll(async () => {
  cluster = await startTestCluster();
  raftctl = new Raftctl(folder, cluster.url.origin);
  raft = connect({ url: cluster.url.origin });
});

afterAll(async () => {
  raftctl.stop();
  await cluster.stop();
  rmSync(folder, { recursive: true, force: true });
});

const other = (): RaftClient => connect({ url: cluster.url.origin, group: "other" });
const textIn = (name: string): string => readFileSync(join(folder, name), "utf8");

describe("a group that is named", () => {
  test("gets the file of a restore", async () => {
    await raft.put("menu/tea", "old");
    await raftctl.run("raftctl backup menu.ndjson --prefix menu/");
    await raft.put("menu/tea", "new");
    expect((await raftctl.run("raftctl restore menu.ndjson --into other")).code).toBe(0);
    expect([await raft.getText("menu/tea"), await other().getText("menu/tea")]).toEqual(["new", "old"]);
  });

  test("gets the calls of etcd's API", async () => {
    await Promise.all([raft.put("cart/1", "live"), other().put("cart/1", "test")]);
    expect((await raftctl.run("raftctl --etcd --group other del --prefix cart/")).errors).toBe("");
    expect([await raft.getText("cart/1"), await other().getText("cart/1")]).toEqual(["live", null]);
  });
});

test.each([
  ["--into other --exact --yes", "name the source group"],
  ["--group other --into other --exact --yes --only ''", "--only is empty"],
  ["--group default --into other --exact --yes --prefix ''", "--prefix is empty"],
  ["--into other --only a/ --prefix ''", "--prefix is empty"],
  ["--into other < raftctl", "Standard input would be ignored"],
  ["--group other --into other --exact --yes < raftctl", "Standard input would be ignored"],
  ["--group default --into other --exact --only a/ --prefix b/", 'replaces .*"b/" of group other .* by .*"a/" in the'],
  ["--group default --into other --exact", "of group other at .*, unless the backup of default has them"],
])("restore %s does not guess", async (options, sentence) => {
  const { code, errors } = await raftctl.run(`raftctl restore ${options}`);
  expect(errors).toMatch(new RegExp(sentence));
  expect(code).toBe(2);
});

test.each([
  ["echo dump", "--exact --yes", /Standard input would be ignored/],
  ["echo dump", "", /Standard input is not restored.*No backup/s],
  ["true", "--exact --yes", /No backup/],
])("a restore from the bucket notices the pipe of %s, with the options %j", async (source, options, sentence) => {
  const { errors } = await raftctl.run(`${source} | raftctl --group unsaved restore --into unsaved ${options}`);
  expect(errors).toMatch(sentence);
});

/** A server that lists no groups, and leaves the requests of a restore to `listener`. */
function restoreServer(listener: RequestListener): Server {
  return createServer((request, response) => {
    if (request.method !== "GET") listener(request, response);
    else {
      response
        .writeHead(200, { "content-type": "application/json", connection: "close" })
        .end('{"groups":[],"cursor":null}');
    }
  });
}

describe("a restore from the bucket", () => {
  test("reports its result, and a failure after its start", async () => {
    await raftctl.run("raftctl --group saved put k 1 && raftctl --group saved backup");
    const restored = await raftctl.run("raftctl --group saved restore --into restored");
    expect(restored).toMatchObject({ code: 0 });
    expect(restored.output + restored.errors).toContain("verified");
    const refused = await raftctl.run(`raftctl --group saved restore --into long --prefix ${"p".repeat(maxKeyBytes)}`);
    expect(refused.code).not.toBe(0);
    expect(refused.errors).toContain("A key would have");
  });

  test("says how to go on if the server is gone after its start", async () => {
    const server = restoreServer((request) => {
      server.close();
      request.socket.destroy();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { code, errors } = await raftctl.run(`RAFT_URL=${url} raftctl restore --into other --yes`);
    expect([code, errors]).toEqual([6, expect.stringContaining("--continue")]);
  });

  test("names the option that lets it empty a group", async () => {
    await raftctl.run("raftctl --group full put k 1 && raftctl --group void backup");
    const line = "raftctl --group void restore --into full --exact --yes";
    expect(await raftctl.run(line)).toMatchObject({
      code: 1,
      errors: expect.stringContaining("--allow-empty") as string,
    });
    expect((await raftctl.run(`${line} --allow-empty`)).code).toBe(0);
  });

  test("asks for a stream that Ctrl-C closes, and says how to go on", async () => {
    const asked = Promise.withResolvers<IncomingMessage>();
    const server = restoreServer((request, response) => {
      response.writeHead(200, { "content-type": "text/event-stream" }).write(":\n\n");
      asked.resolve(request);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { child, result } = raftctl.start(`RAFT_URL=${url} exec raftctl restore --into other --yes`);
    const { headers } = await asked.promise;
    child.kill("SIGINT");
    const { code, errors } = await result;
    expect([code, headers.accept]).toEqual([130, "text/event-stream;progress=true"]);
    expect(errors).toContain(`--continue ${String(headers["idempotency-key"])}`);
  });
});

test.each(["dump", "<(cat dump)"])("a restore of %s that a signal ends says how to go on", async (path) => {
  const asked = Promise.withResolvers<IncomingMessage>();
  const server = restoreServer((request, response) => {
    if (!request.url!.includes("compare")) asked.resolve(request);
    else request.resume().on("end", () => response.setHeader("content-type", "application/json").end(checked));
  });
  const checked = JSON.stringify({ format: "lines", keys: 1, created: 1, replaced: 0, skipped: 0, expired: 0 });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  writeFileSync(join(folder, "dump"), '{"key":"a","value":"1"}');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { child, result } = raftctl.start(`RAFT_URL=${url} exec raftctl restore ${path}`);
  const { headers } = await asked.promise;
  child.kill("SIGTERM");
  const { errors } = await result;
  expect(errors).toContain(`--continue ${String(headers["idempotency-key"])}`);
  expect(errors).toContain("may go on writing");
});

test.concurrent.each([
  ["del --hex 00 --from-key", ""],
  ["--etcd del --hex 00 00 --range", ""],
  ["txn", '{"then":[{"delete":{"all":true}}]}'],
  ["txn", '{"else":[{"txn":{"then":[{"delete":{"start":"AA==","end":null,"key_encoding":"base64"}}]}}]}'],
])("%s %s needs --yes to delete all keys", async (command, input) => {
  const { code, errors } = await raftctl.run(`raftctl --group spared ${command}`, input);
  expect([code, errors]).toEqual([2, expect.stringContaining("all keys")]);
});

test("a revert with etcd's API joins the earlier lease, and says what is lost", async () => {
  const { id: lease } = await raft.grantLease(600_000);
  await Promise.all([raft.put("undone/shared", "1", { lease }), raft.put("undone/own", "1", { ttlMs: 600_000 })]);
  await raft.deleteMany({ prefix: "undone/" });
  const [shared, own] = await Promise.all(
    ["shared", "own"].map((key) => raftctl.run(`raftctl --etcd revert undone/${key}`)),
  );
  expect(await raft.get("undone/shared")).toMatchObject({ lease });
  expect([shared?.errors, own?.errors]).toEqual([
    expect.stringContaining("metadata"),
    expect.stringContaining("will not expire"),
  ]);
});

test("an empty backup replaces a file with keys only on request", async () => {
  await raft.put("kept/1", "1");
  await raftctl.run("raftctl backup kept.ndjson --prefix kept/");
  const line = "raftctl backup kept.ndjson --prefix kpet/ --yes";
  expect([(await raftctl.run(line)).code, textIn("kept.ndjson")]).toEqual([3, expect.stringContaining("kept/1")]);
  expect((await raftctl.run(`${line} --allow-empty && ${line}`)).code).toBe(0);
});

test.each(["csv", "json", "ndjson"])(
  "an export as %s that fails leaves a file with keys, and so does an empty one",
  async (format) => {
    await raft.put(`${format}/1`, "1");
    const line = `raftctl export rows.${format} --prefix ${format}/`;
    await raftctl.run(line);
    const before = textIn(`rows.${format}`);
    const failing = `raftctl put ${format}/2 1 --metadata '[9007199254740993]' && ${line}`;
    expect((await raftctl.run(failing)).code).toBe(1);
    expect([before, textIn(`rows.${format}`)]).toEqual([expect.stringContaining(`${format}/1`), before]);
    const { code, errors } = await raftctl.run(`${line} --group defualt`);
    expect([code, errors, textIn(`rows.${format}`)]).toEqual([2, expect.stringContaining("has no such keys"), before]);
  },
);

test.each([
  ["its first line", "", '{"key":"a","vaule":"1"}\n', "vaule"],
  ["its group", "--into 'no name'", "", "group name"],
])("a large restore that is refused for %s gets the reason", async (_, options, start, reason) => {
  writeFileSync(join(folder, "large"), start + `{"key":"a","value":"${"x".repeat(1000)}"}\n`.repeat(20_000));
  const { code, errors } = await raftctl.run(`raftctl restore large ${options}`);
  expect([code, errors]).toEqual([1, expect.stringContaining(reason)]);
});

test.concurrent.for([
  ["of-file", "restore of-file.ndjson --into of-file"],
  ["of-bucket", "--group before-of-bucket restore --into of-bucket"],
] as const)("the retry of a restore %s spares a successor of its group", async ([group, command], context) => {
  const source = `raftctl --group before-${group}`;
  await raftctl.run(`${source} put k 1 && ${source} backup && ${source} backup ${group}.ndjson`);
  const admin = new RaftAdmin(connect({ url: cluster.url.origin, timeoutMs: 30_000 }));
  let isReplaced = false;
  const proxy = createServer((request, response) => {
    const { url = "", method, headers } = request;
    if (isReplaced || method === "GET" || /dry_run|compare/.test(url)) {
      const forwarded = httpRequest(cluster.url.origin + url, { method, headers }, (answer) => {
        answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
      });
      return void request.pipe(forwarded);
    }
    isReplaced = true;
    void admin
      .deleteGroup(group)
      .then(() => admin.putGroup(group, {}, { recreate: true, timeoutMs: 30_000 }))
      .finally(() => request.socket.destroy());
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  context.onTestFinished(() => void proxy.close());
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const { code, errors } = await raftctl.run(`RAFT_URL=${url} raftctl ${command}`);
  expect([code, errors]).toEqual([6, expect.stringContaining("deleted")]);
  expect(await connect({ url: cluster.url.origin, group }).getText("k")).toBeNull();
  expect((await raftctl.run(`raftctl ${command}`)).code).toBe(0);
});

test.for(["import many.ndjson", "mv --prefix k/ j/"])(
  "%s advises no repetition after a deletion",
  async (command, context) => {
    const lines = Array.from({ length: 3000 }, (_, at) => JSON.stringify({ key: `k/${at}`, value: "1" }));
    writeFileSync(join(folder, "many.ndjson"), lines.join("\n"));
    await raftctl.run("raftctl --group many import many.ndjson");
    let writes = 0;
    const proxy = createServer((request, response) => {
      const { url = "", method, headers } = request;
      if (method === "POST" && /\/(?:batch|move)/.test(url)) writes += 1;
      if (writes > 1) {
        const error = { code: "group_deleted", message: "This group was deleted.", ambiguous: false };
        return void request
          .resume()
          .on("end", () =>
            response.writeHead(410, { "content-type": "application/json" }).end(JSON.stringify({ error })),
          );
      }
      const forwarded = httpRequest(cluster.url.origin + url, { method, headers }, (answer) => {
        answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
      });
      request.pipe(forwarded);
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    context.onTestFinished(() => void proxy.close());
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const { code, errors } = await raftctl.run(`RAFT_URL=${url} raftctl --group many ${command}`);
    expect([code, errors]).toEqual([6, expect.stringContaining("deleted")]);
    expect(errors).not.toMatch(/repeat/i);
  },
);

test("empty input empties a key only if that is asked for", async () => {
  await raft.put("precious", "1");
  const { code, errors } = await raftctl.run(
    "raftctl put blank --file - </dev/null && raftctl put precious </dev/null",
  );
  expect([code, errors]).toEqual([2, expect.stringContaining("standard input is empty")]);
  expect([await raft.getText("blank"), await raft.getText("precious")]).toEqual(["", "1"]);
});

test.each([
  ["echo 'a=1' | raftctl import - --format env --prefix ''", "--prefix is empty"],
  ["raftctl group put other --keep 30", "such as 30d"],
])("%s is refused", async (line, sentence) => {
  const { code, errors } = await raftctl.run(line);
  expect([code, errors]).toEqual([2, expect.stringContaining(sentence)]);
});

test("a large number in metadata stops an export only if its digits would change", async () => {
  const metadata = { ns: 1_700_000_000_000_000_000, mass: 6e24, id: "9007199254740993" };
  await raft.put("large/1", "1", { metadata });
  const script = "raftctl export --prefix large/ | raftctl import - --format ndjson --prefix again/";
  expect((await raftctl.run(script)).code).toBe(0);
  expect((await raft.get("again/large/1"))?.metadata).toEqual(metadata);
  const rounded = `raftctl put large/2 1 --metadata '[9007199254740993]' && raftctl export --prefix large/`;
  expect((await raftctl.run(rounded)).errors).toContain("large/2 has a number beyond 2^53");
});

test("the deletion of a misspelled group is told apart", async () => {
  expect((await raftctl.run("raftctl group delete ohter --yes")).errors).toContain("Check the spelling.");
});

test("a token loses its end, and a rotation says that the earlier secret still works", async () => {
  await raftctl.run("raftctl token create lasting --role reader --ttl 1h");
  expect((await raftctl.run("raftctl token update lasting --ttl never --json")).output).toContain('"expires_at":null');
  expect((await raftctl.run("raftctl token rotate lasting")).errors).toContain("--overlap 0s");
});

test("a restore that can't be continued does not advise that", async () => {
  await raftctl.run("raftctl --group undone put a 1 && raftctl --group undone backup undone.ndjson");
  const restore = "raftctl restore undone.ndjson --into undone-2 --continue first";
  const { errors } = await raftctl.run(`${restore} && raftctl --group undone-2 del a && ${restore}`);
  expect(errors).toContain("leave out --continue");
  expect(errors).not.toMatch(/--continue first|may have taken effect/);
});

test("each change of a token accepts --disconnect", async () => {
  await raftctl.run("raftctl token create leaked --role reader --groups default");
  for (const command of ["update", "rotate", "revoke"]) {
    const { code, output } = await raftctl.run(`raftctl token ${command} leaked --disconnect --json`);
    expect([code, JSON.parse(output)]).toMatchObject([0, { unreached: [] }]);
  }
});

test("a script deletes a range only with --range, also in a transaction", async () => {
  await Promise.all(["r/a", "r/b", "r/c"].map((key) => raft.put(key, "")));
  for (const refused of [
    await raftctl.run("raftctl del r/a r/c"),
    await raftctl.run("raftctl txn", "\ndel r/a r/c\n"),
  ]) {
    expect(refused).toMatchObject({ code: 2, errors: expect.stringContaining("--range") as string });
  }
  expect(await raftctl.run("raftctl del r/a r/c --range")).toEqual({ code: 0, output: "2 keys deleted\n", errors: "" });
});

test.each(["csv", "ndjson"])("a lifetime survives export and import as %s", async (format) => {
  await Promise.all([raft.put("s p/1", "a", { ttlMs: 3_600_000 }), raft.put("s p/2", "b")]);
  const copy = `raftctl export --prefix 's p/' --format ${format} | raftctl import --format ${format} --prefix ${format}/`;
  const { output } = await raftctl.run(
    `${copy} && raftctl ttl '${format}/s p/1' --json && raftctl ttl '${format}/s p/2'`,
  );
  expect(output).toMatch(/^2 keys stored\n.*"remaining_ms":3[56]\d{5}\}\nno end\n$/);
});

test("an import that has stored a part says so", async () => {
  const script = `export RAFT_TOKEN=$(raftctl token create q --role writer --prefix q/ 2>/dev/null); raftctl import --format csv`;
  const { code, errors } = await raftctl.run(script, "key,value\nq/1,1\nelse,2\nq/3,3\n");
  expect(errors).toMatch(/^raftctl: Line 3: .*\n2 of 3 keys had been stored in group default/);
  expect(code).toBe(6);
});

test("an exit code tells a failed compare on request, and output that is lost", async () => {
  expect((await raftctl.run("raftctl txn --fail", 'version("none") = 9\n\nput x y\n')).code).toBe(3);
  if (!existsSync("/dev/full")) return;
  expect(await raftctl.run("raftctl members > /dev/full")).toMatchObject({
    code: 7,
    errors: expect.stringMatching(/^raftctl: .*\n$/) as string,
  });
});

test.each([
  ["txn --fail", 3],
  ["backup -", 7],
  ["token create unread --role reader", 7],
  ["watch unread --from 1", 0],
])("%s ends with %i if its reader has closed the pipe", async (command, code) => {
  await raft.put("unread", "1");
  const script = `(raftctl ${command}; echo "code $?" >&2) | true`;
  expect((await raftctl.run(script, 'version("none") = 9\n\n\nget unread\n')).errors).toContain(`code ${code}`);
});

describe.skipIf(process.platform !== "linux")("an output that fills up", () => {
  const value = "v".repeat(9000);
  const limited = (command: string) => raftctl.run(`ulimit -f 4; raftctl ${command} > filled`);
  beforeAll(() => raft.put("fill", value, { ttlMs: 600_000, metadata: { a: 1 } }));

  test.each(["get fill", "backup - --prefix fill"])("within the last write fails %s", async (command) => {
    expect((await limited(command)).code).toBe(7);
  });

  test("makes take put its key back", async () => {
    expect(await limited("take fill")).toMatchObject({ code: 7, errors: expect.stringMatching(/put back/) as string });
    expect(await raft.get("fill")).toMatchObject({ metadata: { a: 1 }, lease: expect.any(String) as string });
    expect(await raft.getText("fill")).toBe(value);
  });

  test("makes take put its key back at a signal", async () => {
    await raft.put("blocked", "v".repeat(900_000));
    const reader = "head -c 1 >/dev/null; kill $(cat pid); until grep -q . said; do sleep 0.1; done";
    await raftctl.run(`sh -c 'echo $$ >pid; exec raftctl take blocked 2>said' | { ${reader}; }`);
    expect(await raft.getText("blocked")).toHaveLength(900_000);
  });

  test("makes take with etcd's API put its key back on its lease, or say that this has ended", async () => {
    const { id: lease } = await raft.grantLease(600_000);
    await raft.put("fill/leased", value, { lease });
    expect((await limited("--etcd take fill/leased")).code).toBe(7);
    expect(await raft.get("fill/leased")).toMatchObject({ lease, valueBytes: value.length });
    // The lease of a `ttl` ends with its key.
    await raft.put("fill/own", value, { ttlMs: 600_000 });
    expect((await limited("--etcd take fill/own")).errors).toContain("will not expire");
    expect(await raft.getText("fill/own")).toBe(value);
  });
});

describe.skipIf(process.platform !== "linux")("paths", () => {
  beforeAll(() => raft.put("p/1", "one"));

  test("can be pipes", async () => {
    const script = `mkfifo fifo; cat fifo > got & raftctl backup fifo --prefix p/; wait; test -p fifo &&
      raftctl restore <(cat got) --prefix p2/ && raftctl backup /dev/stdout --prefix p/ | wc -l; wc -l < got`;
    const { output } = await raftctl.run(script);
    expect(output).toMatch(/^1 key saved to fifo.*\n1 key created.*\n(\d+)\n\1\n$/);
  });

  test("keep their links and their mode", async () => {
    const script = `echo old > real.csv; chmod 640 real.csv; ln -s real.csv soft.csv; raftctl export soft.csv --prefix p/
      test -L soft.csv && stat -c %a real.csv && grep -c p/1 real.csv
      echo old > one.csv; ln one.csv two.csv; raftctl export one.csv --prefix p/; grep -c p/1 two.csv`;
    expect((await raftctl.run(script)).output).toBe("640\n1\n1\n");
  });

  test("keep their content if the backup fails, and are no folders", async () => {
    const script = "echo old > kept.gz; raftctl backup kept.gz --revision 999999999 || raftctl restore .";
    expect((await raftctl.run(script)).code).toBe(2);
    expect(textIn("kept.gz")).toBe("old\n");
    expect(readdirSync(folder).filter((name) => name.endsWith(".part"))).toEqual([]);
  });
});

describe.skipIf(process.platform !== "linux").concurrent("work under a lock", () => {
  const hasTerminals = spawnSync("script", ["-qec", "true", "/dev/null"]).status === 0;

  beforeAll(() => {
    // It ignores SIGTERM, and ends by itself only when the test is over.
    const worker = `#!/bin/sh\ntrap '' TERM HUP\necho $$ > $1.new; mv $1.new $1.pid\nwhile [ -e $1.pid ]; do sleep 0.1; done\n`;
    writeFileSync(join(folder, "worker"), worker, { mode: 0o755 });
  });

  /** Returns whether the worker of a lock still runs, once it has started. */
  async function workerOf(name: string): Promise<() => boolean> {
    const pid = await vi.waitFor(() => textIn(`${name}.pid`).trim(), patience);
    return () => /^State:\s+[^Z]/m.test(spawnSync("cat", [`/proc/${pid}/status`], { encoding: "utf8" }).stdout);
  }

  test.skipIf(!hasTerminals)("ends whole when the lease is revoked, also at a terminal", async () => {
    const command = `raftctl lock a --ttl 1h -- sh -c '(setsid ./worker a &); sleep 600'`;
    const { result } = raftctl.start(`mkfifo keyboard; script -qec "${command}" /dev/null <> keyboard`);
    const runs = await workerOf("a");
    await raft.revokeLease((await raft.lockHolder("a"))?.lease ?? "");
    expect((await result).code).toBe(125);
    expect(runs()).toBe(false);
  });

  test.for(["SIGKILL", "SIGSTOP"] as const)("ends before the lock does if raftctl gets %s", async (signal) => {
    const { child, result } = raftctl.start(
      `exec raftctl lock ${signal} --ttl 6s -- sh -c 'env -i ./worker ${signal}; echo after'`,
    );
    const runs = await workerOf(signal);
    process.kill(-(child.pid ?? Number.NaN), signal);
    expect(await raft.withLock(signal, async () => runs())).toBe(false);
    child.kill("SIGCONT");
    expect(await result).toMatchObject({ code: signal === "SIGKILL" ? null : 125, output: "" });
  });

  test("keeps the lock until its last process has ended", async () => {
    const { child, result } = raftctl.start(`exec raftctl lock c -- sh -c './worker c; echo after'`);
    await workerOf("c");
    child.kill("SIGTERM");
    expect((await raftctl.run("raftctl lock c --wait 1500ms --conflict-exit-code 75 -- true")).code).toBe(75);
    rmSync(join(folder, "c.pid"));
    expect(await result).toMatchObject({ code: 143, output: "" });
    expect(await raft.lockHolder("c")).toBeNull();
  });

  test.skipIf(spawnSync("prlimit").status !== 0)("includes a daemon with a new session and environment", async () => {
    const { result } = raftctl.start(`exec raftctl lock e -- sh -c 'setsid env -i ./worker e >/dev/null 2>&1 &'`);
    const runs = await workerOf("e");
    expect((await raftctl.run("raftctl lock e --wait 500ms -- true")).code).toBe(125);
    await raft.revokeLease((await raft.lockHolder("e"))?.lease ?? "");
    expect((await result).code).toBe(125);
    expect(runs()).toBe(false);
  });

  test.skipIf(spawnSync("prlimit").status !== 0)("includes such a daemon under a nested lock", async () => {
    const daemon = `sh -c 'trap "" TERM; setsid env -i ./worker n >/dev/null 2>&1 &'`;
    const { result } = raftctl.start(`exec raftctl lock outer --ttl 10s -- raftctl lock inner -- ${daemon}`);
    const runs = await workerOf("n");
    await raft.revokeLease((await raft.lockHolder("outer"))?.lease ?? "");
    expect((await result).code).toBe(125);
    expect(runs()).toBe(false);
  });

  test("ends if raftctl is killed after its guard", async () => {
    const { child } = raftctl.start("exec raftctl lock f --ttl 6s -- ./worker f");
    const runs = await workerOf("f");
    const guards = (): string[] => {
      const children = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8").trim().split(" ");
      return children.filter((pid) => readFileSync(`/proc/${pid}/comm`, "utf8") === "lock-guard\n");
    };
    const [first] = guards();
    process.kill(Number(first), "SIGKILL");
    await vi.waitFor(() => expect(guards().filter((pid) => pid !== first)).toHaveLength(1), patience);
    child.kill("SIGKILL");
    expect(await raft.withLock("f", async () => runs())).toBe(false);
  });

  test("can leave a server behind on request", async () => {
    const script = "raftctl lock d --leave-background -- sh -c './worker d >/dev/null 2>&1 &'";
    expect((await raftctl.run(script)).code).toBe(0);
    expect((await workerOf("d"))()).toBe(true);
    rmSync(join(folder, "d.pid"));
  });
});

test("a script imports null as text only if it says so", async () => {
  const line = `echo '{"key":"nothing","value":null}' | raftctl import --format ndjson`;
  expect(await raftctl.run(line)).toMatchObject({ code: 2, errors: expect.stringContaining("--nulls") as string });
  await raftctl.run(`${line} --yes`);
  expect(await raft.getText("nothing")).toBe("null");
});

test("the output of wrangler kv bulk get is restored as it is", async () => {
  const { code, errors } = await raftctl.run(
    `printf '{\\n "bulk": {"value": "1"}\\n}\\n\\nSuccess!\\n' | raftctl restore -`,
  );
  expect([code, errors, await raft.getText("bulk")]).toEqual([0, "", "1"]);
});
