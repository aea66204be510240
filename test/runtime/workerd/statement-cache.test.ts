/** The statements that workerd keeps for an object. */

import { runInDurableObject } from "cloudflare:test";
import { expect, test, vi } from "vitest";
import { StatementCache } from "../../../src/node/storage/statement-cache.ts";
import { TestGroup } from "./test-group.ts";

test("different texts count up to the runtime's limit, and texts of that length displace them", async () => {
  await runInDurableObject(new TestGroup().stub("n1"), (_, { storage }) => {
    const cache = new StatementCache(storage.sql);
    const run = (count: number, different: number): number => {
      for (let at = 0; at < count; at += 1) cache.exec(`SELECT ${at % different}`.padStart(1024)).toArray();
      return cache.cachedBytes / 2048;
    };
    expect([run(100, 1), run(200, 100), run(2000, 2000)]).toEqual([0, 76, 1000]);
    const open = cache.exec("SELECT 1 AS n UNION SELECT 2");
    const exec = vi.spyOn(storage.sql, "exec");
    cache.trimCache();
    expect(exec).toHaveReturnedTimes(exec.mock.calls.length);
    expect([...new Set(exec.mock.calls.map(([text]) => text))].join("")).toHaveLength(1024 * 1024);
    expect([cache.cachedBytes, open.toArray()]).toEqual([0, [{ n: 1 }, { n: 2 }]]);
  });
});
