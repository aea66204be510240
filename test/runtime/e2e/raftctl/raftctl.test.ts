/** Tests `raftctl` as a process, against a cluster. `npm run package` runs it from the packed package. */

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { type EtcdServer, isInstalled, startEtcd } from "../../../store/etcd/compare/etcd-server.ts";
import { raftctlProgram } from "../../../harness/raftctl.ts";
import { patience } from "../patience.ts";
import { needsToken } from "../../../../src/store/http/known-messages.ts";

interface Result {
  readonly code: number | null;
  readonly output: string;
  readonly errors: string;
}

const folder = mkdtempSync(join(tmpdir(), "durable-raft-raftctl-"));
const program = raftctlProgram();
let cluster: LocalCluster;
let etcd: EtcdServer | undefined;

beforeAll(async () => {
  cluster = await startTestCluster();
  if (isInstalled) etcd = await startEtcd();
});

afterAll(async () => {
  etcd?.stop();
  await cluster.stop();
  rmSync(folder, { recursive: true, force: true });
});

interface RunOptions {
  readonly url?: string;
  readonly input?: string | Uint8Array;
  /** Sends SIGTERM when the output has this text. */
  readonly endAfter?: string;
  readonly onOutput?: (output: string) => void;
}

async function run(words: readonly string[], options: RunOptions = {}): Promise<Result> {
  const { url, input = "", endAfter, onOutput } = options;
  const child = spawn(process.execPath, [program, ...words], {
    env: {
      PATH: process.env["PATH"],
      XDG_CONFIG_HOME: join(folder, "settings"),
      RAFT_URL: url ?? cluster.url.origin,
      NODE_COMPILE_CACHE: dirname(program),
    },
  });
  let output = "";
  let errors = "";
  child.stdout.setEncoding("latin1").on("data", (text: string) => {
    output += text;
    onOutput?.(output);
    if (endAfter !== undefined && output.includes(endAfter) && !child.killed) child.kill("SIGTERM");
  });
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    errors += text;
  });
  child.stdin.end(input);
  const code = await new Promise<number | null>((resolve) => child.on("close", resolve));
  return { code, output, errors };
}

/** The bytes of an output. */
function bytesIn(output: string): Uint8Array {
  return Uint8Array.from(output, (character) => character.charCodeAt(0));
}

/** An address at which nothing listens. An outgoing connection holds its port, or a server of another test could get it. */
async function closedUrl(): Promise<string> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  onTestFinished(() => {
    socket.destroy();
    server.close();
  });
  await once(socket, "connect");
  return `http://127.0.0.1:${socket.localPort}`;
}

/** What works the same with both servers. */
function describeStore(name: string, urlOf: () => string): void {
  describe(`with ${name}`, () => {
    const ctl = (words: readonly string[], options: RunOptions = {}): Promise<Result> =>
      run(words, { url: urlOf(), ...options });

    const putAll = async (...keys: readonly string[]): Promise<void> => {
      for (const key of keys) {
        const body = JSON.stringify({ key: btoa(key), value: btoa(`value ${key}`) });
        await (await fetch(`${urlOf()}/v3/kv/put`, { method: "POST", body })).text();
      }
    };

    test("stores and prints any bytes", async () => {
      const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
      expect(await ctl(["put", "bytes"], { input: bytes })).toMatchObject({ code: 0, errors: "" });
      const { output } = await ctl(["get", "bytes"]);
      expect(output).toBe(String.fromCharCode(...bytes));
      expect((await ctl(["put", "--hex", "ff00", "0a"])).code).toBe(0);
      expect((await ctl(["get", "--prefix", "--hex", "ff"])).output).toBe("ff00\t0a\n");
      await ctl(["put", "lines/1", "a\nb"]);
      expect((await ctl(["get", "--prefix", "lines/", "--print-value-only"])).output).toBe("a\nb\n");
      expect((await ctl(["del", "--hex", "ff00"])).output).toBe("1 key deleted\n");
    });

    test("reads ranges with the flags of etcdctl", async () => {
      await putAll("r/1", "r/2", "r/3");
      expect((await ctl(["get", "--prefix", "r/", "--limit=2", "--keys-only"])).output).toBe("r/1\nr/2\n");
      expect((await ctl(["get", "r/2", "r/9", "--print-value-only"])).output).toBe("value r/2\nvalue r/3\n");
      expect((await ctl(["get", "r/", "--prefix", "--order=DESCEND", "--limit", "1"])).output).toBe("r/3\tvalue r/3\n");
      expect((await ctl(["get", "--prefix", "r/", "--count-only"])).output).toBe("3\n");
      expect((await ctl(["put", "r/1", "new", "--prev-kv"])).output).toMatch(/^OK.*\nr\/1\tvalue r\/1\n$/);
      const newest = ["get", "r/", "--prefix", "--sort-by=MODIFY", "--order=DESCEND", "--limit=2", "--keys-only"];
      expect((await ctl(newest)).output).toBe("r/1\nr/3\n");
    });

    test("shows and reverts the changes of a key", async () => {
      await ctl(["put", "h", "one"]);
      await ctl(["put", "h", "two"]);
      expect((await ctl(["revert", "h"])).code).toBe(0);
      expect((await ctl(["get", "h"])).output).toBe("one");
      await ctl(["del", "h"]);
      const { output } = await ctl(["log", "h", "--json"]);
      const changes = output
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line) as { type: string; value?: string });
      expect(changes.map(({ type, value }) => value ?? type)).toEqual(["one", "two", "one", "delete"]);
      expect((await ctl(["revert", "h"])).code).toBe(0);
      expect((await ctl(["get", "h"])).output).toBe("one");
    });

    test("prints what it deletes", async () => {
      await putAll("d/1", "d/2", "d/3");
      expect(await ctl(["take", "d/1"])).toEqual({ code: 0, output: "value d/1", errors: "" });
      expect((await ctl(["getdel", "d/1"])).code).toBe(3);
      const rest = "d/2\tvalue d/2\nd/3\tvalue d/3\n";
      expect((await ctl(["del", "--prefix", "d/", "--prev-kv"])).output).toBe(`2 keys deleted\n${rest}`);
    });

    test("runs transactions", async () => {
      const input = 'version("t") = 0\n\nput t "a b"\n\nget t\n';
      expect((await ctl(["txn"], { input })).output).toBe("SUCCESS\nOK\n");
      expect((await ctl(["txn", "-i"], { input })).output).toBe("FAILURE\nt\ta b\n");
    });

    test("watches until it is interrupted", async () => {
      const end = "del\tw/1\n";
      const watch = ctl(["watch", "--prefix", "w/", "--from", "1"], { endAfter: end });
      await ctl(["put", "w/1", "x"]);
      await ctl(["del", "w/1"]);
      expect(await watch).toEqual({ code: 0, output: `put\tw/1\tx\n${end}`, errors: "" });
    });

    test("exports a table that it imports to the same bytes", async () => {
      await ctl(["put", "x/=1+1", "=1+1"]);
      await ctl(["put", "x/bytes"], { input: Uint8Array.of(0, 255, 10) });
      await ctl(["put", "x/text"], { input: 'two\r\nlines; "Köln"' });
      const table = join(folder, `${name}.csv`);
      const before = await ctl(["export", "--prefix", "x/"]);
      expect((await ctl(["export", table, "--prefix", "x/"])).code).toBe(0);
      expect(readFileSync(table, "utf8")).not.toMatch(/(?:^|,|")=/m);
      expect((await ctl(["del", "--prefix", "x/"])).output).toBe("3 keys deleted\n");
      expect(await ctl(["import", table])).toEqual({ code: 0, output: "3 keys stored\n", errors: "" });
      expect((await ctl(["export", "--prefix", "x/"])).output).toBe(before.output);
    });

    test("holds a lock while a command runs", async () => {
      const command = ["lock", "l", "--ttl", "1h", "--", "sh", "-c"];
      expect(await ctl([...command, "echo $RAFT_LOCK_TOKEN; exit 7"])).toMatchObject({
        code: 7,
        output: expect.stringMatching(/^\d+\n$/) as string,
      });
      const ended = await ctl([...command, "trap 'echo ended; exit 9' TERM; echo held; while :; do sleep 0.1; done"], {
        endAfter: "held",
      });
      expect(ended).toMatchObject({ code: 9, output: "held\nended\n" });
      const done = join(folder, `${name}-done`);
      let other: Promise<Result> | undefined;
      const holder = ctl([...command, `echo held; until [ -e '${done}' ]; do sleep 0.1; done`], {
        onOutput: () => {
          other ??= ctl(["lock", "l", "--wait", "0", "--", "true"]).finally(() => writeFileSync(done, ""));
        },
      });
      expect((await holder).code).toBe(0);
      expect((await other)?.code).toBe(125);
      expect((await ctl(["lock", "l", "--", "no-such-command"])).code).toBe(127);
    });
  });
}

describeStore("durable-raft", () => cluster.url.origin);
if (isInstalled) describeStore("etcd", () => etcd?.url ?? "");

test("a number is added to within its limits", async () => {
  expect((await run(["incr", "number"])).output).toBe("1\n");
  expect((await run(["incr", "number", "-9007199254740993", "--ttl", "1h"])).output).toBe("-9007199254740992\n");
  expect(await run(["incr", "number", "--max=-9007199254740992"])).toMatchObject({ code: 3, output: "" });
  expect(JSON.parse((await run(["incr", "number", "--json"])).output)).toMatchObject({ value: "-9007199254740991" });
});

test("a mistake is told with what to do about it", async () => {
  const errorsOf = async (...words: readonly string[]) => (await run(words)).errors;
  expect(await errorsOf("gett", "a")).toBe("raftctl: unknown command 'gett'\n(Did you mean get?)\n");
  expect(await errorsOf("put", "a", "two", "words")).toContain("must be in quotes");
  expect(await errorsOf("put", "a", "-- Ada")).toContain("must follow --");
  expect(await errorsOf("put", "", "x")).toBe("raftctl: The key is empty.\n");
  expect(await errorsOf("put", "k\uFFFD", "x")).toContain("not UTF-8.\nWrite its bytes with --hex");
  expect(await errorsOf("del", "", "--from-key")).toContain("This deletes all keys");
  expect(await errorsOf("snapshot", "save", "x")).toContain("`raftctl backup`");
  const { error } = JSON.parse(await errorsOf("put", "--json")) as { readonly error: object };
  expect(error).toMatchObject({ code: "usage", message: "missing required argument 'key'" });
});

test("bash completes keys that have a colon, where it ends a word", async () => {
  await run(["put", "user:1", "x"]);
  const complete = (...pieces: readonly string[]): string => {
    const words = ["raftctl", ...pieces].map((piece) => `'${piece}'`).join(" ");
    const line = `raftctl get ${pieces.slice(1).join("")}`;
    const script = `raftctl() { '${process.execPath}' '${program}' "$@"; }
      source <(raftctl completion bash)
      COMP_WORDS=(${words}); COMP_CWORD=${pieces.length}; COMP_LINE='${line}'; _raftctl; echo "\${COMPREPLY[@]}"`;
    const env = { PATH: process.env["PATH"], RAFT_URL: cluster.url.origin };
    return execFileSync("bash", ["--norc", "-c", script], { env }).toString();
  };
  expect(complete("get", "use")).toBe("user:1\n");
  expect(complete("get", "user", ":")).toBe("1\n");
  expect(complete("get", "user", ":", "1")).toBe("1\n");
});

test("tokens are found by their names, unless several have the same", async () => {
  const create = ["token", "create", "shop", "--role", "writer", "--prefix", "shop/", "--max-keys", "10"];
  const secret = (await run(create)).output.trim();
  expect((await run(["put", "shop/a", "1", "--token", secret])).code).toBe(0);
  expect(JSON.parse((await run(["token", "usage", "shop", "--json"])).output)).toMatchObject({
    keys: 1,
    quotas: { keys: 10 },
  });
  expect((await run(["token", "show", "shopp"])).errors).toContain('There is no token "shopp".');
  await run(create);
  expect((await run(["token", "revoke", "shop"])).errors).toContain("Several tokens are named shop: ");
});

test("a wrong token is told apart from a missing one", async () => {
  const error = { code: "unauthorized", message: needsToken, ambiguous: false };
  const server = createHttpServer((_, response) => {
    response.writeHead(401, { "content-type": "application/json" }).end(JSON.stringify({ error }));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(server.address() as { readonly port: number }).port}`;
  const missing = await run(["get", "a"], { url });
  expect(missing.code).toBe(5);
  expect(missing.errors).toContain("requires a token");
  expect((await run(["get", "a", "--token", "wrong"], { url })).errors).toContain("does not accept the token");
  expect((await run(["status", "--token", "wrong"], { url })).errors).toContain("does not accept the token");
  server.close();
});

test("the JSON of another server is no success", async () => {
  const server = createHttpServer((_, response) => response.setHeader("content-type", "application/json").end("{}"));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(server.address() as { readonly port: number }).port}`;
  const codes = {
    token: 1,
    "--etcd get a": 1,
    backup: 6,
    "compaction 3": 6,
    "restore --into a --yes": 6,
    "--etcd del a": 6,
  };
  for (const [line, code] of Object.entries(codes)) {
    const result = await run(line.split(" "), { url });
    expect([line, result.code, result.errors]).toEqual([line, code, expect.stringContaining("is not from")]);
  }
  server.close();
});

test("the exit code says what to do", async () => {
  expect((await run(["get", "--no-such-flag"])).code).toBe(2);
  expect(await run(["get", "missing"])).toEqual({ code: 3, output: "", errors: "raftctl: There is no key missing.\n" });
  expect((await run(["put", "k", "v", "--if-revision", "1"])).code).toBe(3);
  expect((await run(["members", "remove", "n3"])).code).toBe(1);
  const url = await closedUrl();
  // A command that waited for its timeout would outlast the test.
  const absent = await run(["put", "k", "v", "--timeout", "10m"], { url });
  expect(absent).toMatchObject({ code: 4, output: "" });
  expect(absent.errors).toContain(`No server is running at ${url}.`);
  for (const words of [["watch"], ["lock", "l", "--", "true"], ["status"]]) {
    expect((await run(words, { url })).errors).toContain(`No server is running at ${url}.`);
  }
});

/** Runs a command in a terminal of its own. */
function runInTerminal(words: string, environment: Record<string, string> = {}): string {
  const command = `'${process.execPath}' '${program}' ${words}`;
  const env = { PATH: process.env["PATH"], TERM: "xterm", RAFT_URL: cluster.url.origin, ...environment };
  return execFileSync("script", ["-qec", command, "/dev/null"], { env, input: "" }).toString();
}

const hasTerminals = spawnSync("script", ["-qec", "true", "/dev/null"]).status === 0;

test.skipIf(!hasTerminals)("a value cannot command a terminal, and colours are for terminals alone", async () => {
  await run(["put", "title"], { input: "\u001B]0;title\u0007 two\nlines" });
  expect(runInTerminal("get title")).toBe("\\x1b]0;title\\x07 two\r\nlines\r\n");
  expect(runInTerminal("get --prefix title")).toBe("title\t\\x1b]0;title\\x07 two\\nlines\r\n");
  expect(runInTerminal("members")).toContain("\u001B[1m");
  expect(runInTerminal("members", { NO_COLOR: "1" })).not.toContain("\u001B");
  expect((await run(["members"])).output).not.toContain("\u001B");
});

test.skipIf(!hasTerminals)("Ctrl-C ends a transaction that is not complete", async () => {
  const command = `'${process.execPath}' '${program}' txn -i`;
  const env = { PATH: process.env["PATH"], TERM: "xterm", RAFT_URL: cluster.url.origin };
  const child = spawn("script", ["-qec", command, "/dev/null"], { env });
  const answers = ["\r", "put unwanted 1\r", "\u0003"];
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
    // Each question is a mark, and then the cursor moves behind it.
    const questions = output.split("> \u001B[3G").length - 1;
    while (answers.length > 3 - questions) child.stdin.write(answers.shift() ?? "");
  });
  expect(await new Promise((resolve) => child.on("close", resolve))).toBe(130);
  expect((await run(["get", "unwanted"])).code).toBe(3);
});

test("a command ends when its lock is lost", async () => {
  const holder = run(["lock", "lost", "--ttl", "3s", "--", "sh", "-c", "sleep 600"]);
  const place = new URL("/v1/locks/lost", cluster.url);
  const lease = await vi.waitUntil(async () => {
    const { holder: held } = await (await fetch(place)).json<{ readonly holder: { readonly lease: string } | null }>();
    return held?.lease;
  }, patience);
  await fetch(new URL(`/v1/leases/${lease}`, cluster.url), { method: "DELETE" });
  const { code, errors } = await holder;
  expect(code).toBe(125);
  expect(errors).toContain("The lock was lost");
});

test("a name is one lock, whichever API the holders use", async () => {
  const ask = (path: string, body = "") => fetch(new URL(path, cluster.url), { method: "POST", body });
  const inside = (...words: readonly string[]) => [
    "--",
    process.execPath,
    program,
    ...words,
    "--wait",
    "0",
    "--",
    "true",
  ];
  const nested = await Promise.all([
    run(["--etcd", "lock", "one/a", ...inside("lock", "one/a")]),
    run(["lock", "one/b", ...inside("--etcd", "lock", "one/b")]),
    run(["--etcd", "lock", "one/c", ...inside("lock", "one/d")]),
  ]);
  expect(nested.map(({ code }) => code)).toEqual([125, 125, 0]);
  // Clients of etcd, and earlier releases of raftctl, have the other queue alone.
  await ask("/v3/lock/lock", JSON.stringify({ name: btoa("two") }));
  expect((await run(["--etcd", "lock", "two", "--wait", "0", "--", "true"])).code).toBe(125);
  const release = (token: string) =>
    fetch(new URL(`/v1/locks/three?token=${token}`, cluster.url), { method: "DELETE" });
  const holder = await run(["--etcd", "lock", "three", "--", "sh", "-c", "echo $RAFT_LOCK_TOKEN; sleep 600"], {
    onOutput: (token) => void release(token.trim()),
  });
  expect(holder.code).toBe(125);
});

test("a lock that can't exclude the clients of the HTTP API needs --etcd-only", async () => {
  const lock = (...flags: string[]) => run(["--etcd", "lock", "locks", ...flags, "--", "echo", "ran"]);
  expect(await lock()).toEqual({ code: 125, output: "", errors: expect.stringContaining("--etcd-only") as string });
  expect(await lock("--etcd-only")).toEqual({ code: 0, output: "ran\n", errors: "" });
});

test("a backup is complete, or is no backup", async () => {
  await run(["put", "saved/1", "one", "--content-type", "text/plain", "--metadata", '{"by":"me"}']);
  const path = join(folder, "backup.ndjson.gz");
  expect((await run(["backup", path])).output).toMatch(/^\d+ keys saved to /);
  expect((await run(["--group", "copy", "restore", path])).output).toMatch(/^\d+ keys created, 0 replaced/);
  const copy = await run(["--group", "copy", "get", "saved/1", "--json"]);
  expect(JSON.parse(copy.output)).toMatchObject({ value: "one", content_type: "text/plain", metadata: { by: "me" } });
  const piped = await run(["backup", "-", "--prefix", "saved/"]);
  const again = await run(["--group", "piped", "restore", "-"], { input: bytesIn(piped.output) });
  expect(again.output).toBe("1 key created, 0 replaced, 0 skipped, 0 expired, verified\n");
  const cut = join(folder, "cut.ndjson");
  const [header = "", first = ""] = gunzipSync(readFileSync(path)).toString().split("\n");
  writeFileSync(cut, `${header}\n${first}\n`);
  const refused = await run(["--group", "cut", "restore", cut]);
  expect(refused).toMatchObject({ code: 1, output: "" });
  expect(refused.errors).toContain("The export is truncated");
  expect((await run(["--group", "cut", "list"])).output).toBe("");
});

describe("a key travels whole", () => {
  const metadata = '{"id":9007199254740993}';
  const detailsOf = async (key: string): Promise<unknown> => {
    const { headers } = await fetch(new URL(`/v1/kv/${key}`, cluster.url));
    return [headers.get("content-type"), headers.get("x-raft-metadata"), headers.has("x-raft-lease")];
  };
  const put = (key: string): Promise<Result> =>
    run(["put", key, "1", "--ttl", "1h", "--content-type", "text/csv", "--metadata", metadata]);

  test("through cp, mv and the copy of a past revision", async () => {
    await put("trip/a/1");
    expect((await run(["cp", "trip/a/1", "trip/a/2"])).output).toBe("1 key copied\n");
    const taken = await run(["mv", "trip/a/1", "trip/a/2"]);
    expect([taken.code, taken.errors]).toEqual([3, expect.stringContaining("--overwrite")]);
    const moved = await run(["mv", "--prefix", "trip/a/", "trip/b/", "--json"]);
    const { revision, ...result } = JSON.parse(moved.output) as { readonly revision: number };
    expect(result).toEqual({ group: "default", keys: 2, skipped: 0, expired: 0 });
    expect((await run(["mv", "--prefix", "trip/a/", "trip/b/"])).code).toBe(3);
    await run(["del", "--prefix", "trip/"]);
    await run(["cp", "--prefix", "trip/b/", "trip/b/", "--revision", String(revision)]);
    expect(await detailsOf("trip/b/2")).toEqual(["text/csv", metadata, true]);
  });

  test("through the revert of its deletion", async () => {
    await put("undone");
    await run(["del", "undone"]);
    expect((await run(["revert", "undone"])).code).toBe(0);
    expect(await detailsOf("undone")).toEqual(["text/csv", metadata, true]);
  });
});
