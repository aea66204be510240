/** Tests a healthy group while the system group has no majority. */

import { expect, test } from "vitest";
import { hour, inProject, type World } from "../world.ts";

/** Creates the group `us` outside Europe, which then fails with two of the three nodes of `_system`. */
async function loseEurope(project: World, fault: Parameters<World["fail"]>[1] = "dark"): Promise<void> {
  const nodes = [
    { id: "n2", location_hint: "enam" },
    { id: "west", location_hint: "wnam" },
    { id: "east", location_hint: "apac-ne" },
  ];
  const created = await project.ask("enam", "PUT", "groups/us?timeout=60s", { body: JSON.stringify({ nodes }) });
  expect(created.status).toBe(200);
  await project.sleep(hour);
  for (const region of ["weur", "eeur"]) project.fail(region, fault);
}

test.each(["dark", "hanging"] as const)("new isolates serve API_TOKEN while Europe is %s", async (fault) => {
  await inProject({}, async (project) => {
    await loseEurope(project, fault);
    for (const region of ["enam", "weur"]) {
      const written = await project.ask(region, "PUT", `groups/us/kv/${region}`, { body: "v" });
      expect(written.ms).toBeLessThan(3000);
      expect(written.status).toBe(201);
      expect((await project.ask(region, "GET", `groups/us/kv/${region}`)).text).toBe("v");
      expect((await project.ask(region, "GET", "groups/us/cluster")).status).toBe(200);
    }
  });
});

test("requests that need its majority name _system", async () => {
  await inProject({}, async (project) => {
    const body = JSON.stringify({ name: "app", role: "writer", groups: ["*"] });
    const made = await project.ask("enam", "POST", "tokens", { body });
    expect(made.status).toBe(201);
    const headers = { authorization: `Bearer ${(JSON.parse(made.text) as { token: string }).token}` };
    await loseEurope(project);
    for (const { status, text } of [
      await project.ask("enam", "GET", "groups/unknown/kv/k"),
      await project.ask("enam", "GET", "groups"),
      await project.ask("enam", "PUT", "groups/new"),
      await project.ask("enam", "GET", "groups/us/kv/k", { headers }),
    ]) {
      expect([status, text]).toEqual([503, expect.stringContaining("_system")]);
    }
  });
});

test.each(["*", "us"])("the trigger backs up the group by the plan %s, and reports the others", async (name) => {
  await inProject({ vars: { RAFT_BACKUP_PLAN: { groups: [name] } } }, async (project) => {
    await loseEurope(project);
    await project.ask("enam", "PUT", "groups/us/kv/k", { body: "v" });
    const failure = await project.trigger();
    expect(failure).toContain("_system");
    expect(failure).not.toContain(" us:");
    for (const region of ["weur", "eeur"]) project.heal(region);
    const { text } = await project.ask("enam", "GET", "groups/us/backups");
    expect(JSON.parse(text)).toMatchObject({ backups: [{ keys: 1 }] });
  });
});
