/** Tests the check that revisions rise with time over all keys. */

import { expect, test } from "vitest";
import { checkRevisionOrder, type RevisionSeen } from "../../../src/tools/linearizability/revision-order.ts";

const at = (invokedAtMs: number, atMs: number, revision: number, isWrite: boolean): RevisionSeen => ({
  text: `${isWrite ? "put" : "get"} at ${invokedAtMs}`,
  invokedAtMs,
  atMs,
  revision,
  isWrite,
});

test("overlapping operations may have their revisions in any order", () => {
  expect(checkRevisionOrder([at(0, 9, 3, true), at(1, 8, 2, true), at(2, 7, 3, false), at(3, 4, 1, false)])).toEqual(
    [],
  );
});

test("a read includes all earlier responses", () => {
  expect(checkRevisionOrder([at(0, 1, 2, true), at(2, 3, 2, false)])).toEqual([]);
  expect(checkRevisionOrder([at(0, 1, 2, true), at(2, 3, 1, false)])).toEqual([
    "get at 2 is at revision 1, after put at 0 was at 2",
  ]);
});

test("a write has a higher revision than all earlier responses, including reads", () => {
  expect(checkRevisionOrder([at(0, 1, 7, false), at(2, 3, 8, true)])).toEqual([]);
  expect(checkRevisionOrder([at(0, 1, 7, false), at(2, 3, 7, true)])).toEqual([
    "put at 2 is at revision 7, after get at 0 was at 7",
  ]);
  expect(checkRevisionOrder([at(4, 5, 3, true), at(0, 1, 9, true), at(2, 9, 10, true)])).toEqual([
    "put at 4 is at revision 3, after put at 0 was at 9",
  ]);
});

test("two writes cannot have the same revision", () => {
  expect(checkRevisionOrder([at(0, 9, 2, true), at(1, 8, 2, true)])).toEqual([
    "two writes have revision 2: put at 0, and put at 1",
  ]);
});
