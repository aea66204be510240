/** Backs up, restores and moves partitions and tenants with raftctl, as the manual does. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { Interface } from "node:readline/promises";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { runBackups } from "../../../src/store/backup/archive/schedule.ts";
import { Restore } from "../../../src/store/backup/restore/restore.ts";
import { exitCode, exitCodeOf } from "../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { connect, RaftAdmin, type RaftClient, RaftError } from "../../../src/client/index.ts";
import { ApiError } from "../../../src/group/base/errors.ts";
import { BackupClient } from "../../store/backup/backup-client.ts";
import { fakeBucket } from "../../store/backup/fake-bucket.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";

const url = "http://localhost";
let server: BackupClient;
let bucket: R2Bucket;
let folder: string;
/** Requests to this group fail. */
let failing: string | null;

const tenant = (name: string, group = "orders", partitions = 2): RaftClient =>
  connect({ url, group, partitions }).partition(name);
const pairsOf = (name: string): Promise<string[][]> =>
  Promise.all([0, 1].map((index) => server.pairs(`${name}._p2.${index}`)));
const saved = [["acme/order=tea"], []];

async function raftctl(line: string, expectedCode = 0): Promise<string> {
  let [code, said] = [0, ""];
  vi.spyOn(Output.prototype, "write").mockImplementation(async (text) => void (said += String(text)));
  vi.spyOn(Output.prototype, "note").mockImplementation((text) => void (said += `${text}\n`));
  await createProgram()
    .parseAsync(`${line} --url ${url}`.split(" "), { from: "user" })
    .catch((error: unknown) => {
      code = exitCodeOf(error);
      said += String(error);
    });
  expect({ code, said }).toEqual({ code: expectedCode, said });
  return said;
}

/** Puts raftctl at a terminal whose user answers each question with no. */
function refuseAtTerminal() {
  for (const stream of [process.stdin, process.stderr]) {
    const { isTTY } = stream;
    stream.isTTY = true;
    onTestFinished(() => void (stream.isTTY = isTTY));
  }
  vi.spyOn(process.stderr, "write").mockReturnValue(true);
  return vi.spyOn(Interface.prototype, "question").mockResolvedValue("n");
}

beforeEach(async () => {
  [bucket, folder, failing] = [fakeBucket(), mkdtempSync(`${tmpdir()}/raftctl-`), null];
  server = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
  vi.stubGlobal("fetch", async (address: string, { body, method = "GET", headers = {} }: RequestInit) => {
    if (address.includes(`/groups/${failing}/`)) {
      return Response.json({ error: { code: "store_full", message: "Full.", ambiguous: false } }, { status: 507 });
    }
    return await server.send(method, address, {
      headers,
      ...(body !== undefined && body !== null && { body: await new Response(body).arrayBuffer() }),
    });
  });
  await raftctl("group put orders --partitions 2");
  await tenant("acme").put("acme/order", "tea");
});

afterEach(() => {
  rmSync(folder, { recursive: true });
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

test("a plan's name covers its partitions, and one rollback also empties a partition that was empty", async () => {
  await runBackups(server.nodes.env({ RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: { groups: ["orders"] } }));
  for (const name of ["a", "acme"]) await tenant(name).put(`${name}/order`, "bad");
  await raftctl("--group orders restore --into orders --exact --yes --accept-loss");
  expect(await pairsOf("orders")).toEqual(saved);
  expect((await bucket.list({ prefix: "orders/" })).objects).toEqual([]);
});

test("a rollback deletes nothing if no partition has such keys in its backup", async () => {
  await raftctl("--group orders backup");
  await tenant("a").put("a/order", "new");
  expect(await raftctl("--group orders restore --into orders --only a/ --exact --yes", 6)).toContain("--allow-empty");
  expect(await server.pairs("orders._p2.1")).toEqual(["a/order=new"]);
});

test("a partition that fails decides the exit code, and does not stop the others", async () => {
  await tenant("a").put("a/order", "milk");
  await raftctl("--group orders backup");
  failing = "orders._p2.0";
  expect(await raftctl("--group orders restore --into copy", 6)).toContain("1 of 2 partitions");
  await raftctl("group put copy --partitions 2");
  expect(await pairsOf("copy")).toEqual([[], ["a/order=milk"]]);
});

test.each(["all.ndjson", "all.ndjson.gz"])("the file %s returns each key to its partition", async (name) => {
  await tenant("a").put("a/order", "x".repeat(100_000));
  await tenant("acme").put("acme/long", 'ü\n{"export":{"format":1,"group":"other"'.repeat(3000));
  expect(await raftctl(`--group orders backup ${folder}/${name}`)).toContain("3 keys saved");
  await raftctl(`restore ${folder}/${name} --into copy --partitions 2`);
  expect(await pairsOf("copy")).toEqual(await pairsOf("orders"));
});

test.each([
  ['{"export"', 0],
  ['{"end"', 1],
])("a file that is cut before its last %s changes no partition", async (mark, code) => {
  const path = `${folder}/all.ndjson`;
  await raftctl(`--group orders backup ${path}`);
  const text = readFileSync(path, "utf8");
  writeFileSync(path, text.slice(0, text.lastIndexOf(mark)));
  await tenant("acme").put("acme/order", "later");
  await raftctl(`restore ${path} --into orders`, code);
  expect(await pairsOf("orders")).toEqual([["acme/order=later"], []]);
});

test("the file of one partition goes into the ordinary group with a warning, unless --partitions is given", async () => {
  await raftctl(`--group orders._p2.0 backup ${folder}/one.ndjson`);
  await tenant("acme").put("acme/order", "later");
  expect(await raftctl(`restore ${folder}/one.ndjson --into orders`)).toContain("add --partitions 2");
  expect([await server.pairs("orders"), await pairsOf("orders")]).toEqual([saved[0], [["acme/order=later"], []]]);
  await raftctl(`restore ${folder}/one.ndjson --into orders --partitions 2 --yes`);
  expect(await pairsOf("orders")).toEqual(saved);
});

test.each(["new", "more", "orders"])("a file of all partitions can go into the ordinary group %s", async (group) => {
  await raftctl(`--group orders backup ${folder}/all.ndjson`);
  await raftctl("group put more --partitions 3");
  await raftctl("--group orders put acme/order own");
  expect(await raftctl(`restore ${folder}/all.ndjson --into ${group} --yes`)).toContain("ordinary group");
  expect(await server.pairs(group)).toEqual(saved[0]);
});

test("a reader of the partitions exports all of them, and learns of no other group", async () => {
  await tenant("a").put("a/order", "milk");
  const { token } = JSON.parse(await raftctl("token create app --role reader --groups orders.* --json")) as {
    token: string;
  };
  await raftctl(`--group orders export ${folder}/all.json --token ${token}`);
  expect(JSON.parse(readFileSync(`${folder}/all.json`, "utf8"))).toMatchObject([{ value: "tea" }, { value: "milk" }]);
  const other = await server.send("GET", "/v1/groups?name=default", { headers: { authorization: `Bearer ${token}` } });
  expect(await other.json()).toEqual({ groups: [], cursor: null });
});

test("an ordinary group that has keys takes the file, and the partitions of its name get a second one", async () => {
  const backup = `--group orders backup ${folder}/all.ndjson`;
  await raftctl("group put orders");
  expect(await raftctl(backup)).toContain("1 key saved");
  for (const key of ["a", "b"]) await raftctl(`--group orders put ${key} 1`);
  expect(await raftctl(`${backup} --yes`)).toMatch(/2 keys saved.*all.ndjson.partitions, with 1 key/s);
  await raftctl(`restore ${folder}/all.ndjson.partitions --into copy --partitions 2`);
  expect(await pairsOf("copy")).toEqual(saved);
  expect(await raftctl(`${backup} --prefix b --yes`)).toContain("partitions was not replaced");
  expect(await raftctl(`${backup} --revision 2`)).toContain("not in this backup");
  expect(await raftctl(`${backup} --partitions 2 --yes`)).toContain("1 key saved");
  expect(await raftctl(`${backup} --partitions 3`, 2)).toContain("is 2, not 3");
});

test("a backup to the bucket saves an ordinary group and the partitions of its name, or fails", async () => {
  await raftctl("group put orders");
  await raftctl("--group orders put own 1");
  await raftctl("--group orders backup");
  await raftctl("--group orders restore --into solo");
  await raftctl("--group orders restore --into copy --partitions 2");
  expect([await server.pairs("solo"), await pairsOf("copy")]).toEqual([["own=1"], saved]);
  failing = "orders._p2.0";
  expect(await raftctl("--group orders backup", 1)).toContain("1 of 2 partitions");
});

test.each([
  ["orders", 2],
  ["more", 3],
])("a tenant that is renamed into %s is found by its new name", async (into, count) => {
  await raftctl("--group orders backup");
  await raftctl("group put more --partitions 3");
  const restore = `--group orders restore --into ${into} --only acme/`;
  for (const words of ["--prefix a/", "--tenant acme --prefix a/"]) {
    expect(await raftctl(`${restore} ${words}`, 2)).toContain("another partition");
  }
  expect(await raftctl(`${restore} --tenant acm`, 2)).toContain("does not name the tenant");
  await raftctl(`${restore} --tenant acme`);
  for (const name of ["a", "beta"]) await raftctl(`${restore} --tenant acme --into-tenant ${name} --prefix ${name}/`);
  for (const name of ["acme", "a", "beta"]) {
    expect(await tenant(name, into, count).getText(`${name}/order`)).toBe("tea");
  }
});

test("--tenant splits an ordinary group into the partitions of its own name, and fails if it reads the wrong source", async () => {
  await raftctl("group put orders");
  await raftctl("--group orders put a/order milk");
  await raftctl("--group orders backup");
  const restore = "--group orders restore --into orders --tenant";
  expect(await raftctl(`${restore} a --only a/ --partitions 2`, 3)).toContain("orders._p2.1 has no such keys");
  expect(await raftctl(`${restore} acme --only acme/`, 3)).toContain("orders has no such keys");
  expect(await raftctl(`${restore} a --only a/`)).toContain("into the partition orders._p2.1");
  expect(await pairsOf("orders")).toEqual([["acme/order=tea"], ["a/order=milk"]]);
});

test("--tenant reaches the partition although an ordinary group of the target's name has keys", async () => {
  await raftctl("--group orders backup");
  await raftctl("group put more --partitions 3");
  await raftctl("--group more put stray 1");
  await raftctl("--group orders restore --into more --tenant acme --only acme/");
  expect([await tenant("acme", "more", 3).getText("acme/order"), await server.pairs("more")]).toEqual([
    "tea",
    ["stray=1"],
  ]);
});

test("--tenant writes nothing while the partitions of the target can't be listed", async () => {
  await raftctl("--group orders backup");
  vi.spyOn(RaftAdmin.prototype, "listGroups").mockRejectedValue(new RaftError("no_leader", "No leader."));
  await raftctl("--group orders restore --partitions 2 --into more --tenant acme --only acme/", 4);
  expect(await server.pairs("more")).toEqual([]);
});

test("a restore of a file asks before renamed keys stay in their partitions", async () => {
  await raftctl(`--group orders backup ${folder}/acme.ndjson --prefix acme/`);
  expect(await raftctl(`restore ${folder}/acme.ndjson --into orders --prefix a/`, 2)).toContain("--into-tenant");
});

test("Ctrl-C during the restore of several partitions says once how to resume", async () => {
  const others = process.listeners("SIGINT");
  let running = 0;
  vi.spyOn(RaftAdmin.prototype, "restore").mockImplementation(
    ({ signal }) =>
      new Promise((_, reject) => {
        signal?.addEventListener("abort", () => reject(new Error("aborted")));
        if ((running += 1) < 2) return;
        for (const listener of process.listeners("SIGINT")) if (!others.includes(listener)) listener("SIGINT");
      }),
  );
  const said = await raftctl("--group orders restore --into orders", exitCodeOf("SIGINT"));
  expect(said.match(/--continue/g)).toHaveLength(1);
});

test.each([
  ["no bucket", { RAFT_BACKUP_PLAN: { groups: ["default"] } }],
  ["a mistake", { RAFT_BACKUP_PLAN: { group: ["default"] }, RAFT_BACKUPS: fakeBucket() }],
  ["a mistake and no bucket", { RAFT_BACKUP_PLAN: { groups: "default" } }],
])("health warns of a plan with %s", async (_, settings) => {
  server = new BackupClient(new FakeNamespace(["n1"]), settings);
  await raftctl("put a 1");
  const text = "RAFT_BACKUPS" in settings ? "everything is backed up, and no backup expires" : "No backups are made";
  expect(await (await server.send("GET", "/v1/deployment/health")).text()).toContain(text);
});

test("one command saves all groups, and one restores them in a new deployment", async () => {
  await raftctl("put a 1");
  await raftctl("backup --all-groups");
  server = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket, RAFT_MAINTENANCE: true });
  await raftctl("restore --all-groups --yes");
  expect([await server.pairs(), await pairsOf("orders")]).toEqual([["a=1"], saved]);
});

test.each(["deletes", "replaces"])(
  "a repeated restore of all groups spares a group whose application %s a key",
  async (change) => {
    await raftctl("put a 1");
    await raftctl("backup --all-groups");
    server = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
    await raftctl("--group _system restore --into _system");
    await raftctl("--group default restore --into default");
    await raftctl(change === "deletes" ? "del a" : "put a 2");
    expect(await raftctl("restore --all-groups --yes")).toContain("It needed no restore");
    expect([await server.pairs(), await pairsOf("orders")]).toEqual([change === "deletes" ? [] : ["a=2"], saved]);
    await raftctl("restore --all-groups --accept-loss --yes");
    expect(await server.pairs()).toEqual(["a=1"]);
  },
);

describe("after an interrupted restore in a new deployment", () => {
  const restore = "--group default restore --into default";

  beforeEach(async () => {
    await raftctl("put a 1");
    await raftctl("backup");
    server = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
    server.runClock("default");
    vi.spyOn(Restore.prototype, "run").mockRejectedValueOnce(new ApiError("store_full", "Full."));
    await server.post("/v1/restore?into=default");
  });

  /** Repeats the restore, and returns the command with which its refusal says to finish it. */
  async function advised(): Promise<string> {
    const said = await raftctl(restore, 1);
    const advice = /To finish that restore.*?`raftctl ([^`]+)`/;
    expect(said).toMatch(advice);
    return advice.exec(said)?.[1] ?? "";
  }

  test("backups and copies warn until the advised command has finished it", async () => {
    expect(await raftctl("backup")).toMatch(/has not finished.*repeat its command/);
    expect(await server.post("/v1/restore?into=copy")).toHaveProperty(
      "warning",
      expect.stringContaining("not finished"),
    );
    expect(await raftctl(await advised())).toContain("1 key created");
    await raftctl("put b 2");
    expect(await raftctl("backup")).not.toContain("finished");
    expect(await raftctl(restore)).toContain("2 replaced");
  });

  test("a plain restore does not take the empty state that the trigger has saved", async () => {
    await runBackups(server.nodes.env({ RAFT_BACKUPS: bucket }));
    await raftctl(await advised());
    expect(await server.pairs()).toEqual(["a=1"]);
  });
});

test("accept-empty changes nothing in groups that serve", async () => {
  expect(await raftctl("accept-empty --all-groups")).toMatch(/_system serves already[^]*orders._p2.1 serves already/);
});

test("backup --all-groups fails for a group that awaits its restore, and saves the others", async () => {
  // Fake nodes never ask the bucket.
  const served = fetch;
  vi.stubGlobal("fetch", async (address: string, init: RequestInit) => {
    if (!address.includes("/orders._p2.0/backups")) return await served(address, init);
    const error = { code: "awaits_restore", message: "orders._p2.0 has started empty.", ambiguous: false };
    return Response.json({ error }, { status: 503 });
  });
  expect(await raftctl("backup --all-groups", 6)).toMatch(/orders._p2.0 has started empty/);
  expect((await bucket.list({ prefix: "orders._p2.0/" })).objects).toEqual([]);
  expect((await bucket.list({ prefix: "orders._p2.1/" })).objects).not.toEqual([]);
});

describe("the move of a tenant", () => {
  const move = "--group orders restore --into v2 --tenant acme --only acme/";

  beforeEach(async () => {
    await raftctl("--group orders backup");
  });

  test.each([
    ["put acme/order milk", true],
    ["del acme/order", true],
    ["put other/order milk", false],
  ])("after %s in the source is refused because the backup is behind: %s", async (change, warns) => {
    await raftctl(`--group orders._p2.0 ${change}`);
    expect((await raftctl(move, warns ? exitCode.usage : 0)).includes("`raftctl --group orders._p2.0 backup`")).toBe(
      warns,
    );
  });

  test("warns if a repetition overwrites other content, and names the way back", async () => {
    await raftctl(move);
    expect(await raftctl(move)).not.toContain("overwritten");
    await raftctl("--group v2 backup");
    await raftctl("--group v2 put acme/order newer");
    expect(await raftctl(`${move} --keep-existing`)).not.toContain("overwritten");
    const [, undo] =
      /overwritten 1 key .*`raftctl (.*) PREFIX`.*--keep-existing/.exec(await raftctl(`${move} --yes`)) ?? [];
    await raftctl(`${undo} acme/ --yes`);
    expect(await server.pairs("v2")).toEqual(["acme/order=newer"]);
  });

  test("asks at a terminal before it overwrites other content", async () => {
    await raftctl("--group v2 put acme/order newer");
    const question = refuseAtTerminal();
    await raftctl(move, exitCode.refused);
    expect(question).toHaveBeenCalledWith(expect.stringContaining("would overwrite 1 key"));
    expect(await server.pairs("v2")).toEqual(["acme/order=newer"]);
  });
});

test.each([
  "--group shop restore --into shop --exact --revision 2",
  "--group shop restore --into copy",
  "--group shop restore FOLDER/shop.ndjson",
  "restore --all-groups --accept-loss",
  "backup FOLDER/rows.json",
  "restore FOLDER/shop.ndjson",
  "restore FOLDER/acme.ndjson --into orders --prefix other/",
  "backup FOLDER/shop.ndjson",
  "--group shop backup FOLDER/shop.ndjson --prefix cart/",
  "--group shop export FOLDER/shop.ndjson",
  "--group shop export FOLDER/rows.json --prefix none/",
  "--group shop import FOLDER/rows.json",
  "--group shop del --all",
  "--group shop del a z",
  "group delete shop",
  "group delete orders --partitions 2",
])("`%s` asks at a terminal, is refused in a script, and runs with --yes", async (command) => {
  await raftctl("put key value");
  await raftctl("group put shop");
  await raftctl("--group shop put cart/ada tea");
  await raftctl("backup --all-groups");
  await raftctl(`--group shop backup ${folder}/shop.ndjson`);
  await raftctl(`--group orders backup ${folder}/acme.ndjson --prefix acme/`);
  await raftctl("--group shop put cart/ada coffee");
  writeFileSync(`${folder}/rows.json`, '[{"key":"a","value":null}]');
  const line = command.replace("FOLDER", folder);
  const state = async (): Promise<unknown> => [
    await Promise.all(["default", "shop"].map((group) => server.pairs(group))),
    await pairsOf("orders"),
    readdirSync(folder).map((name) => readFileSync(`${folder}/${name}`, "utf8")),
  ];
  const before = await state();
  expect(await raftctl(line, exitCode.usage)).toMatch(/Add --(?:yes|range) to confirm|null/);
  expect(await state()).toEqual(before);
  const question = refuseAtTerminal();
  await raftctl(line, command.includes("import") ? exitCode.usage : exitCode.refused);
  expect(question).toHaveBeenCalledOnce();
  expect(await raftctl(`${line} --yes`)).not.toContain("does not use --yes");
  expect(question).toHaveBeenCalledOnce();
});

test("the file of a prefix comes with a warning if its token can't list its own receipts", async () => {
  const line = "token create app --role writer --groups orders.* --prefix acme/ --prefix shared/ --json";
  const { token } = JSON.parse(await raftctl(line)) as { token: string };
  const backup = `--group orders._p2.0 backup ${folder}/acme.ndjson --prefix acme/`;
  expect(await raftctl(backup)).not.toContain("receipts");
  server = new BackupClient(server.nodes, { RAFT_BACKUPS: bucket, API_TOKEN: "first" });
  expect(await raftctl(`${backup} --token ${token}`)).toContain("lacks the receipts");
});

test("during maintenance, a stored admin token reaches no route, and API_TOKEN reaches all", async () => {
  const { token } = JSON.parse(await raftctl("token create portal --role admin --groups * --json")) as {
    token: string;
  };
  server = new BackupClient(server.nodes, { RAFT_BACKUPS: bucket, RAFT_MAINTENANCE: true, API_TOKEN: "first" });
  const lines = ["GET /v1/kv", "GET /v1/token", "GET /v1/tokens", "GET /v1/groups?name=orders", "GET /v1/objects"];
  const statuses = async (secret: string): Promise<number[]> => {
    const found: number[] = [];
    for (const line of [...lines, "POST /v3/cluster/member/list", "POST /v1/tokens"]) {
      const [method = "", path = ""] = line.split(" ");
      const body = line === "POST /v1/tokens" && { body: '{"name":"late","role":"reader"}' };
      found.push((await server.send(method, path, { headers: { authorization: `Bearer ${secret}` }, ...body })).status);
    }
    return found;
  };
  expect(await statuses(token)).toEqual([503, 503, 503, 503, 503, 503, 503]);
  expect(await statuses("first")).toEqual([200, 200, 200, 200, 200, 200, 201]);
});

describe("a tenant's results of once, limits and receipts", () => {
  /** Each part of the result shows whether the store remembers an earlier call. */
  async function act(raft: RaftClient, name: string, result: string): Promise<unknown[]> {
    return [
      await raft.once(`${name}/pay`, {}, () => result),
      await raft.transaction(
        async (tx) => {
          await tx.put(`${name}/paid`, "yes");
          return result;
        },
        { idempotencyKey: `${name}/1` },
      ),
      (await raft.limit(`${name}/quota`, { max: 1, windowMs: 3_600_000 })).allowed,
    ];
  }

  // `_raft/` sorts between these two names.
  test.each([
    ["acme", "acme"],
    ["acme", "Acme"],
    ["Acme", "acme"],
  ])("move from %s to %s in another number of partitions", async (from, to) => {
    for (const name of [from, `${from}2`]) await act(tenant("acme"), name, "first");
    await raftctl("--group orders backup");
    await raftctl("group put more --partitions 3");
    expect(await raftctl("--group orders restore --into more", 2)).toContain("is 3, not 2");
    expect(
      await raftctl(
        `--group orders restore --into more --tenant acme --into-tenant ${to} --only ${from}/ --prefix ${to}/`,
      ),
    ).toContain("verified");
    expect(await act(tenant(to, "more", 3), to, "again")).toEqual(["first", "first", false]);
    expect(await act(tenant(to, "more", 3), `${from}2`, "again")).toEqual(["again", "again", true]);
  });

  test("move in a file of its prefix, also to another name", async () => {
    await act(connect({ url }), "acme", "first");
    await raftctl(`backup ${folder}/acme.ndjson --prefix acme/`);
    expect(await raftctl(`restore ${folder}/acme.ndjson --into own --prefix new/`)).toContain("verified");
    expect(await act(connect({ url, group: "own" }), "new", "again")).toEqual(["first", "first", false]);
  });

  test.each(["mv", "cp"])("follow %s in several pages, uncounted, and stay until they are deleted", async (verb) => {
    const raft = connect({ url });
    await act(raft, "acme", "first");
    await raft.batch(
      Array.from({ length: 300 }, (_, at) => ({ put: { key: `_raft/acme%2F0${at}/result`, value: "{}" } })),
    );
    const { token } = JSON.parse(
      await raftctl("token create app --role writer --groups * --prefix acme/ --prefix new/ --json"),
    ) as {
      token: string;
    };
    expect(JSON.parse(await raftctl(`${verb} --prefix acme/ new/ --json --token ${token}`))).toMatchObject({
      keys: 1,
      skipped: 0,
    });
    for (const name of ["new", "acme"]) expect(await act(raft, name, "again")).toEqual(["first", "first", false]);
    await raftctl("del --prefix _raft/acme%2F");
    expect((await server.pairs()).filter((pair) => pair.startsWith("_raft/acme"))).toEqual([]);
  });

  test("can still be moved by their own prefix after the keys", async () => {
    await act(connect({ url }), "acme", "first");
    await raftctl("mv --prefix acme/ new/");
    await raftctl("mv --prefix _raft/acme%2F _raft/new%2F");
    expect((await server.pairs()).join()).not.toContain("acme");
  });

  test("do not include the claim of running work, and replace no result of the new name", async () => {
    const raft = connect({ url });
    for (const name of ["acme", "new"]) await raft.once(`${name}/pay`, {}, () => name);
    await raft.once("acme/move", {}, async () => {
      await raft.move({ prefix: "acme/" }, "new/", { existing: "replace" });
      expect(await raft.once("new/move", {}, () => "ran")).toBe("ran");
    });
    expect(await raft.once("new/pay", {}, () => "again")).toBe("new");
  });

  test("cause only a warning if a quota has no room for them", async () => {
    await act(connect({ url }), "acme", "first");
    const body = JSON.stringify({
      name: "app",
      role: "writer",
      groups: ["default"],
      prefixes: ["acme/", "new/"],
      quotas: { keys: 5 },
    });
    const { token } = await (await server.send("POST", "/v1/tokens", { body })).json<{ token: string }>();
    expect(await raftctl(`mv --prefix acme/ new/ --token ${token}`)).toMatch(/may be missing.*1 key moved/s);
  });

  test.each(["file", "bucket"])("follow a whole group below a prefix, from a %s", async (source) => {
    const raft = connect({ url });
    for (const name of ["A", "z"]) await act(raft, name, "first");
    await raft.put("_raft/m", "plain");
    await raftctl("--group all put acme/_raft/z%2Fpay/once stale");
    const file = source === "file" ? ` ${folder}/all.ndjson` : "";
    await raftctl(`backup${file}`);
    const restore = `restore${file || " --group default --exact"} --yes --into all --prefix acme/`;
    for (const _ of [1, 2]) expect(await raftctl(restore)).toContain("verified");
    expect(await act(connect({ url, group: "all" }), "acme/z", "again")).toEqual(["first", "first", false]);
    expect(await server.pairs("all")).toContain("acme/_raft/m=plain");
  });

  test("are rolled back with it, except for once, even if its work was running at the backup", async () => {
    await tenant("acme").once("acme/pay", {}, () => raftctl("--group orders backup").then(() => "first"));
    await act(tenant("acme"), "acme", "first");
    await raftctl("--group orders restore --into orders --only acme/ --exact --yes --accept-loss");
    expect(await act(tenant("acme"), "acme", "again")).toEqual(["first", "again", true]);
  });
});
