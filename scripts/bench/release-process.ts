/** Measures the figures that the parent process asks for, in the folder of `writeReleaseTree`. */

import type { Conditions, Measured } from "../../test/simulation/world/benchmark/scenes.ts";
import { loadFigures } from "./figures.ts";

export interface Question {
  readonly name: string;
  readonly conditions: Conditions;
}

/** A text is the error of a scene that the release cannot play. */
export type Answer = Measured | string;

async function measure({ name, conditions }: Question): Promise<Answer> {
  const figure = (await loadFigures(conditions.map)).find((one) => one.name === name);
  return figure === undefined ? "no figure has this name" : await figure.measure(conditions);
}

process.on("message", (question: Question) => {
  void measure(question)
    .catch(String)
    .then((answer) => process.send?.(answer));
});
process.on("disconnect", () => process.exit());
