/** Restores the backup of a group that was deleted and created again. */

import { expect, test } from "vitest";
import { inProject } from "../world.ts";

test("only an administrator of all groups gets it, and only with former=true", async () => {
  await inProject({}, async (project) => {
    const ask = (method: string, rest: string, sent = {}) => project.ask("weur", method, `groups/shop${rest}`, sent);
    await ask("PUT", "");
    await ask("PUT", "/kv/a", { body: "former" });
    await ask("POST", "/backups");
    await ask("DELETE", "?confirm=shop");
    await ask("PUT", "?recreate=true");
    const body = JSON.stringify({ name: "next", role: "admin", groups: ["shop"] });
    const { token } = (await project.ask("weur", "POST", "tokens", { body })).json as { token: string };
    const restore = (query: string, headers = {}) => ask("POST", `/restore?into=shop${query}`, { headers });
    expect(await restore("")).toMatchObject({ status: 404, text: expect.stringContaining("former=true") as unknown });
    expect((await restore("&former=true", { authorization: `Bearer ${token}` })).status).toBe(403);
    expect((await ask("GET", "/kv/a")).status).toBe(404);
    await restore("&former=true");
    expect((await ask("GET", "/kv/a")).text).toBe("former");
  });
});
