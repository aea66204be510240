/** The rules of locks, permits and `once`, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [place, queue] = ["service/coordination/place", "wait-queue"];
const acquire = "acquire";
const [scenes, requests, locks] = ["places", "place-requests", "slow/locks"];

export const guards: Readonly<Record<string, Guard>> = {
  "admitted waiter stays": ["lease/waiters", "&& ahead < slots", "&& false", requests, "at its deadline"],
  "first waiter stays": [queue, "operand: token - 1", "operand: token", requests, "at its deadline"],
  "one command gives up": [queue, 'action: "giveUp"', 'action: "renew"', requests, "refused caller"],
  "departed waiter": [place, "reconnects && signal.aborted", "false", scenes, "a waiter of withLock"],
  "time to reconnect": [place, "reconnectMs = 1000", "reconnectMs = 0", requests, "connections break"],
  "place taken again": [place, '"mod", waiter.modRevision', '"create", waiter.token', requests, "connections break"],
  "unused own lease": [place, "signal.aborted : !hasLeft", "signal.aborted : false", locks, "disconnects while"],
  "given lease stays": [acquire, "stays: !isOwn", "stays: false", locks, "survives a timeout"],
  "foreign key": [place, "BigInt(stored.lease) !== BigInt(lease)", "false", locks, "another lease"],
  "work outlives": ["outlive", "platform.waitUntil?.(work)", "", scenes, "work of once"],
  "waiter does not outlive": ["outlive", "() => this.end()", "() => {}", scenes, "a waiter of withLock"],
  "deleted permit": ["client/coordination/place", 'kind === "once" ?', 'kind !== "locks" ?', scenes, "key is deleted"],
  "refused result": ["once", "!isRate && !isTransient(error)", "false", requests, "a quota of"],
  "no room for the refusal": ["once", 'code === "quota_exceeded"', "false", requests, "a quota of"],
  "kept claim": ["once", 'keeper.revocation = "none"', "", requests, "a full store"],
  "bytes of a result": ["once-outcome", 'bytes.push(["result", ...path.map(String)])', "0", requests, "sums, entries"],
};
