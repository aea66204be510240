/** The lease ids that different groups choose. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fingerprintBytes, type LeaseId, noLease } from "../../../../src/store/model/model.ts";
import { decisionRules, liveRules } from "../../../../src/store/model/rules.ts";
import { TestStore } from "../harness.ts";
import { put, txn } from "../requests.ts";

const event = fc.constantFrom("grant", "put", "raise", "recover", "restart");

/** Returns the ids that a group chooses. All groups get the same commands at the same times, but for their idempotency keys. */
function idsOf(name: string, isRecreated: boolean, events: readonly string[]): LeaseId[] {
  const store = new TestStore({ drawsLeaseIds: true, idempotencyKeys: 100 });
  if (isRecreated) store.machine.recreated(1.7e15);
  return ["put", ...events].flatMap((kind, at) => {
    const once = { key: `${name} ${at}`, session: "", fingerprint: new Uint8Array(fingerprintBytes) };
    const raised = kind === "raise" ? store.run({ kind, revision: 3.9e15 + at * 1e6 }).status : "timer";
    expect(raised).toBe("timer");
    if (kind === "recover") store.database.transaction(() => store.machine.recovered());
    if (kind === "recover" || kind === "restart") store.restart();
    if (kind !== "grant" && kind !== "put") return [];
    const body = kind === "put" ? txn([put("a", "", { ttlMs: 5000 })]) : grant;
    const result = store.run(body, 0, once);
    const [first] = result.status === "txn" ? result.txn.results : [];
    return result.status === "lease" ? result.id : first?.kind === "put" ? first.lease : [];
  });
}

const grant = { kind: "leaseGrant", id: noLease, ttlMs: 5000 } as const;

test("groups with the same history share no lease id, and each id fits a number", async () => {
  await fc.assert(
    fc.property(fc.boolean(), fc.array(event, { maxLength: 12 }), (isRecreated, events) => {
      const ids = ["one", "other", "third"].flatMap((name) => idsOf(name, isRecreated, events));
      expect(new Set(ids).size).toBe(ids.length);
      expect(ids.filter((id) => !Number.isSafeInteger(Number(id)))).toEqual([]);
    }),
    { numRuns: 30 },
  );
});

test("a lease of earlier rules stays valid, and the first new id is not predicted from their sequence", () => {
  const store = new TestStore({ drawsLeaseIds: true });
  store.rules = decisionRules;
  expect(store.run(grant)).toMatchObject({ id: "4503599627370496" });
  store.rules = liveRules;
  const first = store.run(txn([put("a", "", { ttlMs: 5000 })]));
  expect(first).not.toMatchObject({ txn: { results: [{ lease: "4503599627370497" }] } });
  expect(store.run({ kind: "leaseKeepAlive", ids: ["4503599627370496"] })).toMatchObject({ ttlsMs: [5000] });
});
