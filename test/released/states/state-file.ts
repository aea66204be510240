/** Saves the storage of all objects of a simulated deployment in a file, from which another deployment can start. */

import { readFileSync, writeFileSync } from "node:fs";
import { brotliCompressSync, brotliDecompressSync } from "node:zlib";
import type { World } from "../../world/world.ts";

/** The first line of the file. The pages of each object's database follow it, in the order of `objects`. */
interface Header<Notes> {
  readonly nowMs: number;
  readonly objects: readonly { readonly name: string; readonly alarmAtMs: number | null; readonly bytes: number }[];
  /** What the clients know, such as tokens and lease ids. */
  readonly notes: Notes;
}

/** Throws if the file exists, because a recorded state must stay as its release wrote it. */
export function saveState(world: World, file: string, notes: object): void {
  const stored = [...world.objects.values()].map(({ name, alarmAtMs, sql }) => ({
    name,
    alarmAtMs,
    pages: sql.serialize(),
  }));
  const objects = stored.map(({ pages, ...object }) => ({ ...object, bytes: pages.length }));
  const header: Header<object> = { nowMs: world.nowMs, objects, notes };
  const parts = [new TextEncoder().encode(`${JSON.stringify(header)}\n`), ...stored.map(({ pages }) => pages)];
  const whole = Uint8Array.from(parts.flatMap((part) => Array.from(part)));
  writeFileSync(file, brotliCompressSync(whole), { flag: "wx" });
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
