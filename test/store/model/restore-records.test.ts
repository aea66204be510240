/** Tests the records of restores when their slots run out. */

import { expect, test } from "vitest";
import { adding, digestOf, hasPrefix, type RestoreMarks, recordsIn } from "../../../src/store/model/restore-records.ts";
import { Random } from "../../simulation/core/random.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test("16 records cover any number of rollbacks, and the latest 15 stay exact", () => {
  const random = new Random(1, "rollbacks");
  const all = Array.from({ length: 60 }, (_, at) => {
    const name = `tenant-${random.below(4)}/`;
    return {
      name,
      record: {
        prefix: digestOf(bytes(name)),
        first: 10 * at + random.below(50),
        last: 10 * at + 50,
        from: 0,
        spared: 0,
      },
    };
  });
  const marks = all.reduce<RestoreMarks>(
    (known, { record }) => ({ ...known, ...adding(known, "rollback", record) }),
    {},
  );
  const records = recordsIn(marks, "rollback");
  expect(records.slice(1)).toMatchObject(all.slice(-15).map(({ record }) => record));
  const isCovered = ({ name, record }: (typeof all)[number]): boolean =>
    records.some(
      ({ prefix, first, last }) =>
        hasPrefix(bytes(`${name}key`), prefix) && first <= record.first && record.last <= last,
    );
  expect(all.filter((one) => !isCovered(one))).toEqual([]);
});
