/** All nodes reach the same state from a log, also after restarts and in a forced recovery. */

/* oxlint-disable unicorn/no-thenable -- `then` is a field of the API */

import { afterEach, expect, test } from "vitest";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const patient = { heartbeatMs: 200, electionMinMs: 3000, electionMaxMs: 4000 };

async function putAll(client: ApiClient, prefix: string, count: number): Promise<void> {
  const puts = Array.from({ length: count }, (_, at) => ({
    put: { key: prefix + String(at).padStart(5, "0"), value: "" },
  }));
  for (let at = 0; at < count; at += 100) {
    expect((await client.call("POST", "txn", { then: puts.slice(at, at + 100) })).status).toBe(200);
  }
}

test("a write with reads at a past revision has one outcome on all nodes, also after one of them has restarted", async () => {
  const group = new TestGroup(patient);
  const client = new ApiClient(group);
  await client.put("paid", "no");
  const leader = await group.leader();
  const [restarted] = group.followers(leader) as [string];
  await putAll(client, "m/", 4200);
  await putAll(client, "a/", 400);
  await putAll(client, "y/", 1700);
  await client.fetch("GET", `kv/paid?node=${restarted}`);
  await group.abort(restarted);
  await putAll(client, "z/", 600);

  const count = { get: { prefix: "a/", revision: 2, count_only: true } };
  const written = await client.call("POST", "txn", {
    then: [{ put: { key: "paid", value: "yes" } }, ...Array.from({ length: 127 }, () => count)],
  });
  expect(written.status).toBe(200);

  // Linearizable reads.
  const readAll = async (key: string): Promise<string[]> =>
    await Promise.all(
      group.ids.map(async (id) => {
        const response = await client.fetch("GET", `kv/${key}?node=${id}`);
        return `${await response.text()} ${response.headers.get("etag")}`;
      }),
    );
  const paid = await readAll("paid");
  await client.put("later", "1");
  const later = await readAll("later");
  await client.call("POST", "cluster/transfer", { to: restarted });
  const atNewLeader = await (await client.fetch("GET", "kv/paid")).text();
  expect({ paid, later, atNewLeader }).toEqual({
    paid: group.ids.map(() => `yes "${Number(written.body["revision"])}"`),
    later: group.ids.map(() => `1 "${Number(written.body["revision"]) + 1}"`),
    atNewLeader: "yes",
  });
});

test("a forced recovery keeps the acknowledged writes in the survivor's log, also after its restart", async () => {
  const group = new TestGroup({ heartbeatMs: 100, electionMinMs: 2000, electionMaxMs: 3000 });
  const client = new ApiClient(group);
  let { revision } = (await client.call("PUT", "kv/balance", "0")).body;
  const leader = await group.leader();
  const [survivor, other] = group.followers(leader) as [string, string];
  // So the survivor has stored each acknowledged write.
  faults.silent.add(group.object(other));
  let acknowledged = 0;
  const isEnough = async (): Promise<boolean> => {
    const { applied_index: applied, last_index: last } = await group.stored(survivor);
    return last - applied >= 3 || acknowledged >= 300;
  };
  do {
    const init = { headers: { "if-match": `"${String(revision)}"` }, body: String(acknowledged + 1) };
    const response = await client.fetch("PUT", "kv/balance", init);
    expect(response.status).toBe(200);
    ({ revision } = await response.json<{ revision: number }>());
    acknowledged += 1;
  } while (!(await isEnough()));

  // An outage ends all nodes, and one comes back.
  faults.cut(group.object(leader.id), group.object(survivor));
  faults.cut(group.object(other), group.object(survivor));
  await group.abort(survivor);
  for (const id of [leader.id, other]) faults.down.add(group.object(id));
  const recovered = await client.call("POST", "cluster/recover?timeout=2s", {
    node: survivor,
    confirm: recoveryConfirmation,
  });
  expect(recovered.status).toBe(200);
  expect(await (await client.fetch("GET", "kv/balance")).text()).toBe(String(acknowledged));
});
