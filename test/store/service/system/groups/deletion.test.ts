/** Tests how a deletion that missed a node is completed, after a new group has taken the name. */

import { expect, test } from "vitest";
import { ClusterClient } from "../../../../../src/group/client/cluster-client.ts";
import { finishDeletions } from "../../../../../src/store/service/system/groups/deletion.ts";
import { GroupDirectory } from "../../../../../src/store/service/system/groups/directory.ts";
import { internalPath } from "../../../../../src/node/protocol/calls.ts";
import { memberRecord } from "../../../../../src/node/protocol/membership.ts";
import { FakeNamespace } from "../../../../group/fake-namespace.ts";

test.each([
  ["is deleted with the last node", null, ["n3", memberRecord.node]],
  ["stays if a new group has its name, which uses it", { epoch: 5 }, ["n3"]],
])("the record of a group's members %s", async (_, present, expected) => {
  const nodes = new FakeNamespace();
  const directory = new GroupDirectory(new ClusterClient(), nodes.target());
  const deleted = present === null ? { epoch: 4 } : null;
  const before = await directory.find("acme");
  await directory.replace("acme", before, { present, deleted, unfinished: { epoch: 4, nodes: ["n3"] } });
  const deletions: string[] = [];
  const group = nodes.group("acme");
  group.handle = ({ node, path }) => {
    if (path === internalPath.delete) deletions.push(node);
    return group.respond(node, "");
  };
  await finishDeletions(nodes.env());
  expect(deletions).toEqual(expected);
  expect(await directory.find("acme")).toEqual({ present, deleted, unfinished: null });
});
