/** Restores the backup of a group that was deleted and created again. */

import { expect, test } from "vitest";
import { inProject } from "../world.ts";

test("only an administrator of all groups gets it, with a warning, and so does a repetition", async () => {
  await inProject({}, async (project) => {
    const ask = (method: string, rest: string, sent = {}) => project.ask("weur", method, `groups/shop${rest}`, sent);
    await ask("PUT", "");
    await ask("PUT", "/kv/a", { body: "former" });
    await ask("POST", "/backups");
    await ask("DELETE", "?confirm=shop");
    await ask("PUT", "?recreate=true");
    const body = JSON.stringify({ name: "next", role: "admin", groups: ["shop"] });
    const { token } = (await project.ask("weur", "POST", "tokens", { body })).json as { token: string };
    const restore = (headers: object) => ask("POST", "/restore?into=shop", { headers });
    expect((await restore({ authorization: `Bearer ${token}` })).status).toBe(404);
    const { backup, warning } = (await restore({ "idempotency-key": "r" })).json as Record<string, string>;
    expect([warning, (await ask("GET", "/kv/a")).text]).toEqual([expect.stringContaining("former=true"), "former"]);
    await ask("POST", "/backups");
    expect((await restore({ "idempotency-key": "r" })).json).toMatchObject({ backup });
    expect((await restore({ "idempotency-key": "s" })).json).not.toHaveProperty("warning");
  });
});
