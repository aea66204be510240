/** Clients with wrong clocks on three continents, whose responses get lost while leaders and regions fail. */

import { connect, type RaftClient } from "../../../../src/client/index.ts";
import { inProject, type World } from "../world.ts";

const regions = ["weur", "enam", "apac"];

export class Scene {
  readonly project: World;
  /** No request of these clients arrives. */
  readonly dead = new Set<RaftClient>();
  requests = 0;
  lostShare = 0;

  constructor(project: World) {
    this.project = project;
  }

  client(at = 0, token = "root"): RaftClient {
    const { project } = this;
    const caller = project.caller(regions[at % regions.length] ?? "");
    const fetch = async (url: string, { method = "GET", headers, body, signal }: RequestInit): Promise<Response> => {
      this.requests += 1;
      if (this.dead.has(raft) || "upgrade" in Object(headers)) throw new Error("no connection");
      const sent = { headers: headers as Record<string, string>, body: (body ?? "") as string };
      const response = await caller.fetch(method, url.slice(url.indexOf("/v1/") + 4), sent);
      if (project.random.chance(this.lostShare)) throw new Error("the response is lost");
      if (!url.includes("/watch?") || !response.ok) return response as unknown as Response;
      const stream = (response as unknown as Response).body?.pipeThrough(
        new TransformStream(),
        signal ? { signal } : {},
      );
      return new Response(stream, { headers: Object.fromEntries(response.headers) });
    };
    // The Worker builds the commands, so its clock is the one that could matter.
    caller.isolate.actor.skewMs = -7000 * (at % 4);
    const raft = connect({ fetch, token });
    return raft;
  }

  together<Result>(length: number, work: (raft: RaftClient, at: number) => Promise<Result>): Promise<Result[]> {
    return Promise.all(Array.from({ length }, (_, at) => work(this.client(at), at)));
  }

  /** Until the scene ends. */
  async injectFaults(): Promise<never> {
    const { project } = this;
    this.lostShare = 0.1;
    for (;;) {
      await project.sleep(200 + project.random.below(2000));
      const leader = `default/${project.leader()}`;
      const fault = (["dark", "hanging", "failing", "slow"] as const)[project.random.below(5)];
      if (fault === undefined) project.object(leader).crash();
      else project.fail(project.placeOf(leader), fault);
      await project.sleep(3000);
      project.heal(project.placeOf(leader));
      await project.sleep(2000);
    }
  }
}

/** Without a seed, the scene has no faults. */
export function inScene(play: (scene: Scene, raft: RaftClient) => Promise<void>, seed?: number): Promise<void> {
  return inProject({ seed: seed ?? 1 }, async (project) => {
    const scene = new Scene(project);
    const raft = scene.client();
    await raft.put("ready", "");
    if (seed !== undefined) void scene.injectFaults();
    await play(scene, raft);
  });
}
