/** The rules of `transaction` and `update`, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [queue, round] = ["update-queue", "update-round"];
const [order, waits] = ["call-order", "waits"];
const own = "nested-calls";
const [whole, hot, tokens] = ["transactions", "hot-key", "slow/repetitions"];

export const guards: Readonly<Record<string, Guard>> = {
  "receipt of a transaction": ["optimistic", "receipt?.isAbsent ?? []", "[]", whole, "deliveries"],
  "receipt of an update": [round, ", ...receipt.isAbsent]", "]", whole, "deliveries"],
  "receipt of a tenant": ["receipt", '"name_prefix"', '""', whole, "tenants"],
  "places of other tokens": ["receipt", ", ...this.#others]", "]", tokens, "already running"],
  "keys of the first commit": ["candidates", "ids.length === 0", "true", tokens, "overtaken"],
  "changed prefixes": ["receipt", "(!this.#isApart) return", "(true) return", tokens, "widened during"],
  "joined increments": ["drafts", "first[name] + second.by", "first[name]", whole, "builds on"],
  "whole timeout": ["commit", "Math.max(minRequestMs, endMs - Date.now())", "10_000", whole, "outlast"],
  "read in flight": ["transaction", "&& this.writes.size > 0", "&& false", whole, "forgotten"],
  "late write": ["transaction", "settlingTicks = 64", "settlingTicks = 0", whole, "forgotten"],
  "hidden NaN": ["transaction", '"field" in error.facts', "false", whole, "JSON lacks"],
  "order of calls": ["call-order", "this.#queues.has(id) ?", "false ?", order, "one by one"],
  "own read of an update": ["call-order", "this.#running.includes(id)", "false", order, "first await"],
  "name of a circular wait": ["optimistic", '!("key" in error.facts)', "true", waits, "after a lost conflict"],
  "read through the client": ["transaction", "guards.length > 0", "false", own, "one by one"],
  "read of another key": ["optimistic", "...run.otherGuards.values(),", "", own, "exactly if"],
  "caught write through the client": ["transaction", "this.#failure ??= calls.refusal;", "", own, "writes nothing"],
  "shared reads": ["transaction", "ids.length === maxOperations", "ids.length === 1", whole, "begin together"],
  skip: ["update", "value === skip ||", "", whole, "can skip"],
  priority: ["priority", "lossesBeforePriority = 2", "lossesBeforePriority = 99", hot, "distant"],
  "priority of a range": ["optimistic", ", ...run.listed.keys()", "", hot, "with a list"],
  "end of a priority": [
    "priority",
    "...lines, ...this.#ending()",
    "...lines, ...this.#ending().slice(1)",
    hot,
    "two calls",
  ],
  "shared commits": [queue, "queue = named.", "queue = new Map().", hot, "two calls"],
  "own rights": ["client", "server.token(), session", "session", hot, "different bindings"],
  "silent sender": [queue, "sinceMs > patienceMs", "sinceMs > 9000", hot, "sender's request"],
  "repeated round": [queue, "caller.sent = round", "caller.sent = undefined", hot, "sender's request"],
  "caller that has left": [queue, "left < 0 ?", "true ?", hot, "whose time ends"],
  "slow function": [queue, "this.#queue.callers.size > 1", "false", hot, "slow function"],
  "own refusal": [queue, "writers.length > 1", "false", hot, "own options"],
  chain: [round, ", ...chain.map(({ isTaken }) => isTaken)", "", hot, "never stored"],
  "late skip": [round, "!isLate ||", "true ||", hot, "that skips"],
  "visitor that leaves": ["commit", "outlive(run(call))", "run(call)", hot, "although its visitor"],
};
