/** Lets the globals of the isolate show the world of a state machine while that runs. */

import { intercept, type Lender } from "../../sandbox/global-patch.ts";
import { endLostRun, openRun } from "../../sandbox/lost-run.ts";
import { closingWaysOut, lendTimeAndChance, type World } from "../../sandbox/same-world.ts";
import { StandingLoan } from "../../sandbox/standing-loan.ts";

/** The state machine that is running. */
export interface Visitor {
  /** False within a statement, where the code is the node's own. */
  readonly isCalling: boolean;
  /** Throws in any other object. */
  readonly useStorage: () => unknown;
  refuse(reason: string): never;
}

let present: Visitor | undefined;
let presentWorld: World;
/** Made at the first start of a state machine, so that an isolate without one keeps its globals as they are. */
let loans: Readonly<Record<"timeAndChance" | "waysOut", StandingLoan>> | undefined;

/** @param isClosed whether the network and waiting are refused too */
export function inWorld<Result>(visitor: Visitor, world: World, isClosed: boolean, work: () => Result): Result {
  const leave = openRun({ useStorage: visitor.useStorage, restore });
  try {
    if (loans?.timeAndChance.isIntact !== true || !loans.waysOut.isIntact) loans = lendGlobals();
    present = visitor;
    presentWorld = world;
    loans.timeAndChance.isOpen = true;
    loans.waysOut.isOpen = isClosed;
    return work();
  } finally {
    leave();
  }
}

function restore(): void {
  present = undefined;
  if (loans === undefined) return;
  loans.timeAndChance.isOpen = false;
  loans.waysOut.isOpen = false;
}

function lendGlobals(): NonNullable<typeof loans> {
  const [timeAndChance, waysOut] = [new StandingLoan(), new StandingLoan()];
  lendTimeAndChance(timeAndChance, {
    timeMs: () => presentWorld.timeMs(),
    chance: (isSecret) => presentWorld.chance(isSecret),
  });
  const date = followingNow(Date);
  timeAndChance.replace(Date.prototype, "constructor", date);
  timeAndChance.replace(globalThis, "Date", date);
  closeWaysOut(waysOut);
  closeWaiting(waysOut);
  return { timeAndChance, waysOut };
}

const advice = "Use it in the Worker, and put the outcome into the command.";
const closeWaysOut = closingWaysOut((name) =>
  present?.refuse(`apply() can't use ${name}, because every node runs it. ${advice}`),
);

/** Closes the globals whose work would end after `apply` has returned. */
function closeWaiting(loan: Lender): void {
  const refuse = (name: string): void => {
    if (!isInWorld()) return;
    present?.refuse(`apply() can't use ${name}, because it must finish without waiting. ${advice}`);
  };
  const startTimer = setTimeout;
  loan.lend(globalThis, "setTimeout", (...args) => {
    refuse("setTimeout");
    return Reflect.apply(startTimer, undefined, args);
  });
  // A library may keep this object, so it works again after the loan.
  const subtle = new Proxy(crypto.subtle, {
    get(real, name) {
      const member: unknown = Reflect.get(real, name);
      if (typeof member !== "function") return member;
      return (...args: unknown[]): unknown => {
        if (name !== "timingSafeEqual") refuse(`crypto.subtle.${String(name)}`);
        return Reflect.apply(member, real, args);
      };
    },
  });
  loan.replace(crypto, "subtle", subtle);
}

/** Whether the code that is running is a state machine's, in its world. */
function isInWorld(): boolean {
  if (present !== undefined) endLostRun();
  return present?.isCalling === true;
}

// A module can keep one of these functions before any loan has replaced it, so they are wrapped when the library loads.
for (const [owner, name] of [
  [Math, "random"],
  [Date, "now"],
  [crypto, "randomUUID"],
] as const) {
  const real = Reflect.get(owner, name) as () => unknown;
  const value = (): unknown => Reflect.apply(isInWorld() ? (Reflect.get(owner, name) as typeof real) : real, owner, []);
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
}

// Without a date, these read the clock without calling `Date.now`.
const orNow = (date: unknown): unknown => (date === undefined && isInWorld() ? Date.now() : date);
intercept(Intl.DateTimeFormat.prototype, "formatToParts", (real, [date]) => real(orNow(date)));
intercept(Intl.DateTimeFormat.prototype, "format", (real) => {
  const format = real() as (date: unknown) => string;
  return (date: unknown) => format(orNow(date));
});

/** Runs code of the node that `apply` has called. Only this node runs it, so its timers must not fail the command. */
export function asNode<Result>(work: () => Result): Result {
  const before = present;
  present = undefined;
  try {
    return work();
  } finally {
    present = before;
  }
}

const dates = new WeakMap<DateConstructor, DateConstructor>();

/** `new Date()` and `Date()` read the clock without calling `Date.now`. Returns a class in which they call it. */
function followingNow(real: DateConstructor): DateConstructor {
  const date: DateConstructor =
    dates.get(real) ??
    new Proxy(real, {
      construct: (_, args: unknown[], target) =>
        Reflect.construct(real, args.length === 0 ? [real.now()] : args, target === date ? real : target) as Date,
      apply: () => String(new real(real.now())),
    });
  dates.set(real, date);
  return date;
}
