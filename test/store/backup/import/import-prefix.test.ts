/** The prefix that an import gives to the keys. */

import { expect, test } from "vitest";
import type { ErrorBody } from "../../http/client.ts";
import { BackupClient } from "../backup-client.ts";

test("a prefix with which a key would be too long is refused with the reason", async () => {
  const body = '{"key":"a","value":"1"}\n{"key":"abc","value":"1"}';
  const response = await new BackupClient().send("POST", `/v1/import?prefix=${"p".repeat(2046)}`, { body });
  const { error } = await response.json<ErrorBody>();
  expect([response.status, error.code]).toEqual([400, "invalid_parameter"]);
  expect(error.message).toContain("2049 bytes with this prefix");
});

test("an empty prefix in place of that of an export is refused before it overwrites the source", async () => {
  const client = new BackupClient();
  await client.put("/v1/kv/shop/a", "old");
  const [part, whole] = [await client.export("?prefix=shop/"), await client.export()];
  await client.put("/v1/kv/shop/a", "new");
  const { error } = await (await client.import(part, "?prefix=", {}, "default")).json<ErrorBody>();
  expect([error.code, await client.pairs()]).toEqual(["invalid_parameter", ["shop/a=new"]]);
  expect(await client.imported(whole, "?prefix=")).toMatchObject({ created: 1 });
});
