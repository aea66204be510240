/** Parses scenario files: comments, commands, and the trace below each command. */

import { Trace, logTable } from "./trace.ts";
import { perform, wordsOf } from "./commands.ts";
import { ScenarioGroup } from "./scenario-group.ts";

const divider = "----";

/** A paragraph of the file: comments, and possibly a command with its input. */
export interface Paragraph {
  readonly comments: readonly string[];
  readonly command: string | null;
  readonly input: readonly string[];
}

/** Returns the title of a scenario, which is its first line. */
export function titleOf(text: string): string {
  return (text.split("\n")[0] ?? "").replace(/^# */, "");
}

/** Runs a scenario and returns its text with the new trace. Ignores the old one. */
export function replayFile(text: string): string {
  const chronicle = new Trace();
  const stage = new ScenarioGroup(chronicle);
  const written = paragraphsOf(text).map(({ comments, command, input }) => {
    if (command === null) return comments.join("\n");
    const trace = run(stage, chronicle, command, input);
    return [...comments, command, ...input, divider, ...trace].join("\n");
  });
  return `${written.join("\n\n")}\n`;
}

function run(stage: ScenarioGroup, chronicle: Trace, command: string, input: readonly string[]): readonly string[] {
  const { name, plain } = wordsOf(command);
  if (name === "logs") return logTable(stage, plain.length === 0 ? stage.ids : plain);
  perform(stage, command, input.join(" "));
  return chronicle.take();
}

export function paragraphsOf(text: string): readonly Paragraph[] {
  return text
    .replaceAll("\r\n", "\n")
    .split(/\n\n+/)
    .map((paragraph) => paragraph.split("\n").filter((line) => line !== ""))
    .filter((lines) => lines.length > 0)
    .map((lines) => {
      const comments = lines.filter((line) => line.startsWith("#"));
      const rest = lines.slice(comments.length);
      const end = rest.indexOf(divider);
      const [command = null, ...input] = end < 0 ? rest : rest.slice(0, end);
      return { comments, command, input };
    });
}
