/** A deployment in virtual time, for the tests of moves, rollbacks and tenants. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { onTestFinished } from "vitest";
import type { RaftClient } from "../../../../src/client/index.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { type Code, presentCode, Site, Usage } from "../story/site.ts";
import { play } from "../world.ts";

export function atSite(
  scene: (site: Site, folder: string) => Promise<void>,
  seed = 1,
  release: { code?: Code; format?: string } = {},
): Promise<void> {
  const folder = mkdtempSync(`${tmpdir()}/moves-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const settings = { seed, name: "site", code: presentCode, bucket: fakeBucket(), usage: new Usage(), isClosed: false };
  return play(new Site({ ...settings, ...release }), (site) => scene(site, folder));
}

/** Creates a group, and returns a client with `API_TOKEN`. */
export async function newGroup(site: Site, group: string): Promise<RaftClient> {
  await site.raftctl(`group put ${group}`);
  return site.connect({ group, token: "root" });
}

/** Runs a `token create`, and returns a client of the group with the new token. */
export async function withToken(site: Site, line: string, group = "default"): Promise<RaftClient> {
  const [, token = ""] = /"token":\s*"([^"]+)"/.exec(await site.raftctl(`${line} --json`)) ?? [];
  return site.connect({ group, token });
}

export async function contentOf(raft: RaftClient, prefix: string): Promise<Map<string, string>> {
  return new Map((await raft.list({ prefix })).entries.map((entry) => [entry.key, entry.text()]));
}
