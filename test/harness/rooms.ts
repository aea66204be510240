/** Runs the Worker of `test/runtime/workers/live-rooms.ts` with its console. */

import { type ClusterSettings, type LocalCluster, runCluster } from "../../src/tools/local/local-cluster.ts";
import { readOwnProject } from "./local-cluster.ts";

export async function startRooms(settings: ClusterSettings): Promise<LocalCluster> {
  const project = await readOwnProject({ entry: "test/runtime/workers/live-rooms.ts", withConsole: true });
  const variables = { RAFT_BACKUP_PLAN: { classes: ["ROOM"] }, ...settings.variables };
  const worker = { ...project.worker, objects: { ROOM: "Room" } };
  return await runCluster({ ...project, worker }, { ...settings, variables });
}

/** Returns the messages of a room, after adding `text` if that is given. */
export async function visitRoom({ url }: LocalCluster, name: string, text?: string): Promise<string[]> {
  const init = text === undefined ? {} : { method: "POST", body: text };
  return await (await fetch(new URL(`/?room=${encodeURIComponent(name)}`, url), init)).json<string[]>();
}
