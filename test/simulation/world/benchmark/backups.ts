/** Measures one cron trigger that finds many changed groups. */

import { presets } from "../../../../src/tools/config/defaults.ts";
import type { Figure } from "./scenes.ts";
import { inProject, minute, type World } from "../world.ts";

const bucketCallMs = 90;
/** After 30 days of hourly changes a folder has 780 objects. With metadata, Miniflare lists 100 a page. */
const monthPages = 8;

export async function writeAll(project: World, groups: readonly string[], value: string): Promise<void> {
  const client = project.caller("weur");
  for (const group of groups) {
    const { status, text } = await project.ask(client, "PUT", `groups/${group}/kv/k`, { body: value });
    if (status === 0 || status >= 300) throw new Error(text);
  }
}

/** Each call then takes time and one of the trigger's connections. Each folder has the pages of a busy month. */
function delayBucket({ bucket, timeline }: World): void {
  const trip = (): Promise<void> => new Promise((resolve) => void setTimeout(resolve, bucketCallMs));
  for (const method of ["get", "put", "list", "delete"] as const) {
    const direct = bucket[method].bind(bucket) as (...given: unknown[]) => Promise<unknown>;
    const trips = method === "list" ? monthPages : 1;
    const delayed = async (...given: unknown[]): Promise<unknown> => {
      for (let made = 0; made < trips; made += 1) await (timeline.request.getStore()?.call(trip) ?? trip());
      return await direct(...given);
    };
    Object.assign(bucket, { [method]: delayed });
  }
}

export const backups: Figure = {
  name: "backups of 1,000 changed groups",
  unit: "ms",
  targets: [15 * minute, 15 * minute],
  measure: ({ scale }) =>
    inProject({ layout: presets.world, vars: { RAFT_ACCESS: undefined } }, async (project) => {
      const groups = Array.from({ length: Math.ceil(1000 * scale) }, (_, at) => `tenant-${at}`);
      const values: number[] = [];
      // The bill would visit each object at each event.
      project.timeline.beforeEvent = () => undefined;
      delayBucket(project);
      for (const kind of ["keys", "since"]) {
        const written = new Set<string>();
        const put = project.bucket.put.bind(project.bucket);
        project.bucket.put = (name, ...rest) => {
          if (name.includes(`/${kind}-`)) written.add(name.slice(0, name.indexOf("/")));
          return put(name, ...rest);
        };
        await writeAll(project, groups, kind);
        await project.sleep(2 * minute);
        const sinceMs = project.nowMs;
        const failure = await project.trigger();
        const missed = groups.filter((group) => !written.has(group)).length;
        if (failure !== null || missed > 0) throw new Error(`${missed} groups have no ${kind}: ${failure}`);
        values.push(((project.nowMs - sinceMs) * 1000) / groups.length);
      }
      const detail = `first copies / changes, from ${groups.length} groups on three continents; R2 takes ${bucketCallMs} ms`;
      return { values, detail };
    }),
};
