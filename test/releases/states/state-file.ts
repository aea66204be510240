/** Starts a simulated deployment from a file with the storage of all objects that a release has left. */

import { readFileSync } from "node:fs";
import { brotliDecompressSync } from "node:zlib";
import type { World } from "../../simulation/world/world.ts";

/** The first line of the file. The pages of each object's database follow it, in the order of `objects`. */
interface Header<Notes> {
  readonly nowMs: number;
  readonly objects: readonly { readonly name: string; readonly alarmAtMs: number | null; readonly bytes: number }[];
  /** What the clients know, such as tokens and lease ids. */
  readonly notes: Notes;
}

/** Fills an unused deployment, at the time at which the state was saved. Returns the notes. */
export async function loadState<Notes>(world: World, file: string): Promise<Notes> {
  const whole = brotliDecompressSync(readFileSync(file));
  let at = whole.indexOf("\n") + 1;
  const { nowMs, objects, notes } = JSON.parse(whole.toString("utf8", 0, at)) as Header<Notes>;
  await world.sleep(nowMs - world.nowMs);
  for (const { name, alarmAtMs, bytes } of objects) {
    const object = world.object(name);
    object.suspend();
    object.sql.deserialize(whole.subarray(at, (at += bytes)));
    object.alarmAtMs = alarmAtMs;
    object.resume();
  }
  return notes;
}
