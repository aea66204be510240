/** Reacts to changes of a project's files. */

import { statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** Polling also sees editors that replace a file, and files that do not exist yet. */
const pollMs = 300;

/**
 * Runs without end, one reaction at a time. A change during a reaction causes another one.
 *
 * @param react returns the files to watch from then on
 */
export async function whenChanged(
  initial: readonly string[],
  react: () => Promise<readonly string[]>,
  onError: (error: unknown) => void,
): Promise<never> {
  let times = new Map(initial.map((file) => [file, changeTimeMs(file)]));
  for (;;) {
    await sleep(pollMs);
    if ([...times].every(([file, timeMs]) => changeTimeMs(file) === timeMs)) continue;
    const seen = new Map([...times.keys()].map((file) => [file, changeTimeMs(file)]));
    times = seen;
    try {
      times = new Map((await react()).map((file) => [file, seen.get(file) ?? changeTimeMs(file)]));
    } catch (error) {
      onError(error);
    }
  }
}

function changeTimeMs(file: string): number {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
}
