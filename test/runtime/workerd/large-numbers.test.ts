/** Gives each face its own numbers back, in groups whose revisions, indexes, tokens and lease ids have 16 digits. */

import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { createApp } from "../../../src/deployment/app.ts";
import { Raft } from "../../../src/store/binding/entrypoint.ts";
import { connect } from "../../../src/client/index.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { EventReader } from "../../harness/event-reader.ts";
import { bytes, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

type Json = Record<string, unknown>;

const open: Env = { ...(env as unknown as Env), RAFT_OPEN: "loopback" };
const sixteenDigits = /^\d{16}$/;

describe.each(["recreated", "recovered"])("in a %s group", (past) => {
  const group = new TestGroup();
  const app = createApp();

  async function send(method: string, path: string, body?: unknown, headers = {}): Promise<Response> {
    const text = typeof body === "string" ? body : JSON.stringify(body);
    const init = { method, headers, body: body === undefined ? null : text };
    const response = await app.fetch(new Request(`http://localhost/v1/groups/${group.name}${path}`, init), open);
    if (response.status >= 400) throw new Error(`${method} ${path}: ${await response.text()}`);
    return response;
  }
  const call = async (...request: Parameters<typeof send>): Promise<Json> => await (await send(...request)).json();
  const read = async (path: string, headers = {}): Promise<string> =>
    (await send("GET", path, undefined, headers)).text();

  /** Puts "1" and then "2", and returns the revision of the first. */
  async function putTwice(key: string): Promise<number> {
    const { revision } = await call("PUT", `/kv/${key}`, "1");
    await call("PUT", `/kv/${key}`, "2");
    expect(String(revision)).toMatch(sixteenDigits);
    return Number(revision);
  }

  beforeAll(async () => {
    await call("PUT", "/kv/old", "old");
    if (past === "recovered") {
      const { id } = await group.leader();
      await group.call(id, internalPath.recover, bytes(JSON.stringify({ node: id, confirm: recoveryConfirmation })));
    } else {
      await call("DELETE", `?confirm=${group.name}`);
      await call("PUT", "?recreate=true&timeout=20s");
    }
  });

  afterAll(reset);

  test("revisions name the past, conditions and pages", async () => {
    const first = await putTwice("past");
    expect(await read(`/kv/past?revision=${first}`)).toBe("1");
    expect((await send("GET", "/kv/past", undefined, { "if-none-match": `"${first + 1}"` })).status).toBe(304);
    await call("PUT", "/kv/past", "3", { "if-match": `"${first + 1}"` });
    const get = { prefix: "past", revision: first, min_mod_revision: first };
    expect(
      await call("POST", "/txn", {
        if: [{ key: "past", target: "create_revision", op: "!=", to: first }],
        else: [{ get }],
      }),
    ).toMatchObject({
      succeeded: false,
      results: [{ get: { items: [{ value: "1" }] } }],
    });
    const { cursor } = await call("GET", "/kv/past?history=true&limit=2");
    expect(await read(`/kv/past?history=true&cursor=${String(cursor)}`)).toContain(`"mod_revision":${first}`);
    await call("POST", `/kv/past?revert=${first}`);
    expect(await read("/kv/past")).toBe("1");
    await call("POST", "/compact", { revision: first + 1 });
    await expect(read(`/kv/past?revision=${first}`)).rejects.toThrow(`"compact_revision":${first + 1}`);
  });

  test("indexes and bookmarks bound a stale read", async () => {
    const { headers } = await send("PUT", "/kv/fresh", "1");
    const index = headers.get("x-raft-index");
    expect(index).toMatch(sixteenDigits);
    expect(await read(`/kv/fresh?consistency=stale&min_index=${index}`)).toBe("1");
    expect(await read("/kv/fresh?consistency=stale", { "x-raft-bookmark": headers.get("x-raft-bookmark") })).toBe("1");
  });

  test("a watch starts at a revision, and resumes at each kind of id", async () => {
    const first = await putTwice("watched");
    const starts = [
      [`&from=${first + 1}`, {}],
      ["", { "last-event-id": `${first}` }],
      ["", { "last-event-id": `${first}.1` }],
    ] as const;
    for (const [query, headers] of starts) {
      const events = new EventReader(await send("GET", `/watch?key=watched${query}`, undefined, headers));
      expect((await events.take(2))[1]).toMatchObject({ id: `${first + 1}`, data: { value: "2" } });
      await events.cancel();
    }
  });

  test("tokens, lease ids and session ids name what they did", async () => {
    const { token } = await call("POST", "/elections/e/campaign", "one");
    expect(String(token)).toMatch(sixteenDigits);
    await call("POST", `/elections/e/proclaim?token=${String(token)}`, "two");
    await call("POST", `/elections/e/resign?token=${String(token)}`);
    await call("DELETE", `/locks/l?token=${String((await call("POST", "/locks/l"))["token"])}`);
    await call("PUT", "/kv/brief?ttl=1h", "1");
    const { lease } = await call("GET", "/kv/brief?format=json");
    await call("DELETE", `/leases/${String(lease)}`);
    await expect(read("/kv/brief")).rejects.toThrow("key_not_found");
    const once = { "idempotency-key": "once", "idempotency-session": (await call("POST", "/sessions", {}))["id"] };
    for (let left = 2; left > 0; left -= 1) await call("POST", "/kv/counter/increment", undefined, once);
    expect(await read("/kv/counter")).toBe("1");
  });

  test("etcd's API reads, compares and watches at a revision", async () => {
    const [key, first] = [btoa("etcd"), await putTwice("etcd")];
    const found = { kvs: [{ value: btoa("1"), mod_revision: `${first}` }] };
    for (const revision of [first, `${first}`]) {
      expect(await call("POST", "/v3/kv/range", { key, revision })).toMatchObject(found);
    }
    const compare = [{ key, target: "MOD", mod_revision: `${first + 1}` }];
    expect(await call("POST", "/v3/kv/txn", { compare })).toMatchObject({ succeeded: true });
    const { body } = await send("POST", "/v3/watch", { create_request: { key, start_revision: `${first + 1}` } });
    let text = "";
    for await (const chunk of body!.pipeThrough(new TextDecoderStream())) if ((text += chunk).includes("events")) break;
    expect(text).toContain(`"mod_revision":"${first + 1}"`);
    expect(text).not.toContain(`"mod_revision":"${first}"`);
  });

  test("exports and backups take a revision", async () => {
    await call("POST", "/backups");
    const first = await putTwice("saved");
    expect(await read(`/export?prefix=saved&revision=${first}`)).toContain('"value":"1"');
    expect(await call("POST", "/backups")).toMatchObject({ complete: true });
    await call("POST", `/restore?into=${group.name}-copy&revision=${first}`);
    expect(await read("-copy/kv/saved")).toBe("1");
  });

  test("the binding watches after the id of a change", async () => {
    const raft = new Raft(Object.assign(createExecutionContext(), { props: { group: group.name } }), open);
    const first = await putTwice("bound");
    expect(await raft.list({ prefix: "bound", revision: first })).toMatchObject({ entries: [{ modRevision: first }] });
    const watch = await raft.watch({ key: "bound", after: `${first}` });
    expect(await watch.next()).toMatchObject({
      type: "changes",
      changes: [{ id: expect.stringMatching(`:${first + 1}$`) as string }],
    });
    watch.close();
  });

  test("the client's watch continues after a broken connection", async () => {
    let breakOff = (): void => {};
    const fetch = async (url: string, init: RequestInit): Promise<Response> => {
      const response = await app.fetch(new Request(url, init), open);
      if (!url.includes("/watch") || !response.ok || response.body === null) return response;
      const reader = response.body.getReader();
      const body = new ReadableStream({
        start: (controller) => void (breakOff = () => controller.error(new Error("The connection was lost."))),
        pull: async (controller) => controller.enqueue((await reader.read()).value),
      });
      return new Response(body, response);
    };
    const raft = connect({ url: "http://localhost", group: group.name, fetch });
    const watch = await raft.watch({ key: "client" });
    for (const value of ["1", "2"]) {
      const { revision } = await raft.put("client", value);
      expect(await watch.next()).toMatchObject({
        type: "changes",
        changes: [{ id: expect.stringMatching(`:${revision}$`) as string }],
      });
      breakOff();
    }
    watch.close();
  });
});
