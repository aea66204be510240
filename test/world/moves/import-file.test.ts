/** Tests that `raftctl import` writes its keys in transactions, and still reports the outcome of each. */

import { writeFileSync } from "node:fs";
import { expect, test, vi } from "vitest";
import type { RaftClient } from "../../../src/client/index.ts";
import { atSite } from "./scene.ts";

function fileOf(folder: string, count: number, more: (at: number) => object): string {
  const rows = Array.from({ length: count }, (_, at) => ({ key: `a/${1000 + at}`, value: `${at}`, ...more(at) }));
  writeFileSync(`${folder}/keys.ndjson`, rows.map((row) => JSON.stringify(row)).join("\n"));
  return `${folder}/keys.ndjson`;
}

async function valuesOf(raft: RaftClient): Promise<string[]> {
  const values: string[] = [];
  for await (const entry of raft.list({ prefix: "" })) values.push(entry.text());
  return values;
}

test("an import keeps an idempotency key for a hundred keys, and each key keeps its value and lifetime", () =>
  atSite(async (site, folder) => {
    const raft = site.connect({ token: "root" });
    const file = fileOf(folder, 250, (at) => (at % 2 === 0 ? { ttl_ms: 60_000 } : {}));
    expect(await site.raftctl(`import ${file} --yes`)).toContain("250 keys stored");
    expect(await valuesOf(raft)).toEqual(Array.from({ length: 250 }, (_, at) => `${at}`));
    const { sql } = site.object(`default/${site.leader()}`);
    expect(sql.exec("SELECT 1 FROM kv_remembered").toArray()).toHaveLength(3);
    await site.sleep(120_000);
    await raft.put("a/1001", "changed");
    expect(await site.raftctl(`import ${file} --yes --keep-existing`)).toContain("125 keys stored, 125 kept");
    expect(await raft.getText("a/1001")).toBe("changed");
  }));

test("a key that is refused fails alone, and the error names its line", () =>
  atSite(async (site, folder) => {
    const [, token] = /"token":\s*"([^"]+)"/.exec(
      await site.raftctl("token create a --role writer --prefix a/ --json"),
    )!;
    const file = fileOf(folder, 250, (at) => (at === 149 ? { key: "b/other" } : {}));
    const fetch = site.fetch.bind(site);
    const asToken = vi.spyOn(site, "fetch").mockImplementation((url, init) => {
      const headers = new Headers(init?.headers);
      headers.set("authorization", `Bearer ${token}`);
      return fetch(url, { ...init, headers: Object.fromEntries(headers) });
    });
    await expect(site.raftctl(`import ${file} --yes`)).rejects.toThrow(/Line 150: /);
    asToken.mockRestore();
    expect(await valuesOf(site.connect({ token: "root" }))).toHaveLength(249);
  }));
