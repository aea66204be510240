/** Moves a Worker that has both the store and its application, as after `raftctl add`, to a new deployment. */

import { expect, test } from "vitest";
import type { DeploymentHealth } from "../../../../src/client/index.ts";
import { AppWorker } from "../app-worker.ts";
import { loadBinding } from "../transports.ts";
import { hour, inProject, type World } from "../world.ts";

const partitions = ["orders._p2.0", "orders._p2.1"];
const vars = { RAFT_ACCESS: {}, RAFT_BACKUP_PLAN: { groups: ["default", "orders"] } };

async function findingsOf(project: World): Promise<string[]> {
  const { findings } = (await project.ask("weur", "GET", "deployment/health?timeout=60s")).json as DeploymentHealth;
  return findings.map(({ group, code }) => `${group ?? "deployment"} ${code}`);
}

test("health names what awaits its restore, and the application pays only once", async () => {
  const [before, during, after] = [await loadBinding(), await loadBinding(), await loadBinding()];
  let payments = 0;
  const pay = (app: AppWorker): Promise<number> =>
    app.request(() =>
      app.modules
        .connect(app.env.RAFT, { group: "orders", partitions: 2 })
        .partition("acme")
        .once("acme/pay/1", {}, () => (payments += 1)),
    );

  const { bucket, token } = await inProject({ vars }, async (old) => {
    expect(await findingsOf(old)).toEqual(["deployment backup_unmatched"]);
    for (const group of partitions) await old.ask("weur", "PUT", `groups/${group}`);
    const created = await old.ask("weur", "POST", "tokens", { body: '{"name":"app","role":"writer"}' });
    await pay(new AppWorker(old, "@weur", before));
    expect([await old.trigger(), await findingsOf(old)]).toEqual([null, []]);
    return { bucket: old.bucket, token: (created.json as { token: string }).token };
  });

  await inProject({ vars }, async (project) => {
    const envOf = project.envOf.bind(project);
    let maintenance = "true";
    project.envOf = (from) => ({ ...envOf(from), RAFT_BACKUPS: bucket, RAFT_MAINTENANCE: maintenance });
    const restore = async (group: string): Promise<void> => {
      expect((await project.ask("weur", "POST", `groups/${group}/restore?into=${group}`)).json).toMatchObject({
        verified: true,
      });
    };
    await project.sleep(hour);
    await project.trigger();
    expect(await findingsOf(project)).toContain("_system awaits_restore");
    await restore("_system");
    expect(await findingsOf(project)).toEqual(["orders._p2.0 awaits_restore", "deployment maintenance"]);
    // `backup --all-groups` reads the finding here.
    expect((await project.ask("weur", "GET", "groups/orders._p2.0/cluster")).text).toContain('"code":"awaits_restore"');

    const app = new AppWorker(project, "@weur", during);
    await expect(pay(app)).rejects.toThrow("RAFT_MAINTENANCE");
    await expect(app.request(() => app.rpc((raft) => raft.get("a")))).rejects.toThrow("RAFT_MAINTENANCE");
    expect((await project.ask("weur", "GET", "kv/a", { headers: { authorization: `Bearer ${token}` } })).status).toBe(
      503,
    );

    for (const group of partitions) await restore(group);
    maintenance = "false";
    expect([await pay(new AppWorker(project, "@weur", after)), payments]).toEqual([1, 1]);
    expect([await findingsOf(project), await project.trigger()]).toEqual([[], null]);
  });
});
