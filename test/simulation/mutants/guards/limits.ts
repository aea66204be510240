/** The rules of rate limits, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const call = "service/coordination/rate-limit";
const [memory, command] = ["full-windows", "rate-limits"];
const read = "stored-window";
const [scenes, model, deploys] = ["limits", "model", "mixed-workers"];

export const guards: Readonly<Record<string, Guard>> = {
  "bound of the command": [command, "costOf(before) + cost <= max", "costOf(before) <= max", model, "equal results"],
  "last end of a slice": [command, "merged.at(-1)", "merged.at(0)", scenes, "one slice"],
  "renewed lease": [command, "lease.expiresAtMs >= nowMs + windowMs", "true", scenes, "first lease"],
  "absorbed slices": [command, "[put, ...absorbed]", "[put]", deploys, "counted by a transaction"],
  "command waits for its rules": ["capabilities", 'kind: "rateLimits"', "kind: original", "capabilities", ""],
  "derived past lease": ["past-facts", "ttlMs === undefined", "true", scenes, "past revision"],
  "recorded end": ["rate-window", "Math.min(endMs, ", "Math.min(", scenes, "into a new group"],
  "cluster time": [read, "inClusterTime: true", "inClusterTime: false", scenes, "overload"],
  "count of a transaction": [call, 'result?.status === "txn"', "false", deploys, "counted by a transaction"],
  "remembered refusal": [call, "windows.refused(group, command, counted, sentMs)", "void 0", scenes, "overload"],
  "retries reach the log": [call, "this.mayBeCounted ? undefined :", "", scenes, "stops no"],
  "rights before memory": [
    call,
    "await this.permit();\n      return decisionOf",
    "return decisionOf",
    scenes,
    "its prefix",
  ],
  "renewal by a read": [call, 'known === "stale" ||', "", scenes, "one call renews"],
  "one renewal": [memory, "known.isRenewing = true", "", scenes, "one call renews"],
  "end of trust": [memory, "ageMs >= trustedMs", "false", scenes, "reset or refund"],
  "own reset": [memory, "known.sentMs <=", "Infinity <=", scenes, "reset or refund"],
  "ended uses": [memory, "leftMs > ageMs", "true", scenes, "stops no"],
  "digest of the whole name": [
    "limit-name",
    '"SHA-256", bytes',
    '"SHA-256", bytes.slice(0, 256)',
    scenes,
    "any amount",
  ],
  "own count of a route": ["hono", "firstMax = used", "firstMax = new Map()", scenes, "page views"],
  "open only in an outage": ["hono", "isOutage(error) &&", "", scenes, "fails open"],
};
