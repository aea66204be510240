/** The changes that `add` intends, and the step that makes all of them or none. */

import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { CliError, exitCode } from "../exit.ts";
import type { FileChange } from "./document.ts";

export interface Plan {
  readonly files: readonly FileChange[];
  /** Shown before the confirmation, and also if nothing changes. */
  readonly notes: readonly string[];
  /** Shown after the files are written. */
  readonly nextSteps: readonly string[];
}

export const manual = "node_modules/durable-raft/docs";

export const firstClassNote = `A new Durable Object class needs a full deploy, not \`versions upload\`, and no rollback can cross that deploy.
With its first class, a Worker's versions also lose their preview URLs.`;

/** Restores the earlier files if one can't be written. */
export function writeAll(files: readonly { readonly file: string; readonly text: string | Uint8Array }[]): void {
  const undoSteps: (() => void)[] = [];
  try {
    for (const { file, text } of files) {
      const before = existsSync(file) ? readFileSync(file) : undefined;
      const newFolder = mkdirSync(dirname(file), { recursive: true });
      undoSteps.unshift(() => {
        if (before === undefined) rmSync(newFolder ?? file, { recursive: true, force: true });
        else if (!before.equals(readFileSync(file))) writeFileSync(file, before);
      });
      writeFileSync(file, text);
    }
  } catch (error) {
    for (const undo of undoSteps) undo();
    throw new CliError(`A file can't be written: ${(error as Error).message}. Nothing was changed.`, exitCode.refused);
  }
}
