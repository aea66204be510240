/** Runs the program that a script's first argument names. */

export interface Subject {
  /** What it does, for `--help`. */
  readonly summary: string;
  /** Its arguments. Missing if the program answers `--help` itself. */
  readonly words?: string;
  /** Imports the program, which reads the remaining arguments from `process.argv`. */
  readonly run: () => Promise<unknown>;
}

/** Without a subject on the command line, the first one runs. */
export async function runSubject(script: string, subjects: Readonly<Record<string, Subject>>): Promise<void> {
  const all = Object.entries(subjects);
  const [first = "-"] = process.argv.slice(2);
  const isNamed = !first.startsWith("-");
  const [name, subject] = all.find(([one]) => !isNamed || one === first) ?? [];
  const width = Math.max(...all.map(([one]) => one.length));
  const lines = all.map(([one, { summary }]) => `  ${one.padEnd(width)}  ${summary}`);
  const list = `npm run ${script} -- [SUBJECT] [--help]\n${lines.join("\n")}`;
  if (subject === undefined) {
    console.error(`There is no subject named ${first}.\n\n${list}`);
    process.exitCode = 2;
    return;
  }
  if (isNamed) process.argv.splice(2, 1);
  const wantsHelp = process.argv.includes("--help") || process.argv.includes("-h");
  if (wantsHelp && !isNamed) console.log(`${list}\n`);
  if (wantsHelp && subject.words !== undefined) {
    console.log(`${`npm run ${script} -- ${name} ${subject.words}`.trim()}\n  ${subject.summary}`);
  } else await subject.run();
}
