/** Reads the tables of a replicated object at its nodes. */

import { runInDurableObject } from "cloudflare:test";
import { expect } from "vitest";
import { exactRows } from "../../classes/copies.ts";

/**
 * Returns the rows after all calls that have returned, and expects each node to have them. The leader answers a call before it applies it,
 * so all nodes can have the same earlier state for a moment.
 */
export async function rowsOf(namespace: unknown, name: string): Promise<readonly string[]> {
  const onAll = <Result>(read: (sql: SqlStorage) => Result): Promise<Result[]> =>
    Promise.all(
      ["n1", "n2", "n3"].map((node) => {
        const stub = (namespace as DurableObjectNamespace).getByName(`${name}/${node}`);
        return runInDurableObject(stub, (_, { storage }) => read(storage.sql));
      }),
    );
  const indexes = (query: string): Promise<number[]> => onAll((sql) => sql.exec<{ at: number }>(query).one().at);
  const lastIndex = Math.max(...(await indexes("SELECT ifnull(max(last_index), 0) AS at FROM raft_log")));
  const applied = async (): Promise<number> =>
    Math.min(...(await indexes("SELECT applied_index AS at FROM raft_state")));
  await expect.poll(applied).toBeGreaterThanOrEqual(lastIndex);
  const [first = [], ...others] = await onAll(exactRows);
  expect(others).toEqual([first, first]);
  return first;
}
