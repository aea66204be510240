/** An operator's calls to the group of a scene, through the HTTP API. */

import { DatabaseSync } from "node:sqlite";
import { connect, RaftAdmin } from "../../../../src/client/index.ts";
import { createApp } from "../../../../src/deployment/app.ts";
import { collect } from "../../../harness/collect.ts";
import type { Scene } from "../machines/scene.ts";

/** The scene needs these variables. */
export const vars = { RAFT_OPEN: "loopback" };

export function operate<Result>(
  scene: Scene,
  work: (admin: RaftAdmin) => Promise<Result>,
  name = "own",
): Promise<Result> {
  return scene.run(({ env }) => {
    const app = createApp();
    const fetch = async (input: string | URL | Request, init?: RequestInit) =>
      await app.fetch(new Request(input, init), env);
    return work(new RaftAdmin(connect({ url: "http://localhost", group: `RAFT_NODE/${name}`, fetch })));
  });
}

export const dump = (scene: Scene, node?: string): Promise<string> =>
  operate(scene, async (admin) => (await collect(await admin.dump({ node }))).join(""));

export function load(script: string): (statement: string) => unknown[][] {
  const database = new DatabaseSync(":memory:");
  database.exec(script);
  return (statement) => database.prepare(statement).all().map(Object.values);
}
