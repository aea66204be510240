/** Tests the commands for all groups against a server that has only members. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { exitCode, exitCodeOf } from "../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";

/** The nodes that respond, by group. Each group has the voters n1, n2 and n3, and n3 has the longest log. */
let responding: Record<string, readonly string[]>;
let writes: string[];
let lines: string[];

function refuse(code: string): Response {
  return Response.json({ error: { code, message: "Refused.", ambiguous: false } }, { status: 409 });
}

function respond(url: string, { method = "GET", body }: RequestInit): Response {
  const { pathname, searchParams } = new URL(url);
  if (pathname === "/v1/groups") {
    const [group, cursor] = searchParams.has("cursor") ? ["b", null] : ["a", "next"];
    return Response.json({ groups: [{ group }], cursor });
  }
  if (pathname === "/v1/objects") return Response.json({ has_store: true, classes: [] });
  if (pathname === "/v1/deployment/groups") return Response.json({ groups: [], next: null, missing: [] });
  const group = /^\/v1\/groups\/([^/]+)/.exec(pathname)?.[1] ?? "default";
  const nodes = ["n1", "n2", "n3"].map((id, at) => {
    const reachable = responding[group]?.includes(id) ?? true;
    return { id, role: "voter", member: "voter", reachable, standing: "member", log: { last_index: at + 1 } };
  });
  if (method === "GET") {
    return Response.json({
      nodes,
      members: nodes.map((node) => ({ ...node, location_hint: node.id === "n2" ? "enam" : "weur" })),
    });
  }
  const { node } = JSON.parse(body as string) as { node: string };
  writes.push(`${group} ${node}`);
  return group === "b" ? refuse("group_alive") : Response.json({ node, warning: "" });
}

function run(line: string): Promise<number> {
  const words = [...line.split(" "), "--url", "http://localhost", "--token", "t"];
  return createProgram()
    .parseAsync(words, { from: "user" })
    .then(() => exitCode.done, exitCodeOf);
}

beforeEach(() => {
  [responding, writes, lines] = [{}, [], []];
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => respond(url, init));
  vi.spyOn(Output.prototype, "line").mockImplementation(async (line) => void lines.push(line));
  vi.spyOn(Output.prototype, "table").mockImplementation(async () => {});
  vi.spyOn(Output.prototype, "note").mockImplementation(() => {});
});

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

test.each([
  ["members replace n2 --region oc", "would replace n2 by n2.2-oc"],
  ["members leave enam --to weur,wnam", "would replace n2 by n2.2-wnam"],
  ["recover --add oc,wnam", "would recover from n3, drop n1, n2, and add voters in oc, wnam"],
])("a dry run of %s covers all groups, and writes nothing", async (line, plan) => {
  const groups = ["_system", "a", "b", "default"];
  responding = Object.fromEntries(groups.map((group) => [group, ["n3"]]));
  expect(await run(`${line} --all-groups --dry-run`)).toBe(exitCode.done);
  expect([lines.toSorted(), writes]).toEqual([groups.map((group) => `${group}: ${plan}`), []]);
});

test.each([
  ["oc,wnam", []],
  ["oc,weur", ["default: Several voters would fail with weur."]],
  ["oc,oc", ["default: Several voters would fail with oc."]],
])("a recovery from a node in weur that adds %s warns %j", async (regions, expected) => {
  const nodes = [
    { id: "n1", member: "voter", reachable: true, standing: "member", location_hint: "weur" },
    { id: "n2", member: "voter", reachable: false },
  ];
  vi.stubGlobal("fetch", async () => Response.json({ nodes }));
  expect(await run(`recover --add ${regions} --dry-run`)).toBe(exitCode.done);
  const notes = vi.mocked(Output.prototype).note.mock.calls.map(([text]) => text.split(" `")[0]);
  expect(notes).toEqual(expected);
});

test.each([
  ["members replace n1", 1],
  ["members leave weur --to oc", 1],
  ["members replace n1 --region oc", 0],
  ["members replace n2", 0],
])("%s warns %i times of a founder that RAFT_MEMBERS no longer lists", async (line, count) => {
  const members = [
    { id: "n1", role: "voter", location_hint: null },
    { id: "n2", role: "voter", location_hint: "enam" },
  ];
  vi.stubGlobal("fetch", async () => Response.json({ members }));
  expect(await run(`${line} --dry-run`)).toBe(exitCode.done);
  const notes = vi.mocked(Output.prototype).note.mock.calls.map(([text]) => text);
  expect(notes).toEqual(Array(count).fill(expect.stringContaining("The region of n1 is unknown")));
});

test("a recovery begins with the system group, and skips the groups whose majority responds", async () => {
  responding = { _system: ["n1"], a: ["n1"], b: ["n1"] };
  expect(await run("recover n1 --all-groups --yes")).toBe(exitCode.done);
  expect([writes[0], writes.toSorted()]).toEqual(["_system n1", ["_system n1", "a n1", "b n1"]]);
  expect(lines.filter((line) => line.includes("recovered"))).toEqual([
    "_system: recovered from n1",
    "a: recovered from n1",
  ]);
});

test("a recovery goes on with a survivor that only the server has found", async () => {
  responding = { default: ["n1"] };
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => {
    if (init.method !== "POST" || responding["default"]?.[0] !== "n1") return respond(url, init);
    responding = { default: ["n2"] };
    return refuse("newer_survivor");
  });
  expect([await run("recover --yes"), writes]).toEqual([exitCode.done, ["default n2"]]);
});

test("a majority that responds only now and then is not recovered", async () => {
  let looks = 0;
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => {
    responding = { default: (looks += 1) % 5 === 0 ? ["n2", "n3"] : ["n3"] };
    return respond(url, init);
  });
  expect([await run("recover --yes"), writes]).toEqual([exitCode.done, []]);
});

test.each([
  [null, ["default n2"]],
  ["n1", []],
])("a change of members with a silent voter and the leader %s causes the recoveries %j", async (leader, expected) => {
  responding = { default: ["n1", "n2"] };
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => {
    if (init.method !== "POST") {
      return Response.json({ ...(await respond(url, init).json<object>()), joint: true, leader });
    }
    // The server has this limit while most voters respond.
    const timeoutMs = Number(new URL(url).searchParams.get("timeout")?.replace("ms", ""));
    return timeoutMs >= 24_000 ? respond(url, init) : refuse("group_alive");
  });
  expect([await run("recover --yes"), writes]).toEqual([exitCode.done, expected]);
});

test("a group that fails does not stop the others", async () => {
  responding = { default: [], a: ["n2"] };
  expect([await run("recover --all-groups --yes"), writes]).toEqual([exitCode.ambiguous, ["a n2"]]);
});

test.each(["members replace n9 --all-groups", "recover n9 --all-groups --yes", "recover n9 --dry-run"])(
  "%s fails, because no group has that node",
  async (line) => {
    expect([await run(line), writes]).toEqual([exitCode.unmet, []]);
  },
);

test("a recovery whose new voters do not respond is partly done", async () => {
  responding = { default: ["n1"] };
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => {
    if (init.method !== "POST") return respond(url, init);
    if (url.includes("members")) return refuse("node_unreachable");
    return Response.json({ node: "n1", warning: "", group_id: "abc.5" });
  });
  expect(await run("recover --add oc,wnam --yes")).toBe(exitCode.ambiguous);
});

test("empty nodes that wait for a lost one are recovered only by name", async () => {
  const empty = { member: "voter", reachable: true, standing: "member", log: { last_index: 0 } };
  const nodes = [
    { id: "n1", ...empty },
    { id: "n2", ...empty },
    { id: "n3", member: "voter", reachable: false },
  ];
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) =>
    init.method === "POST" ? respond(url, init) : Response.json({ nodes, leader: null }),
  );
  expect([await run("recover --yes"), writes]).toEqual([exitCode.refused, []]);
  expect([await run("recover n1 --dry-run"), lines]).toEqual([
    exitCode.done,
    ["default: would recover from n1, drop n2, n3"],
  ]);
});

test.each([
  "recover --all-groups --group a --yes",
  "recover --force --yes",
  "recover --add oc --yes",
  "members leave enam --to enam",
  "members leave mars --to enam",
])("%s is refused", async (line) => {
  responding = { default: ["n1"], a: ["n1"] };
  expect([await run(line), writes]).toEqual([exitCode.usage, []]);
});

test("status --all asks idle groups, and status accepts an available group that is partly awake", async () => {
  const asked: string[] = [];
  const health = { level: "critical", available: true, findings: [] };
  vi.stubGlobal("fetch", async (url: string) => {
    asked.push(url);
    return Response.json({ findings: [], groups: [], bindings: [], nodes: [], leader: null, quiescent: false, health });
  });
  vi.spyOn(Output.prototype, "table").mockResolvedValue();
  expect([await run("status --all"), await run("status --once")]).toEqual([exitCode.done, exitCode.done]);
  expect(asked[0]).toContain("fresh=true");
});

test.each([
  ["status --all", 60],
  ["status --all --timeout 20s", 20],
])("`%s` gives the server about %d s for its groups", async (line, seconds) => {
  let timeout = "";
  vi.stubGlobal("fetch", async (url: string) => {
    if (url.includes("/health")) timeout = new URL(url).searchParams.get("timeout") ?? "";
    return Response.json({ groups: [], bindings: [], findings: [] });
  });
  expect(await run(line)).toBe(exitCode.done);
  expect(Number.parseInt(timeout, 10) / 1000).toBeCloseTo(seconds, -1);
});
