/** Tests reads without the leader that find different values at one index. */

import { expect, test } from "vitest";
import { hour, inProject, minute } from "../world.ts";

test.each(["leader", "follower"])("one such read gets a damaged %s rebuilt", async (role) => {
  await inProject({ mayDiffer: true }, async (project) => {
    await project.ask("weur", "PUT", "kv/k", { body: "good" });
    const voters = await project.members();
    await project.sleep(hour);
    const node = voters.find((id) => (id === project.leader()) === (role === "leader"));
    const damaged = project.object(`default/${node}`);
    damaged.crash();
    damaged.sql.exec("UPDATE kv_revisions SET value = ?", new TextEncoder().encode("evil"));
    await project.ask("weur", "GET", "kv/k");
    await project.sleep(minute);
    const stored = damaged.sql.exec("SELECT CAST(value AS TEXT) AS value FROM kv_revisions").toArray();
    expect(stored).toEqual([{ value: "good" }]);
    expect((await project.ask("weur", "GET", "kv/k")).text).toBe("good");
  });
});
