/** Runs the command of `watch KEY -- COMMAND` for each change, as etcdctl does. */

import { once } from "node:events";
import { existsSync, statSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join, resolve } from "node:path";
import { spawn } from "cross-spawn";
import type { Change } from "../../../client/index.ts";
import { CliError, exitCode, messageOf } from "../exit.ts";

/**
 * Divides the operands of `watch` into its keys and its command.
 *
 * @param line all words of the command line, because commander drops the `--`
 */
export function splitOperands(
  operands: readonly string[],
  line: readonly string[],
): { readonly keys: readonly string[]; readonly command: readonly string[] } {
  const after = line.includes("--") ? line.slice(line.indexOf("--") + 1) : [];
  const [program = "-"] = after;
  // Keys that begin with a dash follow `--`, too.
  const command = program.startsWith("-") || after.length === operands.length ? [] : after;
  if (command.length > 0 && !isProgram(program)) {
    throw new CliError(
      `The command ${program} was not found.`,
      exitCode.usage,
      "For a range of keys, leave out the --.",
    );
  }
  const keys = operands.slice(0, operands.length - command.length);
  if (keys.length > 2) throw new CliError("watch takes at most two keys.", exitCode.usage, "A command must follow --.");
  return { keys, command };
}

function isProgram(name: string): boolean {
  const { PATH: path = "", PATHEXT: endings = "" } = process.env;
  const folders = /[/\\]/.test(name) ? ["."] : path.split(delimiter);
  const files = folders.flatMap((folder) => ["", ...endings.split(";")].map((end) => resolve(folder, name + end)));
  return files.some((file) => existsSync(file) && statSync(file).isFile());
}

/**
 * Runs the command for one change, and throws if it fails. The environment variables describe the change. The type, key
 * and value are in quotes as with etcdctl, because scripts written for etcdctl remove those quotes. If the value is too
 * large for the environment, the command gets it in a file.
 */
export async function runFor(
  { type, entry }: Change,
  [program = "", ...words]: readonly string[],
  signal: AbortSignal,
  warn: (message: string) => void,
): Promise<void> {
  const env = {
    ...process.env,
    ETCD_WATCH_REVISION: String(entry.modRevision),
    ETCD_WATCH_EVENT_TYPE: type === "put" ? '"PUT"' : '"DELETE"',
    ETCD_WATCH_KEY: JSON.stringify(entry.key),
    ETCD_WATCH_VALUE: undefined,
    RAFTCTL_VALUE_FILE: undefined,
  };
  const value = Buffer.from(entry.value ?? []);
  const run = async (variables: Readonly<Record<string, string>>): Promise<void> => {
    const child = spawn(program, words, {
      env: { ...env, ...variables },
      signal,
      stdio: ["ignore", "inherit", "inherit"],
    });
    await once(child, "exit");
    if (child.exitCode !== 0) throw new Error(`it ended with ${child.exitCode ?? child.signalCode}`);
  };
  try {
    await run({ ETCD_WATCH_VALUE: JSON.stringify(value.toString()) }).catch(async (error: unknown) => {
      if ((error as NodeJS.ErrnoException).code !== "E2BIG") throw error;
      warn(
        `The value at revision ${entry.modRevision} is too large for ETCD_WATCH_VALUE. Read the file $RAFTCTL_VALUE_FILE.`,
      );
      await withFile(value, (path) => run({ RAFTCTL_VALUE_FILE: path }));
    });
  } catch (error) {
    if (signal.aborted) return;
    throw new CliError(`${program} failed at revision ${entry.modRevision}: ${messageOf(error)}.`, exitCode.refused);
  }
}

/**
 * Calls `use` with the path of a temporary file that contains the value. The value may be a secret, so the file is in a
 * folder from `mkdtemp`, which only its owner can open.
 */
async function withFile(value: Uint8Array, use: (path: string) => Promise<void>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), "raftctl-"));
  try {
    await writeFile(join(folder, "value"), value);
    await use(join(folder, "value"));
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
