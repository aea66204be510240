/** Tests the warnings about the first code that comes to mind. */

import { expect, test, vi } from "vitest";
import { z } from "zod";
import type { RaftClient, Transaction } from "../../../../src/client/index.ts";
import { withoutAsyncStorage } from "../../../harness/without-async-storage.ts";
import { onStage } from "../stage.ts";

/** An isolate prints each warning once, so the work gets a new one. */
async function warningsOf(work: (raft: RaftClient) => Promise<void>): Promise<string[]> {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  try {
    await onStage({ isolates: 0 }, ({ other }) => other.request(() => work(other.modules.connect(other.env.RAFT))));
    return warn.mock.calls.map(String);
  } finally {
    warn.mockRestore();
  }
}

test.each([
  [{ ttlMs: null }, "`ttlMs` is null", true],
  [{ expiresAt: null }, "`expiresAt` is null", true],
  [{ ttlMs: Infinity }, null, false],
  [{ ttlMs: null, lease: null }, null, false],
  [{ ttlMs: undefined }, null, true],
])("an update with %o is refused for %s, and keeps the TTL: %s", async (options, refusal, isKept) => {
  for (const isInTransaction of [false, true]) {
    const warnings = await warningsOf(async (raft) => {
      const seats = raft.collection("seats/", z.string());
      await seats.put("A1", "held", { ttlMs: 600_000 });
      const update = isInTransaction
        ? raft.transaction((tx) => seats.in(tx).update("A1", () => "sold", options as never))
        : raft.update("seats/A1", () => "sold", options as never);
      expect(
        await update.then(
          () => null,
          (error: unknown) => /`.*?` is null/.exec(String(error))?.[0],
        ),
      ).toBe(refusal);
      expect((await seats.getTtl("A1")) !== Infinity).toBe(isKept);
    });
    expect(warnings).toEqual([]);
  }
});

test("without AsyncLocalStorage, a transaction warns if its function never uses `tx`, and returns its result", async () => {
  withoutAsyncStorage();
  const warnings = await warningsOf(async (raft) => {
    await raft.put("seat", "held");
    expect(await raft.transaction(() => raft.getText("seat"))).toBe("held");
  });
  expect(warnings).toEqual([expect.stringContaining("did not use `tx`")]);
});

test("a transaction does not warn after any one call of `tx`, or if its function throws", async () => {
  withoutAsyncStorage();
  const warnings = await warningsOf(async (raft) => {
    const seats = raft.collection("seats/", z.string());
    const uses: ((tx: Transaction) => unknown)[] = [
      (tx) => tx.get("a"),
      (tx) => tx.list({ maxEntries: 0 }),
      (tx) => tx.delete("a"),
      (tx) => tx.put("a", new Blob([])),
      (tx) => seats.in(tx).update("none", (seat) => seat),
    ];
    for (const use of uses) await raft.transaction(use);
    await expect(raft.transaction(() => Promise.reject(new Error("No seat.")))).rejects.toThrow("No seat.");
  });
  expect(warnings).toEqual([]);
});
