/** Tests that each address reads JSON in UTF-8, and names the cause for other bytes. */

import { deflateSync, gzipSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import { type ErrorBody, TestClient } from "../client.ts";
import { linesOf } from "../../../../src/store/http/body/body-text.ts";

type Bytes = Uint8Array<ArrayBuffer>;

const utf8 = (text: string): Bytes => Uint8Array.from(new TextEncoder().encode(text));
const latin1 = (text: string): Bytes => Uint8Array.from(text, (one) => one.charCodeAt(0));

function utf16(text: string, isLittle: boolean): Bytes {
  const view = new DataView(new ArrayBuffer(text.length * 2));
  for (let at = 0; at < text.length; at++) view.setUint16(at * 2, text.charCodeAt(at), isLittle);
  return new Uint8Array(view.buffer);
}

type Saved = readonly [how: string, save: (text: string) => Bytes, headers: Record<string, string>];

const readable: readonly Saved[] = [
  ["UTF-8", utf8, {}],
  ["UTF-8 with a byte order mark", (text) => utf8(`\uFEFF${text}`), {}],
  ["gzip", (text) => Uint8Array.from(gzipSync(text)), { "content-encoding": "gzip" }],
  ["gzip that is not declared", (text) => Uint8Array.from(gzipSync(text)), {}],
  ["deflate", (text) => Uint8Array.from(deflateSync(text)), { "content-encoding": "deflate" }],
  ["UTF-8 that is declared as Latin-1", utf8, { "content-type": "text/plain;charset=ISO-8859-1" }],
];

const refused: readonly [...Saved, cause: RegExp][] = [
  [
    "Windows-1252",
    (text) => latin1(text.replace("{", '{"ö":1,')),
    { "content-type": "text/plain; charset=cp1252" },
    /must be UTF-8/,
  ],
  ["UTF-16 with a byte order mark", (text) => utf16(`\uFEFF${text}`, true), {}, /must be UTF-8/],
  ["UTF-16, big-endian", (text) => utf16(text, false), {}, /must be UTF-8/],
  ["a truncated character", (text) => utf8(`${text}é`).slice(0, -1), {}, /must be UTF-8/],
  ["what is only declared as deflate", utf8, { "content-encoding": "deflate" }, /ended early, or is damaged/],
  ["half of gzip", (text) => Uint8Array.from(gzipSync(text).subarray(0, 20)), {}, /ended early, or is damaged/],
  ["brotli", latin1, { "content-encoding": "br" }, /must be gzip, deflate or identity/],
  ["gzip twice", latin1, { "content-encoding": "gzip, gzip" }, /must be gzip, deflate or identity/],
  [
    "a name that an object has twice",
    (text) => utf8(text.replace("{", '{"é":1,"é":2,')),
    {},
    /An object has "é" twice/,
  ],
  ["a comment", (text) => utf8(`// ${text}`), {}, /Unexpected token '\/'|begins with "\/"/],
  ["a Markdown fence", (text) => utf8(`\`\`\`json\n${text}\n\`\`\``), {}, /Unexpected token '`'|begins with "`"/],
];

/** Every address with a JSON body, and a body with a character beyond ASCII where it takes one. */
const addresses = [
  ["/v1/txn", '{"then":[{"put":{"key":"é","value":"é"}}]}'],
  ["/v1/batch", '{"put":{"key":"é","value":"é"}}\n{"get":{"key":"é"}}\n'],
  ["/v1/get", '{"keys":["é"]}'],
  ["/v3/kv/range", '{"key":"w6k=","é":1}'],
  ["/v3/kv/txn", '{"success":[],"é":1}'],
] as const;

describe.each(addresses)("%s", (path, body) => {
  test.each(readable)("reads %s", async (_, save, headers) => {
    const client = new TestClient();
    const expected = await new TestClient().send("POST", path, { body });
    const response = await client.send("POST", path, { body: save(body), headers });
    expect([response.status, await response.text()]).toEqual([200, await expected.text()]);
  });

  test.each(refused)("names the cause for %s", async (_, save, headers, cause) => {
    const client = new TestClient();
    const response = await client.send("POST", path, { body: save(body), headers });
    expect(response.status).toBeGreaterThanOrEqual(400);
    const answer = await response.json<ErrorBody & { message?: string }>();
    expect(answer.message ?? answer.error.message).toMatch(cause);
    expect(client.nodes.calls).toEqual([]);
  });
});

describe("a stream of requests", () => {
  const path = "/v3/lease/keepalive";
  const body = '{"ID":7}\n{"ID":8}';

  /** Sends each byte alone. */
  function slowly(bytes: Bytes, headers: Record<string, string>): RequestInit {
    const stream = new ReadableStream<Uint8Array>({
      start(controller) {
        for (const byte of bytes) controller.enqueue(Uint8Array.of(byte));
        controller.close();
      },
    });
    return { body: stream, headers, duplex: "half" } as RequestInit;
  }

  test.each(readable)("is read from %s", async (_, save, headers) => {
    const response = await new TestClient().send("POST", path, slowly(save(body), headers));
    const lines = (await response.text()).trim().split("\n");
    expect(lines.map((line) => (JSON.parse(line) as { result: { ID: string } }).result.ID)).toEqual(["7", "8"]);
  });

  test.each(refused)("names the cause for %s", async (_, save, headers, cause) => {
    const response = await new TestClient().send("POST", path, slowly(save(body), headers));
    // Requests that were complete before the damage have their responses first.
    const last = (await response.text()).trim().split("\n").at(-1)!;
    const { error, message = error.message } = JSON.parse(last) as { error: { message: string }; message?: string };
    expect(message).toMatch(cause);
  });
});

test("the limit holds for the decompressed body", async () => {
  const body = gzipSync(" ".repeat(5 * 1024 * 1024));
  const headers = { "content-encoding": "gzip" };
  expect((await new TestClient().send("POST", "/v1/txn", { body, headers })).status).toBe(413);
});

test("a compressed value is refused wherever a value is the body", async () => {
  const client = new TestClient();
  const headers = { "content-encoding": "gzip" };
  for (const [method, path] of [
    ["PUT", "/v1/kv/a"],
    ["POST", "/v1/locks/a"],
    ["POST", "/v1/elections/a/campaign"],
    ["POST", "/v1/elections/a/proclaim?token=1"],
  ] as const) {
    expect((await client.send(method, path, { body: "x", headers })).status).toBe(415);
  }
  expect(client.nodes.calls).toEqual([]);
});

test("lines are counted before they are divided, and blank ones keep their numbers", () => {
  const expected = [
    { number: 2, line: " a\r" },
    { number: 5, line: "b" },
  ];
  expect(linesOf("\n a\r\n \n\nb\n\n", 2)).toEqual(expected);
  expect(linesOf("a\n\nb\nc", 2)).toBeUndefined();
  expect(linesOf("a\r\rb", 2, "\r")?.map(({ number }) => number)).toEqual([1, 3]);
});
