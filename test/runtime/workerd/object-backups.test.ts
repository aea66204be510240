/** Tests the backups of replicated objects against the runtime's own R2. */

import { env as bindings } from "cloudflare:workers";
import { expect, test } from "vitest";
import { createApp } from "../../../src/deployment/app.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { runObjectBackups } from "../../../src/deployment/object-backups/schedule.ts";
import { lab } from "./lab.ts";

const vars = { RAFT_OPEN: "loopback", RAFT_BACKUP_PLAN: { classes: ["LAB"] } };
const env = { ...bindings, ...vars } as unknown as Env;

test("a trigger backs up an object that needs several parts, and a restore brings its rows back", async () => {
  const [name, app] = ["backed-up", createApp()];
  const ask = async (path: string, method = "GET"): Promise<unknown> =>
    await (await app.fetch(new Request(`http://localhost/v1/objects/LAB${path}`, { method }), env)).json();
  const object = lab(name, "CREATE TABLE files (content)");
  for (let file = 0; file < 6; file += 1) await object.exec("INSERT INTO files VALUES (zeroblob(900000))");
  const listed = { name, last_backup: { size_bytes: expect.toSatisfy((bytes) => bytes > 5_400_000) as unknown } };
  const afterTrigger = (): Promise<unknown> => runObjectBackups(env).then(() => ask(`?prefix=${name}`));
  await expect.poll(afterTrigger).toMatchObject({ objects: [listed] });
  await object.exec("DELETE FROM files");
  expect(await ask(`/restore?name=${name}`, "POST")).toMatchObject({ saved: { reason: "before_restore" } });
  expect(await object.exec("SELECT sum(length(content)) FROM files")).toEqual([[5_400_000]]);
});
