/** Tests the numbers in etcd's headers by which Patroni recognizes an outdated node. */

import { expect, test } from "vitest";
import { loadRelease, previousRelease } from "../../../releases/nodes.ts";
import { inProject, minute, type World } from "../world.ts";

type Header = Readonly<Record<"cluster_id" | "raft_term", string>>;

async function call(project: World, method: string): Promise<Header> {
  const { status, text } = await project.ask("weur", "POST", `groups/default/v3/${method}`, { body: '{"key":"YQ=="}' });
  if (status !== 200) throw new Error(text);
  return (JSON.parse(text) as { header: Header }).header;
}

test("a watch event has the term of its write, which another isolate has made", () =>
  inProject({}, async (project) => {
    await call(project, "kv/put");
    const request = { headers: { authorization: "Bearer root" }, body: '{"create_request":{"key":"YQ=="}}' };
    const events = (await project.caller("enam").fetch("POST", "groups/default/v3/watch", request)).body!.getReader();
    await events.read();
    for (const to of ["n2", "n3", "n1"]) {
      await project.ask("weur", "POST", "cluster/transfer", { body: JSON.stringify({ to }) });
      const { raft_term: term } = await call(project, "kv/put");
      expect(new TextDecoder().decode((await events.read()).value as Uint8Array)).toContain(`"raft_term":"${term}"`);
    }
    await events.cancel();
  }));

test("a restore into a new deployment gives a new cluster_id, which a rollback keeps", async () => {
  const released = await loadRelease(previousRelease);
  const [lost, body] = await inProject({}, async (project) => {
    const { cluster_id: id } = await call(project, "kv/put");
    const { text } = await project.ask("weur", "GET", "export");
    await project.ask("weur", "POST", "import", { body: text });
    expect((await call(project, "kv/put")).cluster_id).toBe(id);
    return [id, text] as const;
  });
  await inProject({}, async (project) => {
    expect((await project.ask("weur", "POST", "import", { body })).status).toBe(200);
    await project.trigger();
    const { cluster_id: id } = await call(project, "kv/put");
    expect(id).not.toBe(lost);
    const classes = [...project.objects.values()].map((object) => [object, object.nodeClass] as const);
    for (const isRolledBack of [true, false]) {
      for (const [object, own] of classes) object.nodeClass = isRolledBack ? released.KeyValueNode : own;
      await project.deploy();
      await project.sleep(minute);
      for (const method of ["kv/range", "kv/put", "cluster/member/list"]) {
        expect((await call(project, method)).cluster_id).toBe(id);
      }
    }
  });
});
