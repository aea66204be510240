/** Calls of etcd's Auth service with the responses of etcd 3.4.23, and of its users with few rights. */

import type { Json } from "./etcd-app.ts";

/** `admin` has all rights before and after users are enabled, `nobody` sends no token. */
export type Caller = "admin" | "nobody" | "ann" | "wrong";

/** The fields of a response without its header, or an error by its status, code and text. */
export type Expected = Json | readonly [status: number, code: number, text: string];

export type Step = readonly [caller: Caller, method: string, request: Json, expected: Expected];

const key = (text: string): string => btoa(text);
const span = (from: string, to: string): Json => ({ key: key(from), range_end: key(to) });
const failed = (text: string): Expected => [412, 9, `etcdserver: ${text}`];
const invalid = (text: string): Expected => [400, 3, `etcdserver: ${text}`];
const denied: Expected = [403, 7, "etcdserver: permission denied"];
const done = {};

export const administration: readonly Step[] = [
  ["admin", "auth/enable", {}, failed("root user does not exist")],
  ["admin", "auth/disable", {}, done],
  ["admin", "auth/user/list", {}, done],
  ["admin", "auth/role/list", {}, done],
  ["admin", "auth/user/add", {}, invalid("user name is empty")],
  ["admin", "auth/user/add", { name: "root", password: "r" }, done],
  ["admin", "auth/user/add", { name: "root", password: "r" }, failed("user name already exists")],
  ["admin", "auth/enable", {}, failed("root user does not have root role")],
  ["admin", "auth/role/get", { role: "root" }, failed("role name not found")],
  ["admin", "auth/user/grant", { user: "root", role: "root" }, done],
  ["admin", "auth/user/grant", { user: "root", role: "root" }, done],
  ["admin", "auth/user/grant", { user: "root", role: "none" }, failed("role name not found")],
  ["admin", "auth/user/grant", { user: "none", role: "root" }, failed("user name not found")],
  ["admin", "auth/role/add", {}, invalid("role name is empty")],
  ["admin", "auth/role/add", { name: "a" }, done],
  ["admin", "auth/role/add", { name: "a" }, failed("role name already exists")],
  ["admin", "auth/role/grant", { name: "none", perm: { key: key("a") } }, failed("role name not found")],
  ["admin", "auth/role/grant", { name: "a", perm: { permType: "READ", ...span("a/", "a0") } }, done],
  ["admin", "auth/role/grant", { name: "a", perm: { permType: "READWRITE", ...span("a/", "a0") } }, done],
  ["admin", "auth/role/grant", { name: "a", perm: { permType: "WRITE", key: key("w") } }, done],
  ["admin", "auth/role/grant", { name: "a", perm: { permType: 0, ...span("x", "\0") } }, done],
  ["admin", "auth/role/grant", { name: "a", perm: { key: key("b") } }, done],
  ["admin", "auth/role/revoke", { role: "a", key: key("b") }, done],
  ["admin", "auth/role/revoke", { role: "a", key: key("b") }, failed("permission is not granted to the role")],
  ["admin", "auth/role/revoke", { role: "none", key: key("b") }, failed("role name not found")],
  ["admin", "auth/user/add", { name: "ann", password: "p" }, done],
  ["admin", "auth/user/add", { name: "bob", options: { no_password: true } }, done],
  ["admin", "auth/user/grant", { user: "ann", role: "a" }, done],
  ["admin", "auth/user/revoke", { name: "ann", role: "none" }, failed("role is not granted to the user")],
  ["admin", "auth/user/revoke", { name: "none", role: "a" }, failed("user name not found")],
  ["admin", "auth/user/changepw", { name: "none", password: "p" }, failed("user name not found")],
  ["admin", "auth/user/get", { name: "none" }, failed("user name not found")],
  ["admin", "auth/user/list", {}, { users: ["ann", "bob", "root"] }],
  ["admin", "auth/role/list", {}, { roles: ["a"] }],
  ["admin", "auth/enable", {}, done],
  ["admin", "auth/enable", {}, done],
  ["admin", "auth/user/delete", { name: "root" }, invalid("invalid auth management")],
  ["admin", "auth/user/revoke", { name: "root", role: "root" }, invalid("invalid auth management")],
  ["admin", "auth/role/delete", { role: "root" }, invalid("invalid auth management")],
];

const wrongPassword = invalid("authentication failed, invalid user ID or password");

/** The rights of `ann`: all on `a/…`, writing on `w`, reading from `x` on. */
export const use: readonly Step[] = [
  ["nobody", "kv/range", { key: key("a/1") }, invalid("user name is empty")],
  ["nobody", "auth/user/list", {}, invalid("user name is empty")],
  ["wrong", "kv/range", { key: key("a/1") }, [401, 16, "etcdserver: invalid auth token"]],
  ["nobody", "auth/authenticate", { name: "ann", password: "q" }, wrongPassword],
  ["nobody", "auth/authenticate", { name: "none", password: "p" }, wrongPassword],
  ["ann", "kv/range", { key: key("a/1") }, done],
  ["ann", "kv/range", span("a/", "a0"), done],
  ["ann", "kv/range", span("a/", "a1"), denied],
  ["ann", "kv/range", { key: key("b") }, denied],
  ["ann", "kv/range", { key: key("w") }, denied],
  ["ann", "kv/range", span("x", "\0"), done],
  ["ann", "kv/range", span("\0", "\0"), denied],
  ["ann", "kv/range", {}, invalid("key is not provided")],
  ["ann", "kv/put", { key: key("a/1"), value: key("1") }, done],
  ["ann", "kv/put", { key: key("b") }, denied],
  ["ann", "kv/put", { key: key("w") }, done],
  ["ann", "kv/put", { key: key("w"), prev_kv: true }, denied],
  ["ann", "kv/put", { key: key("x") }, denied],
  ["ann", "kv/deleterange", { key: key("w"), prev_kv: true }, denied],
  ["ann", "kv/deleterange", span("w", "\0"), denied],
  ["ann", "kv/deleterange", { key: key("w") }, { deleted: "1" }],
  ["ann", "kv/txn", {}, { succeeded: true }],
  ["ann", "kv/txn", { compare: [{ key: key("b") }] }, denied],
  ["ann", "kv/txn", { failure: [{ request_put: { key: key("b") } }] }, denied],
  ["ann", "kv/txn", { success: [{ request_range: { key: key("w") } }] }, denied],
  ["ann", "lease/grant", { TTL: 60, ID: 9 }, { ID: "9", TTL: "60" }],
  ["ann", "kv/put", { key: key("a/2"), lease: 9 }, done],
  ["admin", "kv/put", { key: key("b"), lease: 9 }, done],
  ["ann", "kv/put", { key: key("a/2"), lease: 9 }, denied],
  ["ann", "lease/revoke", { ID: 9 }, denied],
  ["ann", "auth/user/get", { name: "ann" }, { roles: ["a"] }],
  ["ann", "auth/user/get", { name: "root" }, denied],
  ["ann", "auth/role/get", { role: "root" }, denied],
  [
    "ann",
    "auth/role/get",
    { role: "a" },
    {
      perm: [{ permType: "READWRITE", ...span("a/", "a0") }, { permType: "WRITE", key: key("w") }, span("x", "\0")],
    },
  ],
  ["ann", "auth/user/list", {}, denied],
  ["ann", "auth/role/list", {}, denied],
  ["ann", "auth/user/changepw", { name: "ann", password: "q" }, denied],
  ["ann", "auth/disable", {}, denied],
  ["ann", "cluster/member/remove", { ID: 1 }, denied],
  ["admin", "auth/role/delete", { role: "a" }, done],
  ["admin", "auth/role/delete", { role: "a" }, failed("role name not found")],
  ["admin", "auth/user/get", { name: "ann" }, done],
  ["ann", "kv/range", { key: key("a/1") }, denied],
  ["admin", "auth/user/changepw", { name: "ann", password: "q" }, done],
  ["ann", "kv/range", { key: key("a/1") }, [401, 16, "etcdserver: invalid auth token"]],
  ["admin", "auth/user/delete", { name: "ann" }, done],
  ["admin", "auth/user/delete", { name: "ann" }, failed("user name not found")],
  ["nobody", "auth/authenticate", { name: "ann", password: "q" }, wrongPassword],
];

/** Sends a call, and returns its status and its body without the header. */
export type Ask = (method: string, request: Json, token: string | undefined) => Promise<{ status: number; body: Json }>;

/**
 * Makes all calls, and returns those with another response.
 *
 * @param adminToken for the time before users are enabled
 */
export async function differences(ask: Ask, adminToken: string | undefined): Promise<readonly unknown[]> {
  const tokens = new Map<Caller, string | undefined>([
    ["admin", adminToken],
    ["wrong", "KfXGQUxKKQzBRAHg.9"],
  ]);
  const found: unknown[] = [];
  const make = async (steps: readonly Step[]): Promise<void> => {
    for (const [caller, method, request, expected] of steps) {
      const { status, body } = await ask(method, request, tokens.get(caller));
      const told = status === 200 ? body : [status, body["code"], body["message"]];
      if (JSON.stringify(told) !== JSON.stringify(expected)) found.push({ caller, method, request, told, expected });
      const isEnabled = method === "auth/enable" && status === 200;
      if (isEnabled && !tokens.has("ann")) {
        for (const [user, name, password] of [
          ["admin", "root", "r"],
          ["ann", "ann", "p"],
        ] as const) {
          tokens.set(user, String((await ask("auth/authenticate", { name, password }, undefined)).body["token"]));
        }
      }
    }
  };
  await make(administration);
  await make(use);
  return found;
}
