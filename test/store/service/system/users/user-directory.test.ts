/** Tests that the requests of etcd's users share their record and their rights. */

import { expect, test } from "vitest";
import { digestOf } from "../../../../../src/store/service/access/secret.ts";
import { tagOf } from "../../../../../src/store/service/system/users/password.ts";
import { UserDirectory } from "../../../../../src/store/service/system/users/user-directory.ts";

test("requests share a record and the ranges of a user until the record changes", async () => {
  const permissions = [{ type: "READWRITE", key: "YQ==", rangeEnd: "" }];
  const users = [{ name: "ann", roles: ["app"], password: { sha256: await digestOf("secret") } }];
  const record = { enabled: true, revision: 1, epoch: 0, tokenSalt: "", users, roles: [{ name: "app", permissions }] };
  class Stored extends UserDirectory {
    protected override readRecord(): Promise<never> {
      return Promise.resolve(structuredClone(record) as never);
    }
  }
  const [directory, context] = [
    new Stored({} as never),
    { env: { RAFT_MEMBERS: [{ id: "n1", role: "voter" }] } as never },
  ];
  const token = { name: "ann", secret: "secret", tag: await tagOf("ann", "") };
  const look = async () => [
    await directory.read("default", context),
    (await directory.authorize(token, "default", context)).writes,
  ];
  const [first, second] = [await look(), await look()];
  expect(first[1]).toHaveLength(1);
  expect(first.map((one, at) => one === second[at])).toEqual([true, true]);
  permissions.pop();
  expect((await look())[1]).toEqual([]);
});
