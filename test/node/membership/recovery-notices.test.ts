/** Notices of a recovery: their receivers, and when they end. */

import { expect, test } from "vitest";
import { MembershipStorage } from "../../../src/node/membership/membership-storage.ts";
import { RecoveryNotices } from "../../../src/node/membership/recovery-notices.ts";
import type { CallAnswer } from "../../../src/node/transport/transport.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const settled = (): Promise<void> => new Promise((resolve) => void setTimeout(resolve, 0));

test("each former member is called until it answers, through restarts and not all the time", async () => {
  const storage = new MembershipStorage(new NodeSql());
  storage.saveRecovery({ made: null, untold: ["n2", "n3", "n4"] });
  const results: Record<string, CallAnswer["result"]> = { n2: "refused", n3: "timeout", n4: "ok" };
  const called: string[] = [];
  const begin = (): RecoveryNotices =>
    new RecoveryNotices(storage, {
      recoveredAtMs: 0,
      isMember: () => true,
      arm: () => undefined,
      call: async (to) => {
        called.push(to);
        return { result: results[to]!, detail: "", messages: [] };
      },
    });
  const notices = begin();
  notices.send(0);
  notices.send(1);
  await settled();
  notices.send(999);
  expect(called.splice(0)).toEqual(["n2", "n3", "n4"]);
  notices.send(1000);
  await settled();
  begin().send(0);
  await settled();
  expect(called.splice(0)).toEqual(["n3", "n3"]);
  results["n3"] = "refused";
  notices.send(2000);
  await settled();
  notices.send(9000);
  begin().send(0);
  expect(called).toEqual(["n3"]);
});

test("a recovery that an earlier release made is announced once, too", () => {
  const storage = new MembershipStorage(new NodeSql());
  storage.saveMissingRecovery(["n2"]);
  expect(storage.recovery().untold).toEqual(["n2"]);
  storage.saveRecovery({ made: null, untold: [] });
  storage.saveMissingRecovery(["n2"]);
  expect(storage.recovery().untold).toEqual([]);
});
