/** Tests for which leases a group stays active. */

import { expect, test } from "vitest";
import type { RaftClient } from "../../../../src/client/index.ts";
import { inScene } from "../client/calls-scene.ts";
import { inProject, minute } from "../world.ts";

test.each<[string, (raft: RaftClient) => Promise<unknown>]>([
  ["a key with a TTL", (raft) => raft.put(`session/${crypto.randomUUID()}`, "v", { ttlMs: minute })],
  ["a rate limit", (raft) => raft.limit("ada", { max: 5, windowMs: minute })],
])("%s does not keep its group active", (_, call) =>
  inScene(async ({ project }, raft) => {
    await project.sleep(minute);
    await call(raft);
    await project.sleep(5000);
    expect(project.object(`default/${project.leader()}`).node?.driver.raft.quiescent).toBe(true);
  }),
);

test.each(["lock", "lease"])("an outage of the majority does not end a %s of three minutes", (kind) =>
  inProject({}, async (project) => {
    const app = project.caller("weur");
    await project.ask(app, "PUT", "kv/earlier?ttl=170s", { body: "v" });
    await project.sleep(5000);
    const reply = await (kind === "lock"
      ? project.ask(app, "POST", "locks/a?ttl=3m")
      : project.ask(app, "POST", "leases?ttl=3m"));
    await project.sleep(45_000);
    for (const region of ["weur", "eeur"]) project.fail(region, "dark");
    await project.sleep(3 * minute);
    for (const region of ["weur", "eeur"]) project.heal(region);
    await project.sleep(15_000);
    const { token, id } = reply.json as { token: number; id: string };
    const renewal = kind === "lock" ? `locks/a/renew?token=${token}` : `leases/${id}/keepalive`;
    expect((await project.ask(app, "POST", renewal)).status).toBe(200);
    await project.sleep(4 * minute);
    const { requests } = project.bill();
    await project.sleep(minute);
    expect(project.bill().requests).toBe(requests);
  }),
);
