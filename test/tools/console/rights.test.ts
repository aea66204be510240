/** Tests what the console offers to a token. */

import { expect, test } from "vitest";
import {
  allRights,
  coversKeys,
  describeRights,
  firstGroup,
  mayOpen,
  type Rights,
} from "../../../src/tools/console/rights.ts";

const reader: Rights = { ...allRights, role: "reader" };
const tenant: Rights = { ...allRights, role: "writer", groups: ["tenant-*", "shop"], prefixes: ["a/", "b/"] };

test("only an admin of all groups opens the pages about the deployment", () => {
  const views = ["cluster", "data", "coordination", "backups", "groups", "tokens", "live"];
  const openTo = (rights: Rights): string[] => views.filter((view) => mayOpen(rights, view));
  expect(openTo(allRights)).toEqual(views);
  expect(openTo({ ...allRights, groups: ["shop"] })).toEqual(["cluster", "data", "coordination", "backups", "live"]);
  expect(openTo(reader)).toEqual(["cluster", "data", "coordination"]);
});

test("the first group is one that the token opens", () => {
  expect(firstGroup(reader)).toBe("default");
  expect(firstGroup(tenant)).toBe("shop");
});

test("a token with prefixes sees the keys below them", () => {
  expect(["", "a", "a/", "a/b", "c/"].filter((prefix) => coversKeys(tenant, prefix))).toEqual(["a/", "a/b"]);
  expect(coversKeys(reader, "")).toBe(true);
});

test("the rights of a token are a sentence", () => {
  expect(describeRights(reader)).toBe("Your token may read all keys.");
  expect(describeRights(tenant)).toBe(
    "Your token may read and write the keys that begin with a/ or b/ in tenant-* and shop.",
  );
});
