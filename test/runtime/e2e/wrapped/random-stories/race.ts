/**
 * Draws calls whose branches race through transactions and locks.
 *
 * The order of two timers depends on the machine. So a branch waits for microtasks anywhere, but for a timer only while it is alone:
 * at the start of its call, or of a lock. A transaction that fails beside other branches uses only its handle, as the manual demands.
 */

import type { Random } from "../../../../simulation/core/random.ts";
import { distantMs, drawStatement, drawUse, type Use, use } from "./members.ts";

export type Part =
  | Use
  | { readonly kind: "microtasks" | "timer"; readonly count: number }
  | { readonly kind: "throw" }
  | { readonly kind: "all"; readonly branches: readonly Code[] }
  | { readonly kind: keyof typeof sectionMembers; readonly code: Code };

export type Code = readonly Part[];

const sectionMembers = {
  transaction: "DurableObjectStorage.transaction",
  transactionSync: "DurableObjectStorage.transactionSync",
  lock: "DurableObjectState.blockConcurrencyWhile",
  background: "DurableObjectState.waitUntil",
};
const [rollback, sync, deleteAll] = [
  use("DurableObjectTransaction.rollback"),
  use("DurableObjectStorage.sync"),
  use("DurableObjectStorage.deleteAll"),
];
const eventTimeout = [
  use("DurableObjectState.setHibernatableWebSocketEventTimeout", 600_000),
  use("DurableObjectState.getHibernatableWebSocketEventTimeout"),
];
const exec = (text: string): Use => use("SqlStorage.exec", text);

/** The names that only races draw. */
export const raceMembers = [
  ...Object.values(sectionMembers),
  ...membersIn([rollback, sync, deleteAll, ...eventTimeout]),
];

export function membersIn(code: Code): string[] {
  return code.flatMap((part) => {
    if (part.kind === "use") return [part.member, ...part.options];
    if (part.kind === "all") return part.branches.flatMap(membersIn);
    return "code" in part ? [sectionMembers[part.kind], ...membersIn(part.code)] : [];
  });
}

/** Returns the code of some calls to one instance. */
export function drawRace(random: Random): Code[] {
  const erasure = [use("DurableObjectStorage.setAlarm", distantMs), deleteAll, use("DurableObjectStorage.getAlarm")];
  const opening = random.pick([[], [drawWait(random)], erasure, eventTimeout]);
  const race = [...opening, drawAll(random, () => drawBranch(random, 2)), ...drawUses(random)];
  if (random.chance(0.8)) return [race];
  const rows = exec("INSERT OR IGNORE INTO teams VALUES (1), (2); INSERT INTO players VALUES (1), (2)");
  return [
    [exec("PRAGMA foreign_keys = OFF")],
    [rows, ...times(4, () => drawStatement(random)), exec("SELECT * FROM players")],
    race,
    [exec("PRAGMA foreign_keys = ON"), exec("DELETE FROM players WHERE team NOT IN teams")],
  ];
}

function drawBranch(random: Random, depth: number): Code {
  const section = random.pick([drawLock, drawTransaction, drawRacingTransaction, drawRacingTransaction])(random, depth);
  const sections = random.pick<Code>([[section], [section], [section], [{ kind: "background", code: [section] }], []]);
  // Outside of a transaction, this uses the handle of the last one.
  const late = random.chance(0.3) ? [drawUse(random, "DurableObjectTransaction")] : [];
  return [...drawUses(random), ...sections, ...drawUses(random), ...late, ...drawError(random)];
}

function drawLock(random: Random, depth: number): Part {
  const nested = depth > 0 && random.chance(0.4) ? [drawAll(random, () => drawBranch(random, depth - 1))] : [];
  const wait = random.chance(0.6) ? [drawWait(random)] : [];
  return { kind: "lock", code: [...drawUses(random), ...wait, ...drawUses(random), ...nested] };
}

function drawTransaction(random: Random, depth: number): Part {
  const shortLock = (): Part => ({ kind: "lock", code: drawUses(random) });
  const nested =
    depth > 0 && random.chance(0.5)
      ? [random.pick([drawTransaction, drawRacingTransaction, shortLock])(random, depth - 1)]
      : [];
  return { kind: "transaction", code: [...drawUses(random), ...nested, ...drawUses(random), ...drawError(random)] };
}

function drawRacingTransaction(random: Random, _depth: number): Part {
  const part = (): Part => (random.chance(0.3) ? drawMicrotasks(random) : drawUse(random, "DurableObjectTransaction"));
  const branch = (): Code => [
    ...times(random.below(5), part),
    ...(random.chance(0.1) ? [rollback] : drawError(random)),
  ];
  return { kind: "transaction", code: [drawAll(random, branch)] };
}

function drawUses(random: Random): Code {
  const write = (): Part => random.pick([drawUse(random, "SyncKvStorage"), drawStatement(random)]);
  return times(random.below(4), () =>
    random.pick<Part>([
      drawMicrotasks(random),
      write(),
      drawUse(random, "DurableObjectStorage"),
      drawUse(random, random.pick(["SqlStorage", "SqlStorageCursor", "DurableObjectState"] as const)),
      { kind: "transactionSync", code: [write(), write(), ...drawError(random)] },
    ]),
  );
}

function drawAll(random: Random, branch: () => Code): Part {
  return { kind: "all", branches: times(2 + random.below(3), branch) };
}

function drawWait(random: Random): Part {
  return random.pick<Part>([sync, { kind: "timer", count: 1 + random.below(5) }]);
}

function drawMicrotasks(random: Random): Part {
  return { kind: "microtasks", count: random.below(12) };
}

function drawError(random: Random): Code {
  return random.chance(0.25) ? [{ kind: "throw" }] : [];
}

function times<Item>(length: number, draw: () => Item): Item[] {
  return Array.from({ length }, draw);
}
