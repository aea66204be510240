/** Tests the model of locks with valid and invalid histories. */

import { describe, expect, test } from "vitest";
import { checkLinearizability } from "../../../src/tools/linearizability/check.ts";
import type { Operation } from "../../../src/tools/linearizability/history.ts";
import { type LockAnswer, type LockCall, lockModel } from "../../../src/tools/linearizability/lock-model.ts";

function operation(
  kind: LockCall["kind"],
  owner: string,
  [invokedAtMs, atMs]: readonly [number, number],
  answer: LockAnswer["kind"] | number | null,
): Operation<LockCall, LockAnswer> {
  const told: LockAnswer | null =
    typeof answer === "number" ? { kind: "granted", token: answer } : answer && { kind: answer };
  const call = { kind, lock: "l", owner };
  return { client: owner, call, invokedAtMs, completion: told && { atMs, answer: told } };
}

const verdictOf = (...operations: readonly Operation<LockCall, LockAnswer>[]): string =>
  checkLinearizability(lockModel, operations).verdict;

const first = operation("acquire", "A", [0, 1], 5);

describe("a lock", () => {
  test("passes from one owner to the next", () =>
    expect(
      verdictOf(
        first,
        operation("acquire", "B", [2, 3], "held"),
        operation("release", "A", [4, 5], "released"),
        operation("acquire", "B", [6, 7], 6),
      ),
    ).toBe("linearizable"));

  test("is never held by two owners", () =>
    expect(verdictOf(first, operation("acquire", "B", [2, 3], 6))).toBe("violated"));

  test("is not granted twice to one owner", () =>
    expect(verdictOf(first, operation("acquire", "A", [2, 3], 6))).toBe("violated"));

  test("has rising tokens", () => {
    const released = operation("release", "A", [2, 3], "released");
    expect(verdictOf(first, released, operation("acquire", "B", [4, 5], 5))).toBe("violated");
    expect(verdictOf(first, released, operation("acquire", "B", [4, 5], 9))).toBe("linearizable");
  });

  test("is only refused while another owner holds it", () =>
    expect(verdictOf(operation("acquire", "A", [0, 1], "held"))).toBe("violated"));

  test("may be held by an owner that received no response", () => {
    const lost = operation("acquire", "A", [0, 1], null);
    expect(verdictOf(lost, operation("acquire", "B", [2, 3], "held"))).toBe("linearizable");
    expect(verdictOf(lost, operation("acquire", "B", [2, 3], 1))).toBe("linearizable");
  });

  test("passes on when the owner's lease may have expired, and not before", () => {
    const taken = operation("acquire", "B", [10, 11], 6);
    expect(verdictOf(first, operation("expire", "A", [9, 9], null), taken)).toBe("linearizable");
    expect(verdictOf(first, operation("expire", "A", [12, 12], null), taken)).toBe("violated");
  });

  test("cannot be released by another owner", () => {
    expect(verdictOf(first, operation("release", "B", [2, 3], "released"))).toBe("violated");
    expect(verdictOf(first, operation("release", "B", [2, 3], "not held"))).toBe("linearizable");
    expect(verdictOf(first, operation("release", "A", [2, 3], "not held"))).toBe("violated");
  });
});
