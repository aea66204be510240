/** Walks every route of the HTTP API and of etcd's API as callers who may not use it. */

import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { describeOperations } from "../../../../src/deployment/openapi/document.ts";
import { type Env, systemGroup } from "../../../../src/support/settings/env.ts";
import { methods } from "../../../../src/store/etcd/methods.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import { fakeBucket } from "../../backup/fake-bucket.ts";
import { TestClient } from "../client.ts";

/** What a route needs. A test that fails for a route without a line here asks: who may use it? */
type Need =
  /** Nothing. */
  | "nothing"
  /** Any token, or any token for the group. */
  | "token"
  /** The right to read these keys, or to change them. */
  | "read"
  | "write"
  /** The right to read, or to change, all keys. */
  | "read all"
  | "administer"
  /** The right to administer all groups. */
  | "deployment";

interface Sample {
  readonly need: Need;
  readonly query?: string;
  readonly body?: unknown;
}

const put = { put: { key: "a/1", value: "1" } };

/** By the ids of the operations. `{key}` is `a/1`, and `{name}` is `a/n`. */
const samples: Readonly<Record<string, Sample>> = {
  getKey: { need: "read" },
  putKey: { need: "write", body: "1" },
  deleteKey: { need: "write" },
  incrementKey: { need: "write" },
  revertKey: { need: "write", query: "revert=1" },
  copyKeys: { need: "write", body: { key: "a/1", to: "a/2" } },
  moveKeys: { need: "write", body: { prefix: "a/1", to: "a/2" } },
  listKeys: { need: "read", query: "prefix=a/" },
  deleteKeys: { need: "write", query: "prefix=a/" },
  getKeys: { need: "read", body: { keys: ["a/1"] } },
  // oxlint-disable-next-line unicorn/no-thenable -- the field of a transaction
  transact: { need: "write", body: { then: [put] } },
  writeAll: { need: "write", body: put },
  compact: { need: "administer", body: { revision: 1 } },
  openSession: { need: "token" },
  listSessions: { need: "token" },
  closeSession: { need: "token" },
  openStream: { need: "token" },
  watch: { need: "read", query: "prefix=a/" },
  exportKeys: { need: "read", query: "prefix=a/" },
  importKeys: { need: "write", body: { key: "a/1", value: "MQ==" } },
  listBackups: { need: "administer" },
  makeBackup: { need: "administer" },
  restore: { need: "administer", query: "into=default" },
  acceptEmpty: { need: "administer" },
  listUnfinishedRestores: { need: "administer" },
  abandonRestores: { need: "administer" },
  listGroups: { need: "deployment" },
  describeGroup: { need: "administer" },
  putGroup: { need: "administer", body: {} },
  deleteGroup: { need: "administer" },
  showUsage: { need: "token" },
  listLeases: { need: "read all" },
  grantLease: { need: "token", query: "ttl=60s" },
  showLease: { need: "read" },
  keepLeaseAlive: { need: "write" },
  revokeLease: { need: "write" },
  showLock: { need: "read" },
  takeLock: { need: "write" },
  renewLock: { need: "write", query: "token=1" },
  limit: { need: "write", query: "max=1&window=1m" },
  resetLimit: { need: "write" },
  refundLimit: { need: "write", query: "window=1m" },
  enterQueue: { need: "write", query: "kind=locks&name=a/n" },
  awaitTurn: { need: "write", query: "kind=locks&name=a/n&token=1&mod_revision=1" },
  releaseLock: { need: "write", query: "token=1" },
  showElection: { need: "read" },
  observeElection: { need: "read" },
  campaign: { need: "write" },
  proclaim: { need: "write", query: "token=1" },
  renewCandidacy: { need: "write", query: "token=1" },
  resign: { need: "write", query: "token=1" },
  describeCluster: { need: "token" },
  listMembers: { need: "token" },
  transferLeadership: { need: "administer" },
  recoverCluster: { need: "administer", body: { node: "n1", confirm: recoveryConfirmation } },
  skipEntry: { need: "administer", body: { entry: 9 } },
  settleDispute: { need: "administer", body: { node: "n1" } },
  changeMembers: { need: "administer", body: { id: "n4" } },
  removeMember: { need: "administer" },
  promoteMember: { need: "administer" },
  demoteMember: { need: "administer" },
  probeMember: { need: "administer" },
  restartMember: { need: "administer" },
  deleteScratchBackups: { need: "administer" },
  isReady: { need: "token" },
  metrics: { need: "read all" },
  describeDeployment: { need: "read all" },
  listRegisteredGroups: { need: "read all" },
  reportDeployment: { need: "deployment" },
  deploymentMetrics: { need: "read all" },
  isAlive: { need: "nothing" },
  signposts: { need: "token" },
  describeApi: { need: "token" },
  whoAmI: { need: "token" },
  call: { need: "deployment", body: { method: "read" } },
  listClasses: { need: "deployment" },
  listObjects: { need: "deployment" },
  listTables: { need: "deployment" },
  listRows: { need: "deployment", query: "table=t" },
  listWork: { need: "deployment" },
  retryWork: { need: "deployment", query: "all=true" },
  cancelWork: { need: "deployment", query: "all=true" },
  dump: { need: "deployment" },
  dumpBackup: { need: "deployment" },
  getObject: { need: "deployment" },
  acceptEmptyObjects: { need: "deployment" },
  backUpObject: { need: "deployment" },
  restoreObject: { need: "deployment" },
  listTokens: { need: "deployment" },
  listUsers: { need: "deployment" },
  createToken: { need: "deployment" },
  showToken: { need: "deployment" },
  changeToken: { need: "deployment" },
  deleteToken: { need: "deployment" },
  rotateToken: { need: "deployment" },
};

/** By the part of the path after `/v3/`. The key `a/1` is `YS8x`, the prefix `a/` ends before `a0`, and `a/n` is `YS9u`. */
const range = { key: "YS8=", range_end: "YTA=" };
const revoke = { need: "write", body: { ID: 7 } } as const;
const timeToLive = { need: "read", body: { ID: 7 } } as const;
const leases = { need: "read all" } as const;
const hash = { need: "read all" } as const;
const administer = { need: "administer", body: { name: "x", password: "x" } } as const;
const etcdSamples: Readonly<Record<string, Sample>> = {
  "kv/range": { need: "read", body: range },
  "kv/put": { need: "write", body: { key: "YS8x" } },
  "kv/deleterange": { need: "write", body: range },
  "kv/txn": { need: "write", body: { success: [{ request_put: { key: "YS8x" } }] } },
  "kv/compaction": { need: "administer", body: { revision: 1 } },
  watch: { need: "read", body: { create_request: range } },
  "lease/grant": { need: "token", body: { TTL: 60 } },
  "lease/revoke": revoke,
  "kv/lease/revoke": revoke,
  "lease/keepalive": { need: "write", body: { ID: 7 } },
  "lease/timetolive": timeToLive,
  "kv/lease/timetolive": timeToLive,
  "lease/leases": leases,
  "kv/lease/leases": leases,
  "lock/lock": { need: "write", body: { name: "YS9u" } },
  "lock/unlock": { need: "write", body: { key: "YS9u" } },
  "election/campaign": { need: "write", body: { name: "YS9u" } },
  "election/proclaim": { need: "write", body: { leader: { name: "YS9u", key: "YS8x", rev: 1 } } },
  "election/resign": { need: "write", body: { leader: { name: "YS9u", key: "YS8x", rev: 1 } } },
  "election/leader": { need: "read", body: { name: "YS9u" } },
  "election/observe": { need: "read", body: { name: "YS9u" } },
  "cluster/member/list": { need: "token" },
  "cluster/member/add": { need: "administer", body: { peerURLs: ["http://n4"] } },
  "cluster/member/remove": { need: "administer", body: { ID: 1 } },
  "cluster/member/promote": { need: "administer", body: { ID: 1 } },
  "cluster/member/update": { need: "administer", body: { ID: 1, peerURLs: ["http://n4"] } },
  "maintenance/status": { need: "token" },
  "maintenance/alarm": { need: "token" },
  "maintenance/defragment": { need: "token" },
  "maintenance/hash": hash,
  "maintenance/hashkv": hash,
  "maintenance/snapshot": { need: "read all" },
  "maintenance/transfer-leadership": { need: "administer", body: { targetID: 1 } },
  "maintenance/downgrade": { need: "token" },
  "auth/authenticate": { need: "nothing" },
  "auth/enable": administer,
  "auth/disable": administer,
  "auth/status": { need: "token" },
  ...Object.fromEntries(
    ["add", "get", "list", "delete", "changepw", "grant", "revoke"].map((name) => [`auth/user/${name}`, administer]),
  ),
  ...Object.fromEntries(
    ["add", "get", "list", "delete", "grant", "revoke"].map((name) => [`auth/role/${name}`, administer]),
  ),
};

interface Route extends Sample {
  readonly method: string;
  /** With its query. */
  readonly path: string;
  readonly isOfGroup: boolean;
}

const places: Readonly<Record<string, string>> = {
  key: "a%2F1",
  name: "a%2Fn",
  lease: "7",
  id: "n3",
  token: "0123456789abcdef",
  group: "default",
};

const routes: readonly Route[] = describeOperations().flatMap(
  ({ id, method, path: template, resource: { scope } }): Route[] => {
    const sample = samples[id];
    if (sample === undefined) throw new Error(`${id} needs a sample with its required rights`);
    const path = template.replaceAll(/\{(\w+)\}/g, (_, name: string) => places[name] ?? "x");
    const full = path + (sample.query === undefined ? "" : `?${sample.query}`);
    const bases = scope === "root" ? [""] : ["/v1", "/v1/groups/default"];
    const isOfGroup = scope !== "root";
    return bases.map((base) => ({ ...sample, method, path: base + full, isOfGroup }));
  },
);

const etcdRoutes: readonly Route[] = [...methods.keys()].flatMap((name) => {
  const sample = etcdSamples[name];
  if (sample === undefined) throw new Error(`${name} needs a sample with its required rights`);
  return ["", "/v1/groups/default"].map((base) => {
    return { body: {}, ...sample, method: "POST", path: `${base}/v3/${name}`, isOfGroup: true };
  });
});

const changes = new Set<string>([
  internalPath.propose,
  internalPath.proposeAll,
  internalPath.members,
  internalPath.transfer,
]);

interface Reply {
  /** 401, 403, or "open" for any other answer. */
  readonly answer: 401 | 403 | "open";
  /** Whether the request has reached a node with a change, or has left another state. */
  readonly hasChanged: boolean;
}

class Walk {
  private readonly bucket = fakeBucket();
  private readonly client: TestClient;

  constructor(env: Partial<Env>) {
    this.client = new TestClient(undefined, {
      API_TOKEN: "first-admin",
      RAFT_OPEN: "",
      RAFT_BACKUPS: this.bucket,
      ...env,
    });
  }

  static async begin(env: Partial<Env> = {}): Promise<Walk> {
    const walk = new Walk(env);
    const first = { authorization: "Bearer first-admin" };
    await walk.client.send("POST", "/v1/leases?ttl=60s&id=7", { headers: first });
    await walk.client.put("/v1/kv/a%2F1?lease=7", "1", first);
    return walk;
  }

  async tokenOf(rights: object): Promise<string> {
    const body = JSON.stringify({ name: "ann", groups: ["*"], ...rights });
    const response = await this.client.send("POST", "/v1/tokens", {
      body,
      headers: { authorization: "Bearer first-admin" },
    });
    return (await response.json<{ token: string }>()).token;
  }

  /** Of a user of etcd's API who has no role. */
  async tokenOfUser(): Promise<string> {
    const call = async (method: string, request: object): Promise<{ token: string }> => {
      const init = { body: JSON.stringify(request), headers: { authorization: "first-admin" } };
      return await (await this.client.send("POST", `/v3/auth/${method}`, init)).json();
    };
    for (const name of ["root", "eve"]) await call("user/add", { name, password: "p" });
    await call("user/grant", { user: "root", role: "root" });
    await call("enable", {});
    return (await call("authenticate", { name: "eve", password: "p" })).token;
  }

  /** All that the deployment stores, when its work in the background has ended. A call creates the group that it reaches. */
  async state(): Promise<string> {
    const { nodes } = this.client;
    for (let known = -1; known < nodes.calls.length;) {
      known = nodes.calls.length;
      for (let turn = 0; turn < 4; turn += 1) await nextTurn();
    }
    const groups = [...new Set(["default", systemGroup, ...nodes.calls.map(({ group }) => group)])];
    const { objects } = await this.bucket.list({});
    return JSON.stringify([groups.map((name) => [name, nodes.group(name).content()]), objects.map(({ key }) => key)]);
  }

  async send(route: Route, token: string | undefined): Promise<Reply> {
    const [before, state] = [this.client.nodes.calls.length, await this.state()];
    const answer = await this.ask(route, token);
    const sent = this.client.nodes.calls.slice(before);
    return { answer, hasChanged: sent.some((call) => changes.has(call.path)) || state !== (await this.state()) };
  }

  async ask({ method, path, body }: Route, token: string | undefined, more: object = {}): Promise<Reply["answer"]> {
    const leaving = new AbortController();
    const headers = {
      ...more,
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
      ...(path.includes("/stream") && { upgrade: "websocket" }),
    };
    const text = typeof body === "string" ? body : JSON.stringify(body);
    const init = { headers, signal: leaving.signal, ...(text !== undefined && { body: text }) };
    const asked = this.client.send(method, path, init).then(async (response) => {
      return answerIn(response.status, await beginningOf(response));
    });
    const answer = await Promise.race([asked, this.waitsForEvent(leaving.signal)]);
    leaving.abort();
    return answer;
  }

  /** Settles when a request has a stream from a node, as only those have that may wait for an event. */
  private async waitsForEvent(left: AbortSignal): Promise<"open"> {
    while (this.client.group.streams === 0 && !left.aborted) await pause(5);
    return "open";
  }
}

/** Streams go on without end, but say at once if they are refused. */
async function beginningOf(response: Response): Promise<string> {
  const reader = (response.body as ReadableStream<Uint8Array> | null)?.getReader();
  const { value } = (await reader?.read()) ?? {};
  void reader?.cancel().catch(() => undefined);
  return new TextDecoder().decode(value);
}

/** Lines of a batch and streams have errors of their own. */
function answerIn(status: number, text: string): Reply["answer"] {
  if (status === 401 || /user name is empty/.test(text)) return 401;
  return status === 403 || /"code":"forbidden"|permission denied/.test(text) ? 403 : "open";
}

beforeEach(() => void vi.spyOn(console, "log").mockReturnValue());

const nameOf = ({ method, path }: Route): string => `${method} ${path}`;

/** Issues the token of a caller, or none. */
type Issue = (walk: Walk) => Promise<string | undefined>;

const noToken: Issue = () => Promise.resolve(undefined);

function tokenWith(rights: object): Issue {
  return (walk) => walk.tokenOf(rights);
}

async function begin(issue: Issue): Promise<{ readonly walk: Walk; readonly token: string | undefined }> {
  const walk = await Walk.begin();
  return { walk, token: await issue(walk) };
}

/** The answers that differ from the expected ones. */
async function compare(
  issue: Issue,
  tried: readonly Route[],
  expected: (route: Route) => Reply["answer"],
): Promise<readonly string[]> {
  const differences: string[] = [];
  let begun: Awaited<ReturnType<typeof begin>> | null = null;
  for (const route of tried) {
    begun ??= await begin(issue);
    const { answer, hasChanged } = await begun.walk.send(route, begun.token);
    const wanted = expected(route);
    if (answer !== wanted) differences.push(`${nameOf(route)}: ${answer} instead of ${wanted}`);
    else if (answer !== "open" && hasChanged) differences.push(`${nameOf(route)} was refused after a change`);
    // Only a refusal leaves everything as it was for the next route.
    if (answer === "open") begun = null;
  }
  return differences;
}

const enough: Readonly<Record<Need, object>> = {
  nothing: { role: "reader", prefixes: ["a/"] },
  token: { role: "writer", prefixes: ["a/"] },
  read: { role: "writer", prefixes: ["a/"] },
  write: { role: "writer", prefixes: ["a/"] },
  "read all": { role: "reader" },
  administer: { role: "admin", groups: ["default"] },
  deployment: { role: "admin" },
};

describe.each([
  ["the HTTP API", routes],
  ["etcd's API", etcdRoutes],
] as const)("%s", (_, all) => {
  const isOpen = ({ need }: Route): boolean => need === "nothing";

  test("needs a token", async () => {
    const expected = (route: Route): Reply["answer"] =>
      // etcd's clients call it before they authenticate, and get no more than the address that they have called.
      isOpen(route) || route.path.endsWith("/cluster/member/list") ? "open" : 401;
    expect(await compare(noToken, all, expected)).toEqual([]);
  });

  test("needs a token for the group", async () => {
    const expected = (route: Route): Reply["answer"] =>
      isOpen(route) || (!route.isOfGroup && route.need === "token") ? "open" : 403;
    expect(await compare(tokenWith({ role: "admin", groups: ["other"] }), all, expected)).toEqual([]);
  });

  test("needs a token for the keys", async () => {
    const expected = ({ need }: Route): Reply["answer"] => (need === "nothing" || need === "token" ? "open" : 403);
    expect(await compare(tokenWith({ role: "writer", prefixes: ["b/"] }), all, expected)).toEqual([]);
  });

  test("lets readers change nothing", async () => {
    const writes = all.filter(({ need }) => need === "write" || need === "administer" || need === "deployment");
    expect(await compare(tokenWith({ role: "reader" }), writes, () => 403)).toEqual([]);
  });

  test.each(Object.entries(enough))("is open for %s with enough rights", async (need, rights) => {
    const allowed = all.filter((route) => route.need === need);
    expect(await compare(tokenWith(rights), allowed, () => "open")).toEqual([]);
  });
});

test("a user of etcd's API without a role may use no key", async () => {
  const walk = await Walk.begin();
  const token = await walk.tokenOfUser();
  for (const route of etcdRoutes) {
    const { answer } = await walk.send(route, token);
    const isOpen = route.need === "nothing" || route.need === "token";
    expect([nameOf(route), answer]).toEqual([nameOf(route), isOpen ? "open" : 403]);
  }
});

describe("a request without rights changes no state, whichever group it names", () => {
  const named = [...routes, ...etcdRoutes].filter(({ path }) => path.startsWith("/v1/groups/default"));
  const unguarded = [
    { method: "GET", path: "/v1/groups/default/version" },
    { method: "GET", path: "/v1/groups/default/health" },
    { method: "OPTIONS", path: "/v1/groups/default/v3/kv/put" },
  ].map((route): Route => ({ ...route, need: "nothing", isOfGroup: true }));
  const elsewhere = ["unused", "not%20a%20name", systemGroup].flatMap((group) =>
    [...named, ...unguarded].map((route) => ({ ...route, path: route.path.replace("/default", `/${group}`) })),
  );

  test.each<[string, Issue]>([
    ["no token", noToken],
    ["a wrong token", () => Promise.resolve(`dr_${"0".repeat(16)}_${"0".repeat(40)}`)],
    ["the token of another group", tokenWith({ role: "admin", groups: ["other"] })],
    ["a user of another group", (walk) => walk.tokenOfUser()],
  ])("with %s", async (_, issue) => {
    const { walk, token } = await begin(issue);
    const before = await walk.state();
    for (const route of elsewhere) await walk.ask(route, token);
    expect(await walk.state()).toBe(before);
  });

  test("with the token of a writer, on routes for admins", async () => {
    const { walk, token } = await begin(tokenWith({ role: "writer" }));
    for (const route of elsewhere.filter(({ need }) => need === "administer")) {
      expect([nameOf(route), (await walk.send(route, token)).hasChanged]).toEqual([nameOf(route), false]);
    }
  });

  test.each([
    { origin: "http://localhost:3000", upgrade: "websocket" },
    { origin: "https://other.example", "sec-fetch-site": "cross-site" },
    { "sec-fetch-site": "same-site" },
  ])("from a page with %j, to a server without a token", async (page) => {
    const walk = await Walk.begin({ API_TOKEN: "", RAFT_OPEN: "loopback" });
    const before = await walk.state();
    const served: string[] = [];
    for (const route of [...routes, ...etcdRoutes]) {
      if ((await walk.ask(route, undefined, page)) === "open") served.push(nameOf(route));
    }
    for (const route of elsewhere) await walk.ask(route, undefined, page);
    expect([served, await walk.state()]).toEqual([["GET /healthz"], before]);
  });
});
