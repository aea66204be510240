/** Compares responses to random calls with those of a real etcd, if it is installed; `scripts/compare-etcd.ts` makes long runs. */

import { expect, test } from "vitest";
import { compareWithEtcd } from "./compare.ts";
import { hint, isInstalled, startEtcd } from "./etcd-server.ts";

test.skipIf(!isInstalled)(`random calls get the responses of etcd${isInstalled ? "" : `. ${hint}`}`, async () => {
  const etcd = await startEtcd();
  try {
    expect(await compareWithEtcd(etcd.url, 1, 300)).toBeUndefined();
  } finally {
    etcd.stop();
  }
});
