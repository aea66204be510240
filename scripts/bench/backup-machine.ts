/** A state machine of any size, and a Worker that backs it up with the lines of docs/raft/state-machines.md. */

import { sha256 } from "../../src/support/bytes/digest.ts";
import {
  allTables,
  type Env,
  exactlyOnce,
  raftGroup,
  ReplicatedObject,
  type Sql,
  type StateMachine,
} from "../../src/index.ts";
import { recoveryConfirmation } from "../../src/node/protocol/membership.ts";

type Item = { id: number; count: number; picture: string };

/** A megabyte. */
const sliceRows = 1000;
const grow = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${sliceRows})
  INSERT INTO items (count, picture) SELECT 0, printf('%0500d%0500d', i, (SELECT count(*) FROM items)) FROM n`;
const statements: Readonly<Record<string, string>> = {
  grow,
  // Counts at both ends of the table. The two differ in an export that mixes moments.
  count: "UPDATE items SET count = count + 1 WHERE id IN (1, (SELECT max(id) FROM items))",
  damage: `UPDATE items SET picture = '' WHERE id % 1000 = 7; ${grow}`,
};
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** A local cluster knows the class of its nodes by this name. */
export class KeyValueNode extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    sql.exec(
      "CREATE TABLE IF NOT EXISTS items (id INTEGER PRIMARY KEY, count INTEGER NOT NULL, picture TEXT NOT NULL)",
    );
    const slice = "SELECT * FROM items WHERE id > ? ORDER BY id LIMIT ?";
    return exactlyOnce(sql, {
      tables: allTables(sql),
      apply: (commands) =>
        commands.map(({ command }) =>
          encoder.encode(`${sql.exec(statements[decoder.decode(command)] ?? "SELECT 1").rowsWritten}`),
        ),
      query: (after) =>
        encoder.encode(JSON.stringify(sql.exec(slice, Number(decoder.decode(after)), sliceRows).toArray())),
    });
  }
}

async function run(step: string, env: Env & { readonly RAFT_BACKUPS: R2Bucket }): Promise<unknown> {
  const group = raftGroup(env.RAFT_NODE, "cart");
  if (step === "export") return await group.$admin.exportTo(env.RAFT_BACKUPS, "cart");
  if (step === "restore") {
    return await group.$admin.restoreFrom(env.RAFT_BACKUPS, "cart", { confirm: recoveryConfirmation });
  }
  if (step in statements) return (await group.propose(step)).length;
  if (step !== "content") return null;
  const slice = async (after = 0) => JSON.parse(decoder.decode(await group.query(`${after}`))) as Item[];
  const content = { digest: "", counts: [] as number[] };
  for (let items = await slice(); items.length > 0; items = await slice(items.at(-1)?.id)) {
    content.digest = (await sha256(content.digest + items.map(({ id, picture }) => `${id} ${picture}`).join())).toHex();
    content.counts.push(...items.map(({ count }) => count).filter((count) => count > 0));
  }
  return content;
}

export default {
  async fetch({ url }: Request, env: Env & { readonly RAFT_BACKUPS: R2Bucket }): Promise<Response> {
    return await run(new URL(url).pathname.slice(1), env).then(
      (result) => Response.json(result ?? null),
      (error: unknown) => new Response(String(error), { status: 500 }),
    );
  },
};
