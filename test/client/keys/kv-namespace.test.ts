/** Tests the types of `kvNamespace` for the bindings that `wrangler types` declares. */

import { expect, expectTypeOf, test } from "vitest";
import type { KvNamespace } from "../../../src/store/binding/kv-namespace.ts";
import { kvNamespace } from "../../../src/client/index.ts";

test("a service binding becomes a KVNamespace, whether or not its type names the entrypoint", async () => {
  const binding: unknown = { get: async (key: string) => `value of ${key}` };
  const [plain, named] = [kvNamespace(binding as Service), kvNamespace(binding as Service<typeof KvNamespace>)];
  expectTypeOf(await plain.get<number>("a", "json")).toEqualTypeOf<number | null>();
  expectTypeOf(await named.get("a")).toEqualTypeOf<string | null>();
  const all: KVNamespace[] = [plain, named, kvNamespace(binding as KVNamespace)];
  for (const kv of all) expect(await kv.get("a")).toBe("value of a");
});
