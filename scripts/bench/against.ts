/** `npm run bench -- --world --against COMMIT`: the figures of an earlier commit beside today's, with the same seeds and the same meter. */

import { fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { Conditions, Figure } from "../../test/simulation/world/benchmark/scenes.ts";
import { compare, type Line } from "./figure-values.ts";
import type { Answer, Question } from "./release-process.ts";
import { writeReleaseTree } from "./release-tree.ts";
import { newFolder } from "../../test/harness/scratch.ts";

/** A last column of the table. Its texts end in a bar, or are empty if the table lacks it. */
export interface ExtraColumn {
  readonly head: string;
  cellOf(figure: Figure): Promise<string>;
}

/** Returns false if a figure is worse, or if the commit cannot play its scene. */
export async function compareWithRelease(
  commit: string,
  figures: readonly Figure[],
  conditions: Conditions,
  column: ExtraColumn,
): Promise<boolean> {
  const folder = newFolder();
  writeReleaseTree(commit, folder);
  // A scene replaces the globals of its process. The advanced serialization keeps the endless wait of a failed write.
  const release = fork(join(folder, "scripts/bench/release-process.ts"), { cwd: folder, serialization: "advanced" });
  const ended = once(release, "exit").then(() => [`the process of ${commit} has ended`]);
  process.once("exit", () => release.kill());

  const lines: Line[] = [];
  console.log(
    `| figure | ${commit} | now | by more than a twentieth |${column.head}\n| - | - | - | - |${column.head && " - |"}`,
  );
  for (const figure of figures) {
    const answered = Promise.race([once(release, "message"), ended]);
    if (release.connected) release.send({ name: figure.name, conditions } satisfies Question);
    const measured = await figure.measure(conditions);
    const cell = await column.cellOf(figure);
    const [answer] = (await answered) as [Answer];
    for (const line of compare(figure, answer, measured)) {
      console.log(
        `| ${line.name} | ${line.former} | ${line.now} | ${line.verdict} |${line.name === figure.name ? cell : ""}`,
      );
      lines.push(line);
    }
  }
  if (release.connected) release.disconnect();

  const count = (verdict: Line["verdict"]): number => lines.filter((line) => line.verdict === verdict).length;
  const [better, worse, missing] = [count("better"), count("worse"), count("not compared")];
  console.log(`\nFigures: ${lines.length}. Better: ${better}. Worse: ${worse}. Not compared: ${missing}.`);
  return worse + missing === 0;
}
