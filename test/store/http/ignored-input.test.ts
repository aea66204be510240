/** The law of requests, for each operation of the OpenAPI document: what it does not describe is refused by its name. */

import * as fc from "fast-check";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { describeOperations } from "../../../src/deployment/openapi/document.ts";
import { queryOf } from "../../../src/store/http/openapi/schema.ts";
import { fakeBucket } from "../backup/fake-bucket.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { unknownNames } from "../../harness/unknown-names.ts";
import { TestClient } from "./client.ts";

beforeEach(() => void vi.spyOn(console, "log").mockReturnValue());

const client = new TestClient(new FakeNamespace(), { RAFT_BACKUPS: fakeBucket() });
const created = await client.send("POST", "/v1/tokens", { body: '{"name":"a","role":"reader"}' });
const { id } = await created.json<{ id: string }>();

/** Returns the message of the refusal, after checking that no node has received a command. */
async function refusalOf(method: string, path: string, body?: string): Promise<string> {
  const logs = (): number[] => ["default", "_system"].map((name) => client.nodes.group(name).index);
  const before = logs();
  const response = await client.send(method, path.replace("{token}", id), body === undefined ? {} : { body });
  if (response.status !== 400) return `status ${response.status}`;
  expect(logs()).toEqual(before);
  return (await response.json<{ error: { message: string } }>()).error.message;
}

// A probe may add parameters to `/healthz` and `/readyz`.
describe.each(describeOperations().filter(({ path }) => !["/healthz", "/readyz"].includes(path)))(
  "$method $path",
  (operation) => {
    const { method, body, resource } = operation;
    const revert = operation.id === "revertKey" ? "revert=1" : "";
    const path = `${resource.scope === "root" ? "" : "/v1"}${operation.path.replaceAll(/\{(?!token)\w+\}/g, "7")}?${revert}`;
    const parameters = Object.keys(queryOf(operation));
    const json = body?.content["application/json"];

    test("refuses an unknown parameter", async () => {
      const law = fc.property(unknownNames(parameters), async (name) => {
        const expected = parameters.length === 0 ? "takes no parameters" : `Unknown parameter ${name}`;
        expect(await refusalOf(method, `${path}&${name}=1`)).toContain(expected);
      });
      await fc.assert(law, { numRuns: 8 });
    });

    // In Node, a GET can't have a body. Other bodies than JSON are values or lines.
    if (method === "GET" || (body !== undefined && json === undefined)) return;
    test("refuses an unknown field of a body", async () => {
      const law = fc.property(unknownNames(Object.keys(json?.schema["properties"] ?? {})), async (name) => {
        expect(await refusalOf(method, path, JSON.stringify({ [name]: 1 }))).toContain(name);
      });
      await fc.assert(law, { numRuns: 8 });
    });
  },
);

test.each(["{}", "null", '""', " "])(
  "the body %j counts as none, because some clients always send one",
  async (body) => {
    expect(await refusalOf("DELETE", "/v1/kv?prefix=a", body)).toBe("status 200");
  },
);

test.each([
  ["end", { delete: { start: "a", end: null } }],
  ["start", { delete: { start: null, end: "a" } }],
  ["by", { increment: { key: "a", by: null } }],
  ["min", { increment: { key: "a", min: null } }],
  ["max", { increment: { key: "a", max: null } }],
])("null as %s is refused in %j", async (name, operation) => {
  expect(await refusalOf("POST", "/v1/txn", `{"then":[${JSON.stringify(operation)}]}`)).toContain(`.${name} `);
});

test("a generated client may send null for the ways of selecting keys that it does not use", async () => {
  const body = '{"if":null,"then":[{"delete":{"key":"a","prefix":null,"start":null,"end":null}}]}';
  expect(await refusalOf("POST", "/v1/txn", body)).toBe("status 200");
});
