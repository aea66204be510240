/** `POST /v1/import`: each key is written once, and a cut or altered export is named. */

import { describe, expect, test, vi } from "vitest";
import { failure } from "../../http/client.ts";
import { faults, on } from "../../../group/faults.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { BackupClient, inPieces, type Json } from "../backup-client.ts";
import { patience } from "../../../harness/patience.ts";

async function messageOf(response: Response): Promise<string> {
  const { error } = await response.json<{ error: { message: string } }>();
  return error.message;
}

const gzip = (text: string): Promise<ArrayBuffer> =>
  new Response(new Blob([text]).stream().pipeThrough(new CompressionStream("gzip"))).arrayBuffer();

/** A group with keys of every kind, and its export. */
async function exported(): Promise<{ readonly client: BackupClient; readonly text: string }> {
  const client = new BackupClient();
  await client.fill(250);
  await client.put("/v1/kv/%ff%00", new Uint8Array([0x80, 0]));
  await client.put("/v1/kv/m", "\uFFFD\r\n", { "x-raft-metadata": '{"a": [1, "\\u00fc"]}', "content-type": "text/x" });
  return { client, text: await client.export() };
}

describe("an import", () => {
  test("lists a new group if it fails after its first writes, and not if it has written nothing", async () => {
    const client = new BackupClient();
    await client.fill(3000);
    const lines = (await client.export()).split("\n");
    expect((await client.import(lines.slice(0, 2).join("\n"), "", {}, "absent")).status).toBe(400);
    const response = await client.import(lines.slice(0, 2800).join("\n"));
    expect(await messageOf(response)).toMatch(/keys were already imported/);
    await vi.waitFor(async () => {
      expect(await (await client.get("/v1/groups")).json()).toMatchObject({
        groups: [{ group: "copy" }, { group: "default" }],
      });
    }, patience);
  });

  test("makes a copy with the same content", async () => {
    const { client, text } = await exported();
    const { end } = (await client.end()) as { end: Json };
    const answer = await client.imported(text);
    expect(answer).toEqual({
      format: "export",
      keys: 252,
      created: 252,
      replaced: 0,
      skipped: 0,
      expired: 0,
      verified: true,
      content: end["content"],
    });
    expect(await client.end("", "copy")).toMatchObject({ end: { keys: 252, content: end["content"] } });
    const copy = await client.get("/v1/groups/copy/kv/m");
    expect([await copy.text(), copy.headers.get("content-type")]).toEqual(["\uFFFD\r\n", "text/x"]);
    expect(copy.headers.get("x-raft-metadata")).toBe('{"a":[1,"\\u00fc"]}');
  });

  test.each([
    ["Windows line ends", (text: string) => text.replaceAll("\n", "\r\n")],
    ["a byte order mark", (text: string) => `\uFEFF${text}`],
    ["empty lines", (text: string) => `\n\n${text.replaceAll("\n", "\n\n")}`],
    ["no last line end", (text: string) => text.trimEnd()],
    ["another export behind it", (text: string) => text + text],
    ["gzip", gzip],
    ["gzip in small pieces", async (text: string) => inPieces(text, 7)],
  ])("reads an export with %s", async (_, change) => {
    const { client, text } = await exported();
    const body = await change(text);
    const response = await client.send("POST", "/v1/groups/copy/import", { body, duplex: "half" } as RequestInit);
    expect(await response.json()).toMatchObject({ format: "export", created: 252, verified: true });
  });

  test.each([
    ["keys", 5000, 1],
    ["bytes", 10, 100_000],
  ])("lets other requests come first after some %s", async (_, count, length) => {
    const client = new BackupClient();
    const keys = Array.from({ length: count }, (_key, at) =>
      JSON.stringify({ key: `${at}`, value: "x".repeat(length) }),
    );
    const timers = vi.spyOn(globalThis, "setTimeout");
    await client.imported(keys.join("\n"), "?dry_run=true");
    const breaks = timers.mock.calls.filter(([, durationMs]) => durationMs === 0);
    timers.mockRestore();
    expect(breaks.length).toBeGreaterThanOrEqual(10);
  });

  test("names what is wrong with a cut or altered export", async () => {
    const { client, text } = await exported();
    const lines = text.trimEnd().split("\n");
    const cases = [
      [lines.slice(0, -1), 'The export is truncated: line 253 must be followed by more, up to a last line with "end".'],
      [lines.toSpliced(7, 1), "Line 253.keys is 252, but the export has 251: lines were removed or added."],
      [lines.with(7, lines[7]?.replace("value", "VALUE") ?? ""), "Line 8 has an unknown field VALUE"],
      [
        lines.with(7, lines[7]?.replace("value 6", "value 7") ?? ""),
        "Line 254.checksum does not match the preceding lines",
      ],
      [lines.with(7, lines[7]?.slice(0, 20) ?? ""), "Line 8 must be JSON. Unterminated string in JSON"],
      [
        lines.with(0, lines[0]?.replace(":1,", ":3,") ?? ""),
        "Line 1.format is 3, and this version reads formats 1 and 2.",
      ],
    ] as const;
    for (const [changed, message] of cases) {
      const dry = await client.import(changed.join("\n"), "?dry_run=true");
      expect(dry.status).toBe(400);
      expect(await messageOf(dry)).toContain(message);
    }
    expect(await client.end("", "copy")).toMatchObject({ end: { keys: 0 } });
  });

  test("says how far it came", async () => {
    const client = new BackupClient();
    await client.fill(2000);
    const text = await client.export();
    const cut = text.slice(0, text.length / 2);
    const response = await client.import(cut, "", { "idempotency-key": "once" });
    const { error } = await response.json<{ error: Json }>();
    expect(error).toMatchObject({ code: "invalid_body", ambiguous: true, imported: 1000 });
    expect(error["message"]).toContain("with the same Idempotency-Key to continue");
  });

  test("writes each key once, however often it is repeated", async () => {
    const client = new BackupClient();
    await client.fill(2500);
    const text = await client.export();
    const headers = { "idempotency-key": "restore 1" };
    // The first attempt is cut off within the file, and the second one loses its leader's answers.
    const first = await client.import(text.slice(0, text.length * 0.7), "", headers);
    expect((await first.json<{ error: Json }>()).error).toMatchObject({ imported: 1500 });
    await client.put("/v1/groups/copy/kv/k000007", "written since");
    await client.delete("/v1/groups/copy/kv/k000008");
    client.nodes.group("copy").losses = 2;
    expect(await client.imported(text, "", headers)).toMatchObject({ keys: 2500, created: 2500, replaced: 0 });
    expect(await (await client.get("/v1/groups/copy/kv/k000007")).text()).toBe("written since");
    expect((await client.get("/v1/groups/copy/kv/k000008")).status).toBe(404);
    expect(await client.imported(text, "", headers)).toMatchObject({ created: 2500, replaced: 0 });
    const { items } = await (await client.get("/v1/groups/copy/kv?limit=1000&start=k001")).json<{ items: Json[] }>();
    expect(new Set(items.map(({ version }) => version))).toEqual(new Set([1]));
    const other = await client.import(text, "?prefix=other", headers);
    expect(await failure(other)).toMatchObject({ status: 409, code: "idempotency_key_reused" });
  });

  test("goes on after an outage of the leader, and gives up after a full store", async () => {
    const { client, text } = await exported();
    let calls = 0;
    const failing = on(internalPath.proposeAll, (call, proceed) => {
      calls += 1;
      return calls <= 3 ? faults.overloaded() : calls === 4 ? faults.losing(call, proceed) : proceed();
    });
    client.nodes.group("copy").faults.set("n1", failing);
    expect(await client.imported(text)).toMatchObject({ created: 252 });
    client.nodes.group("full").refusals = 1;
    const response = await client.import(text, "", {}, "full");
    expect(response.status).toBe(507);
    // The first hundred were refused, and that stops the others of the same call.
    expect((await response.json<{ error: Json }>()).error).toMatchObject({
      code: "store_full",
      ambiguous: false,
      imported: 0,
    });
  });

  test("leaves existing keys as they are if asked", async () => {
    const { client, text } = await exported();
    await client.put("/v1/groups/copy/kv/k000001", "mine");
    const dry = { keys: 252, created: 251, replaced: 0, skipped: 1, dry_run: true };
    expect(await client.imported(text, "?if_absent=true&dry_run=true")).toMatchObject(dry);
    expect(await client.imported(text, "?if_absent=true")).toMatchObject({ created: 251, replaced: 0, skipped: 1 });
    expect(await (await client.get("/v1/groups/copy/kv/k000001")).text()).toBe("mine");
    expect(await client.imported(text, "?dry_run=true")).toMatchObject({ created: 0, replaced: 252, dry_run: true });
    expect(await client.imported(text)).toMatchObject({ created: 0, replaced: 252 });
  });

  test("writes the last value of a key that a dump has several times", async () => {
    const client = new BackupClient();
    const lines = Array.from({ length: 300 }, (_, at) => `{"key":"k${at % 3}","value":"${at}"}`);
    expect(await client.imported(lines.join("\n"))).toMatchObject({ keys: 300, created: 3, replaced: 297 });
    expect(await (await client.get("/v1/groups/copy/kv/k1")).text()).toBe("298");
  });

  test("gives keys what was left of their lifetimes, and several of one lease another one together", async () => {
    const client = new BackupClient();
    const lease = await (await client.send("POST", "/v1/leases?ttl=10m")).json<{ id: string }>();
    await client.put("/v1/kv/own?ttl=1h", "1");
    await client.put("/v1/kv/short?ttl=2m", "1");
    for (const key of ["l/1", "l/2"]) await client.put(`/v1/kv/${key}?lease=${lease.id}`, key);
    client.group.advance(60_000);
    await client.delete("/v1/kv/none");
    const text = await client.export();
    expect(await client.imported(text)).toMatchObject({ created: 4 });
    const copy = client.nodes.group("copy");
    copy.advance(61_000);
    expect((await client.get("/v1/groups/copy/kv/short")).status).toBe(404);
    const leases = await (await client.get("/v1/groups/copy/leases")).json<{ leases: { id: string }[] }>();
    expect(leases.leases.length).toBe(1);
    expect(leases.leases[0]?.id).not.toBe(lease.id);
    copy.advance(9 * 60_000);
    const { items } = await (await client.get("/v1/groups/copy/kv")).json<{ items: Json[] }>();
    expect(items).toMatchObject([{ key: "own" }]);
  });

  test.each([
    ["", "The body is empty. It must be an export of this API, or a dump of Workers KV, Consul or etcd."],
    [
      "key,value\na,1\n",
      "a dump of Workers KV, Consul or etcd, in JSON. `raftctl import` reads tables and .env files.",
    ],
    ['{"key":"a"}', "Line 1.value is required."],
    ['{"key":"a","value":"1"}{"key":"b","value":"2"}', "Line 1 has several entries. Write one on each line"],
    ["--x\r\nContent-Disposition: form-data", "Send the file alone, as with curl's --data-binary"],
    ['\n{"key":"a","value":"1"}\n{"key":"","value":"1"}', "Line 3.key must be 1 to 2048 bytes long."],
    [
      `{"key":"a","value":"${"x".repeat(1.5 * 1024 * 1024 + 1)}"}`,
      '1572864 bytes long. These keys have larger ones: "a".',
    ],
    ['{"key":"a","value":"?","encoding":"base64"}', "Line 1.value must be base64."],
  ])("refuses %.40j", async (body, message) => {
    const response = await new BackupClient().import(body);
    expect(response.status).toBe(400);
    expect(await messageOf(response)).toContain(message);
  });

  test("refuses bytes that are no text, instead of replacing them", async () => {
    const body = new Uint8Array([...new TextEncoder().encode('{"key":"a","value":"'), 0xff, 0x22, 0x7d]);
    expect(await messageOf(await new BackupClient().import(body))).toContain("The body must be UTF-8.");
  });
});

test("several exports in one file are refused where their keys or leases would become one", async () => {
  const client = new BackupClient();
  const exportOf = async (group: string, prefix: string): Promise<string> => {
    await client.send("POST", `/v1/groups/${group}/leases?ttl=1h&id=7`);
    await client.put(`/v1/groups/${group}/kv/${prefix}1?lease=7`, prefix);
    return await (await client.get(`/v1/groups/${group}/export?prefix=${prefix}`)).text();
  };
  const [users, orders, other] = [await exportOf("x", "u/"), await exportOf("x", "o/"), await exportOf("y", "y/")];
  expect(await client.imported(users + orders)).toMatchObject({ created: 2, verified: true });
  expect(await messageOf(await client.import(users + orders, "?prefix=old/"))).toContain("different prefixes");
  expect(await messageOf(await client.import(users + other))).toContain("a lease with the same id");
});

test.each([
  ["joined exports", ["1h", "5s"], /./],
  ["joined exports", ["5s", "1h"], /./],
  ["lines", ["1h", "5s"], /^\{"key"/],
])("in %s, the keys of two leases with one id keep their own times: %j", async (_, ttls, kept) => {
  const client = new BackupClient();
  let dump = "";
  for (const ttl of ttls) {
    await client.send("POST", `/v1/leases?ttl=${ttl}&id=7`);
    for (const key of ["a", "b"]) await client.put(`/v1/kv/${ttl}/${key}?lease=7`, "1");
    dump += await (await client.get("/v1/export")).text();
    await client.send("DELETE", "/v1/leases/7");
  }
  const lines = dump.split("\n").filter((line) => kept.test(line));
  expect(await client.imported(lines.join("\n"))).toMatchObject({ created: 4 });
  expect(await (await client.get("/v1/groups/copy/leases")).json()).toMatchObject({ leases: [{}, {}] });
  client.nodes.group("copy").advance(60_000);
  expect(await client.pairs("copy")).toEqual(["1h/a=1", "1h/b=1"]);
});

test("another dump with the same idempotency key is refused before any of its keys is written", async () => {
  const client = new BackupClient();
  const once = { "idempotency-key": "restore-1" };
  await client.imported('{"key":"a","value":"1"}', "", once);
  const other = Array.from({ length: 250 }, (_, at) => JSON.stringify({ key: `b${at}`, value: "2" })).join("\n");
  const error = { code: "idempotency_key_reused", ambiguous: false, imported: 0 };
  expect(await (await client.import(other, "", once)).json()).toMatchObject({ error });
  expect(await client.pairs("copy")).toEqual(["a=1"]);
});

test("a lease that a refused import has left does not shorten the keys of the next one", async () => {
  const client = new BackupClient();
  const dumpWith = (ttlMs: number): string => JSON.stringify({ key: "a", value: "1", lease: "7", ttl_ms: ttlMs });
  const quota = { name: "small", role: "writer", groups: ["*"], quotas: { keys: 1 } };
  const { token } = await (await client.send("POST", "/v1/tokens", { body: JSON.stringify(quota) })).json<Json>();
  const headers = { "idempotency-key": "restore-1", authorization: `Bearer ${String(token)}` };
  expect((await client.import(`${dumpWith(8000)}\n{"key":"b","value":"2"}`, "", headers)).status).toBe(429);
  await client.imported(dumpWith(3_600_000), "", headers);
  client.nodes.group("copy").advance(60_000);
  expect(await client.pairs("copy")).toEqual(["a=1"]);
});

describe("an import that a quota refuses", () => {
  const lineOf = (key: string, lease: string): string => JSON.stringify({ key, value: "1", lease, ttl_ms: 60_000 });

  async function withQuota(client: BackupClient, keys: number): Promise<Record<string, string>> {
    const body = JSON.stringify({ name: "small", role: "writer", groups: ["*"], prefixes: ["k"], quotas: { keys } });
    const { token } = await (await client.send("POST", "/v1/tokens", { body })).json<Json>();
    return { "idempotency-key": "restore-1", authorization: `Bearer ${String(token)}` };
  }

  const leasesOf = async (client: BackupClient): Promise<Json[]> =>
    (await (await client.get("/v1/groups/copy/leases")).json<{ leases: Json[] }>()).leases;

  test("leaves only the leases of the keys that it has written", async () => {
    const client = new BackupClient();
    const lines = Array.from({ length: 103 }, (_, at) => lineOf(`k${at}`, String(Math.max(100, at))));
    expect((await client.import(lines.join("\n"), "", await withQuota(client, 100))).status).toBe(429);
    expect(await client.pairs("copy")).toHaveLength(100);
    expect(await leasesOf(client)).toHaveLength(1);
  });

  test.each([1, 101])("gives %i keys their whole lifetime when it is repeated", async (length) => {
    const client = new BackupClient();
    const headers = await withQuota(client, length);
    const dump = Array.from({ length }, (_, at) => lineOf(`k${at}`, "7")).join("\n");
    await client.put("/v1/groups/copy/kv/k", "1");
    expect((await client.import(dump, "", headers)).status).toBe(429);
    client.nodes.group("copy").advance(50_000);
    await client.delete("/v1/groups/copy/kv/k");
    await client.imported(dump, "", headers);
    client.nodes.group("copy").advance(50_000);
    expect(await client.pairs("copy")).toHaveLength(length);
  });

  test("takes no keys from a concurrent repetition by revoking their lease", async () => {
    const client = new BackupClient();
    const { faults: faulty } = client.nodes.group("copy");
    const revoking = on(internalPath.proposeAll, async (_, proceed) => {
      faulty.clear();
      const response = proceed();
      const [lease] = await leasesOf(client);
      expect((await client.delete(`/v1/groups/copy/leases/${String(lease?.["id"])}`)).status).toBe(200);
      return response;
    });
    faulty.set("n1", revoking);
    const lines = Array.from({ length: 101 }, (_, at) => lineOf(`k${at}`, "7"));
    expect(await client.imported(lines.join("\n"))).toMatchObject({ created: 101, expired: 0 });
  });
});

test.each(["", "&dry_run=true"])("with if_absent a deletion counts as skipped %s", async (more) => {
  const client = new BackupClient();
  await client.imported('{"key":"a","value":"1"}');
  expect(await client.imported('{"key":"a","deleted":true}', `?if_absent=true${more}`)).toMatchObject({
    skipped: 1,
    expired: 0,
  });
  expect(await client.pairs("copy")).toEqual(["a=1"]);
});
