/** Tests in workerd, whose query plans can differ from those of Node.js, that no statement on a hot path scans a table. */

import { test } from "vitest";
import { repeat } from "../../../harness/repeat.ts";
import type { Statement } from "../../meter/meter.ts";
import { startMetered } from "../../meter/metered-worker.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const soonCompacted = { RAFT_HISTORY: { keepRevisions: 40 }, RAFT_LOG: { keepEntries: 40 } };
/** Some tables never have more rows than these, such as a node's state. The calls fill the others beyond that. */
const fewRows = 5;

/** Each must delete rows from these tables, which shows that it has reached expiry and compaction. */
const cases = [
  { kind: "store", actions: ["write", "read", "mixed"], deletesFrom: ["raft_log", "kv_revisions", "kv_leases"] },
  { kind: "machine", actions: ["write", "writeWithKey", "read"], deletesFrom: ["raft_log", "replicated_calls"] },
  {
    kind: "class",
    actions: ["write", "read", "writeWrapped", "readWrapped", "rotate"],
    deletesFrom: ["raft_log", "replicated_calls", "replicated_values"],
  },
] as const;

function isScan([text, { plan, mostRead }]: [string, Statement]): boolean {
  // Such a statement uses each row that it passes, and stops at its limit. The nodes compare their data in such pages.
  const isPage = /\bLIMIT\b/.test(text) && !/\bWHERE (?!1 )/.test(text) && !plan.join().includes("TEMP B-TREE");
  // The schema and the record of members do not grow with the calls, and the other sources are a statement's own values.
  const ofTable = /^SCAN (?!sqlite_schema|raft_member|\(subquery|CONSTANT ROW|\S+ (?:VIRTUAL TABLE|VALUES CLAUSE))/;
  return mostRead > fewRows && !isPage && plan.some((step) => ofTable.test(step));
}

test.concurrent.for(cases)(
  "no write, read, expiry or compaction of a $kind scans a table",
  async ({ kind, actions, deletesFrom }, { expect, onTestFinished }) => {
    const worker = await startMetered(kind, { root: projectPath }, soonCompacted);
    onTestFinished(worker.stop);
    let number = 0;
    const call = (action: string): Promise<string> => worker.send(`/${action}/one/${number++}`);
    const use = async (): Promise<void> => {
      for (const action of actions) {
        await repeat(8, 1, () => call(action));
        await repeat(48, 16, () => call(action));
      }
    };
    await use();
    await worker.skipDay();
    const statements = Object.entries((await worker.count(use)).statements);

    expect(statements.filter(isScan)).toEqual([]);
    // A node reads its schema when it starts, but not for a call.
    const ofSchema = statements.filter(([text, { runs }]) => text.includes("sqlite_schema") && runs >= 8 + 48);
    expect(ofSchema).toEqual([]);
    const emptied = statements.map(([text, { written }]) => written > 0 && /DELETE FROM (\w+)/.exec(text)?.[1]);
    expect(emptied).toEqual(expect.arrayContaining([...deletesFrom]));
  },
);
