/** Runs each command of an operator on each kind of group, and tests what the name of a group may reach. */

import { describe, expect, test, vi } from "vitest";
import { describeOperations } from "../../../../src/deployment/openapi/document.ts";
import type { Cost, GroupState } from "../../../../src/client/index.ts";
import type { Node } from "../../../../src/node/node.ts";
import { NodeObject, nodeStarted } from "../../../../src/node/node-object.ts";
import { uniqueName } from "../../../../src/classes/calls/ids.ts";
import { groupOf } from "../../../../src/classes/calls/object-names.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { decode, ids } from "../machines/scene.ts";
import { inWorker, type ThreeKinds } from "./three-kinds.ts";

interface Subject {
  readonly worker: ThreeKinds;
  readonly group: string;
  readonly kind: string;
  /** Returns the output of a command that must succeed. */
  readonly run: (line: string) => Promise<string>;
  /** Returns the words of the command that `raftctl status` advises, which must name this group. */
  readonly advised: (command: string) => Promise<string | undefined>;
}

const stateIn = (text: string): GroupState => JSON.parse(text.split("\n")[0]!) as GroupState;
const refusal = (code: number, text: string): object => ({ code, text: expect.stringContaining(text) as string });

/** Each begins with one key or row, and the leader n1. */
const commands: Readonly<Record<string, (subject: Subject) => Promise<void>>> = {
  async status({ worker, group, kind, run }) {
    await worker.sleep(120_000);
    for (const _ of [1, 2]) {
      const status: unknown = JSON.parse(await run("status --json"));
      expect(status).toMatchObject({ group, kind, quiescent: true, health: { level: "ok" }, nodes: { length: 3 } });
    }
  },

  async members({ worker, group, run, advised }) {
    await run("members add n4 --region apac --learner");
    expect(await run("members")).toMatch(/n4 +learner +apac/);
    await run("members remove n4");
    worker.node(group, "n3").suspend();
    await run((await advised("members replace"))!.replace("ID", "n3"));
    expect((await run("members")).match(/^\S+(?= +voter)/gm)).toEqual(["n1", "n2", "n3.2-eeur"]);
    worker.node(group, "n1").suspend();
    expect(await worker.count(group)).toBe(1);
  },

  async transfer({ run }) {
    expect(await run("transfer n2")).toContain("n2 leads");
    expect(await run("status")).toMatch(/^n2 +leader/m);
  },

  async recover({ worker, group, run, advised }) {
    expect(await worker.raftctl(group, "recover n3 --yes")).toEqual(refusal(1, "is responding"));
    for (const id of ["n1", "n2"]) worker.node(group, id).suspend();
    expect(await run(`${await advised("recover")} --add wnam,apac --yes`)).toContain(`${group}: recovered from n3`);
    await worker.write(group, "later");
    expect([await worker.count(group), (await run("members")).match(/voter/g)?.length]).toEqual([2, 3]);
  },

  async cost({ worker, group, run }) {
    const writes = async (): Promise<number> => (JSON.parse(await run("cost --json")) as Cost).counts.writes;
    const before = await writes();
    for (const text of ["b", "c", "d"]) await worker.write(group, text);
    expect((await writes()) - before).toBe(3);
  },

  async report({ worker, group, kind, run }) {
    await worker.write(group, "private");
    const text = await run("report -");
    expect(text).not.toContain("private");
    const report = JSON.parse(text) as { metrics: string[] };
    expect(report).toMatchObject({ group, status: { kind, leader: "n1" }, worker: { settings: {} } });
    expect(report.metrics).toContain('durable_raft_node_up{group="acme",node="n2"} 1');
  },

  async "endpoint health"({ worker, group, run }) {
    expect(await run("endpoint health")).toContain("is healthy");
    for (const id of ["n1", "n2"]) worker.node(group, id).suspend();
    expect(await worker.raftctl(group, "endpoint health")).toMatchObject({ code: 4 });
  },

  async skip({ worker, group, run, advised }) {
    expect(await worker.raftctl(group, "skip 1 --yes")).toEqual(refusal(1, "No node has failed"));
    using _ = vi.spyOn(NodeObject.prototype, nodeStarted).mockImplementation(poison);
    for (const id of ["n2", "n3"]) worker.node(group, id).crash();
    await worker.write(group, "poison").catch(() => undefined);
    worker.node(group, "n1").suspend();
    let words: string | undefined;
    for (let looks = 0; looks < 10 && words === undefined; looks += 1) {
      await worker.count(group).catch(() => undefined);
      words = await advised("skip");
    }
    expect(stateIn((await worker.raftctl(group, "status --json")).text).health.available).toBe(false);
    expect(await worker.raftctl(group, words!)).toEqual(refusal(2, "Add --yes"));
    expect(await run(`${words} --yes`)).toContain("skipped entry");
    await worker.write(group, "later");
    expect(await worker.count(group)).toBe(2);
  },

  async settle({ worker, group, kind, run, advised }) {
    expect(await worker.raftctl(group, "settle n2 --yes")).toEqual(refusal(1, "use --force"));
    const [table, column] = kind === "store" ? ["kv_revisions", "time_ms"] : ["journal", "text"];
    const cellOf = (id: string): unknown =>
      worker.node(group, id).sql.exec(`SELECT ${column} AS cell FROM ${table} LIMIT 1`).toArray()[0]?.["cell"];
    for (const id of ["n2", "n3"]) worker.node(group, id).sql.exec(`UPDATE ${table} SET ${column} = ${id.slice(1)}`);
    let words: string | undefined;
    for (let writes = 0; writes < 100 && words === undefined; writes += 1) {
      await worker.write(group, `key${writes}`).catch(() => undefined);
      await worker.sleep(1000);
      words = await advised("settle");
    }
    const right = cellOf("n2");
    expect(new Set(ids.map(cellOf)).size).toBe(3);
    expect(await worker.raftctl(group, "settle n9 --yes")).toEqual(refusal(3, "n9 is not a member"));
    await run(`${words?.replace("ID", "n2")} --yes`);
    expect(ids.map(cellOf)).toEqual([right, right, right]);
    await worker.write(group, "later");
    expect(stateIn(await run("status --json")).health.findings).toEqual([]);
  },
};

/** Lets a node fail at each command that contains "poison", by an error that can't be its result. */
function poison({ driver }: Node): void {
  const machine = driver.machine as StateMachine;
  const apply = machine.apply.bind(machine);
  machine.apply = (committed, ...rest) => {
    if (committed.some(({ command }) => decode(command).includes("poison"))) {
      throw new Error("It is poisoned: SQLITE_IOERR");
    }
    return apply(committed, ...rest);
  };
}

describe.each([
  ["store", "among the others", "acme", undefined],
  ["object", "beside the store", "ROOM/acme", undefined],
  ["machine", "beside the store", "BOOK/acme", undefined],
  ["object", "without the store", "ROOM/acme", ["ROOM"] as const],
  ["machine", "without the store", "BOOK/acme", ["BOOK"] as const],
])("for the %s %s", (kind, _where, group, bindings) => {
  test.each(Object.entries(commands))("raftctl %s works", (_, scene) =>
    inWorker(async (worker) => {
      const run = async (line: string): Promise<string> => {
        const { code, text } = await worker.raftctl(group, line);
        expect({ code, text }).toEqual({ code: 0, text });
        return text;
      };
      const advised = async (command: string): Promise<string | undefined> =>
        new RegExp(`\`raftctl --group ${group} (${command}[^\`]*)\``).exec(
          (await worker.raftctl(group, "status")).text,
        )?.[1];
      await worker.write(group, "first");
      await worker.sleep(5000);
      await run("transfer n1");
      await scene({ worker, group, kind, run, advised });
    }, bindings),
  );
});

test("any text names its own object, and so does the hash of that text", () =>
  inWorker(async (worker) => {
    const names = [
      "a",
      "a ",
      "a/b",
      "/",
      "",
      "..",
      "100%",
      "%2F",
      "it's ?#&",
      "Ünï 😀",
      "x".repeat(2000),
      uniqueName(),
    ];
    for (const name of names) await worker.write(`ROOM/${name}`, "row");
    await worker.sleep(120_000);
    for (const name of names) {
      const own = await groupOf(name);
      for (const group of [`ROOM/${name}`, `ROOM/${own}`]) {
        const called = new Set<string>();
        worker.onCall = (from, to) => void (!from.includes("/") && to.startsWith("ROOM:") && called.add(to));
        expect(stateIn((await worker.raftctl(group, "status --json")).text).group).toBe(group);
        expect([...called].toSorted()).toEqual(ids.map((id) => `ROOM:${own}/${id}`));
      }
    }
  }));

const lines = ["status", "members", "members add n4", "transfer", "recover n1 --yes", "cost", "report -"];
const allLines = [...lines, "skip 1 --yes", "settle n1 --yes --force", "endpoint health"];

test.each([
  ["ROOM/acne", 'ROOM has no group "acne"'],
  ["BOOK/acme ", 'BOOK has no group "acme "'],
  ["BOK/acme", 'no Durable Object binding "BOK". It has: ROOM, BOOK, PLAIN.'],
  ["API_TOKEN/acme", 'no Durable Object binding "API_TOKEN"'],
  ["PLAIN/acme", "PLAIN has no known replicated object"],
  ["RAFT_NODE/acme", "Name the group without its binding"],
])("each command refuses %s, and creates nothing", (group, reason) =>
  inWorker(async (worker) => {
    for (const used of ["acme", "default", "ROOM/acme", "BOOK/acme"]) await worker.write(used, "first");
    await worker.sleep(5000);
    await worker.ask("weur", "GET", "deployment/health");
    const before = worker.stored();
    for (const line of allLines) {
      expect([line, await worker.raftctl(group, line)]).toEqual([line, refusal(1, reason)]);
    }
    expect(worker.stored()).toEqual(before);
    expect([...worker.objects.keys()].filter((key) => key.startsWith("PLAIN:"))).toEqual([]);
  }),
);

const ofGroups = describeOperations().flatMap(({ method, path, resource }) => {
  if (resource.scope === "root" && !path.startsWith("/v1/groups/{group}")) return [];
  return { method, path: path.replace("/v1/groups/{group}", "").replaceAll(/\{\w+\}/g, "n1") };
});
const isForAnyKind = ({ path }: { readonly path: string }): boolean =>
  /^\/(?:cluster|readyz|metrics|tables|rows|dump|call|work|retry-work|cancel-work)/.test(path) &&
  !/probe|restart/.test(path);

test("no route of the store reaches an object or a state machine", () =>
  inWorker(async (worker) => {
    const etcd = ["kv/range", "kv/put", "watch", "lease/grant", "cluster/member/list", "maintenance/status"];
    const routes = [
      ...ofGroups.filter((route) => !isForAnyKind(route)),
      ...etcd.map((path) => ({ method: "POST", path: `/v3/${path}` })),
    ];
    for (const group of ["ROOM/acme", "BOOK/acme"]) await worker.write(group, "first");
    await worker.sleep(120_000);
    const called: string[] = [];
    worker.onCall = (_, to) => void (/:|acme/.test(to) && called.push(to));
    for (const group of ["ROOM%2Facme", "BOOK%2facme"]) {
      for (const { method, path } of routes) {
        const { status, text } = await worker.ask("weur", method, `groups/${group}${path}`);
        expect([status, text], `${method} ${path}`).toEqual([400, expect.stringContaining("key-value store")]);
      }
    }
    expect(called).toEqual([]);
  }));

test("only an admin of all groups and keys may operate an object or a state machine", () =>
  inWorker(async (worker) => {
    const tokenOf = async (rights: object): Promise<string> =>
      (
        (await worker.ask("weur", "POST", "tokens", { body: JSON.stringify({ name: "ann", ...rights }) })).json as {
          token: string;
        }
      ).token;
    const limited = [
      { role: "reader", groups: ["*"] },
      { role: "writer", groups: ["*"] },
      { role: "writer", groups: ["*"], prefixes: ["a"] },
      { role: "admin", groups: ["acme", "default", "BOOK*", "ROOM*"] },
    ];
    for (const group of ["ROOM/acme", "BOOK/acme"]) await worker.write(group, "first");
    await worker.sleep(5000);
    for (const rights of limited) {
      const headers = { authorization: `Bearer ${await tokenOf(rights)}` };
      for (const group of ["ROOM%2Facme", "BOOK%2Facme", "BOK%2Facme"]) {
        for (const { method, path } of ofGroups.filter(isForAnyKind)) {
          const { status } = await worker.ask("weur", method, `groups/${group}${path}`, { headers });
          expect(status, `${method} ${path} with ${JSON.stringify(rights)}`).toBe(403);
        }
      }
    }
    const admin = await tokenOf({ role: "admin", groups: ["*"] });
    expect(await worker.raftctl("BOOK/acme", "transfer n2", admin)).toMatchObject({ code: 0 });
  }));

test.each([
  [["_system", "default", "ROOM/a b", "BOOK/acme"], undefined],
  [["BOOK/acme", "BOOK/other"], ["BOOK"] as const],
])("--all-groups replaces a node in %j", (groups, bindings) =>
  inWorker(async (worker) => {
    for (const group of groups.filter((name) => name !== "_system")) await worker.write(group, "first");
    await worker.sleep(5000);
    const outcome = await worker.raftctl(undefined, "members replace n3 --all-groups");
    expect(outcome).toEqual({ code: 0, text: expect.stringContaining(`in ${groups.length} groups`) as string });
    for (const group of groups) expect((await worker.raftctl(group, "members")).text).toContain("n3.2-eeur");
  }, bindings),
);

test("recover --all-groups --yes recovers the store, and only names each object and state machine that needs it", () =>
  inWorker(async (worker) => {
    const groups = ["acme", "ROOM/acme", "BOOK/acme"];
    for (const group of [...groups, "BOOK/well"]) await worker.write(group, "first");
    await worker.sleep(5000);
    for (const group of groups) for (const id of ["n1", "n2"]) worker.node(group, id).suspend();
    const { code, text } = await worker.raftctl(undefined, "recover --all-groups --yes");
    expect([code, text.match(/^\S+(?=: recovered from)/gm)]).toEqual([6, ["acme"]]);
    const advised = [...text.matchAll(/Run `raftctl --group (\S+) recover`/g)].map(([, group]) => group!);
    expect(advised.toSorted()).toEqual(["BOOK/acme", "ROOM/acme"]);
    for (const group of advised) expect(await worker.raftctl(group, "recover --yes")).toMatchObject({ code: 0 });
    expect(await worker.raftctl(undefined, "recover --all-groups --yes")).toMatchObject({ code: 0 });
  }));

test("after the loss of the registry's region, --all-groups names what it has left out, and a name still works", () =>
  inWorker(
    async (worker) => {
      await worker.write("BOOK/acme", "first");
      await worker.sleep(5000);
      for (const region of ["weur", "enam"]) worker.fail(region, "dark");
      const all = await worker.raftctl(undefined, "recover --all-groups --yes");
      expect(all).toEqual(refusal(6, "The groups of BOOK can't be listed."));
      expect(await worker.raftctl("BOOK/acme", "recover --yes")).toMatchObject({ code: 0 });
      expect(await worker.count("BOOK/acme")).toBe(1);
    },
    ["BOOK"],
  ));
