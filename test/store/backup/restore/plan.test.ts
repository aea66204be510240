/** Plans restores without HTTP. */

import { expect, test } from "vitest";
import { runBackups } from "../../../../src/store/backup/archive/schedule.ts";
import { executeRestore } from "../../../../src/store/backup/restore/execute.ts";
import { planRestore } from "../../../../src/store/backup/restore/plan.ts";
import type { RestoreRequest } from "../../../../src/store/backup/restore/request.ts";
import { encodeText } from "../../../../src/support/bytes/records.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { StoreClient } from "../../../../src/store/service/store.ts";
import { storeTarget } from "../../../../src/store/service/store-target.ts";
import { putOperation, single } from "../../../../src/store/model/operations.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { fakeBucket } from "../fake-bucket.ts";

const all = new Uint8Array(0);
const choices = {
  only: all,
  prefix: all,
  ifAbsent: false,
  exact: false,
  allowsEmpty: false,
  dryRun: false,
  leaseTtlMs: null,
};

/** The default group, with backups of its revisions 2 and 3. */
async function backedUp() {
  const [nodes, cluster] = [new FakeNamespace(["n1"]), new ClusterClient()];
  const env = nodes.env({ RAFT_BACKUPS: fakeBucket(), RAFT_ACCESS: { createGroupsByUse: false } });
  const [from, into] = [storeTarget(env, "default"), storeTarget(env, "copy")];
  const save = async (key: string): Promise<void> => {
    await new StoreClient(cluster, from).txn(single(putOperation({ key: encodeText(key), value: encodeText("1") })));
    await runBackups(env);
  };
  await save("a");
  await save("b");
  const plan = (given: Partial<RestoreRequest>) =>
    planRestore(cluster, {
      from,
      into,
      wanted: {},
      choices,
      former: false,
      acceptsLoss: false,
      ifBehind: false,
      revivesTokens: false,
      once: null,
      identity: [],
      ...given,
    });
  return { from, save, plan, callsToTarget: () => nodes.calls.filter(({ group }) => group === "copy") };
}

test("takes the newest state or the wanted one, and leaves the target as it is", async () => {
  const { plan, from } = await backedUp();
  expect(await plan({})).toMatchObject({ moment: { revision: 3 }, isInPlace: false, mayCreate: true });
  expect(await plan({ wanted: { revision: 2 } })).toMatchObject({ moment: { revision: 2 }, before: { revision: 1 } });
  expect(await plan({ into: from })).toMatchObject({ isInPlace: true, mayCreate: false, before: { keys: 2 } });
});

test("calls no node of a new group for a refusal or a dry run", async () => {
  const { plan, callsToTarget } = await backedUp();
  for (const wanted of [{ revision: 99 }, { timeMs: 1 }]) {
    await expect(plan({ wanted, once: { key: "k", session: "" } })).rejects.toMatchObject({ code: "not_found" });
  }
  expect(await plan({ choices: { ...choices, dryRun: true } })).toMatchObject({ before: null });
  expect(callsToTarget()).toEqual([]);
});

test("a repetition keeps the state of its first attempt, and another request does not", async () => {
  const { plan, save } = await backedUp();
  const once = { key: "k", session: "" };
  const { report } = await executeRestore(await plan({ once }), new AbortController().signal);
  expect(await report).toMatchObject({ created: 2, verified: true });
  await save("c");
  expect(await plan({ once })).toMatchObject({ moment: { revision: 3 } });
  expect(await plan({ once, identity: ["other"] })).toMatchObject({ moment: { revision: 4 }, earlier: null });
});
