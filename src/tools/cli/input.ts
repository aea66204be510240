/** Reads values, files and answers of the user. */

import { fstatSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { CliError, exitCode } from "./exit.ts";
import { isStandard, readable } from "./files/paths.ts";

/** `what` tells a user at a terminal what to type, if the path is standard input. */
export async function readPath(path: string, what: string): Promise<Uint8Array> {
  if (isStandard(path, "input")) return await readStdin(what);
  readable(path);
  try {
    return await readFile(path);
  } catch (error) {
    throw new CliError(`${path} cannot be read: ${(error as Error).message}`, exitCode.usage);
  }
}

/** Reads standard input to its end. `what` tells a user at a terminal what to type. */
export async function readStdin(what: string): Promise<Uint8Array> {
  if (process.stdin.isTTY) process.stderr.write(`Type ${what}, then press Ctrl-D on an empty line.\n`);
  // Node reads a folder as empty input.
  if (fstatSync(0).isDirectory()) throw new CliError("The standard input is a folder.", exitCode.usage);
  const chunks: Uint8Array[] = [];
  for await (const chunk of process.stdin) chunks.push(chunk as Uint8Array);
  return Buffer.concat(chunks);
}

/** Whether data arrives on standard input, which it consumes. Undefined if the input stays open and silent. */
export async function receivesInput(waitMs: number): Promise<boolean | undefined> {
  const first = process.stdin[Symbol.asyncIterator]().next();
  const chunk = await Promise.race([first, sleep(waitMs, undefined, { ref: false })]);
  process.stdin.destroy();
  return chunk === undefined ? undefined : chunk.done !== true;
}

export function canAsk(): boolean {
  return process.stdin.isTTY && process.stderr.isTTY;
}

/** Returns undefined if the user ends the input with Ctrl-D. Ctrl-C ends the command. */
export async function ask(question: string): Promise<string | undefined> {
  const prompt = createInterface({ input: process.stdin, output: process.stderr });
  const interrupted = new AbortController();
  try {
    const answer = await new Promise<string | undefined>((resolve) => {
      prompt.once("close", () => resolve(undefined));
      prompt.once("SIGINT", () => {
        interrupted.abort("SIGINT");
        prompt.close();
      });
      void prompt.question(`${question} `).then(resolve, () => resolve(undefined));
    });
    interrupted.signal.throwIfAborted();
    return answer;
  } finally {
    prompt.close();
  }
}

/** Reads a secret without showing it. */
export async function askSecret(question: string): Promise<string | undefined> {
  process.stderr.write(`${question} `);
  const { stdin } = process;
  stdin.setRawMode(true);
  stdin.resume();
  stdin.setEncoding("utf8");
  let secret = "";
  try {
    for await (const chunk of stdin) {
      for (const character of chunk as string) {
        if (character === "\r" || character === "\n") return secret;
        if (character === "\u0003") AbortSignal.abort("SIGINT").throwIfAborted();
        if (character === "\u0004") return undefined;
        secret = character === "\u007F" ? secret.slice(0, -1) : secret + character;
      }
    }
    return secret;
  } finally {
    stdin.setRawMode(false);
    stdin.pause();
    process.stderr.write("\n");
  }
}

/**
 * Asks before something that cannot be undone. Without a terminal it refuses, and names the option that confirms.
 *
 * @param yes the command's `--yes`. Every caller must offer that option, because a script can run at a terminal too,
 * and a question would block it
 * @param flag the option that the refusal names
 */
export async function confirm(question: string, yes: boolean | undefined, flag = "--yes"): Promise<void> {
  if (yes === true) return;
  if (!canAsk()) throw new CliError(`${question} Add ${flag} to confirm.`, exitCode.usage);
  const answer = await ask(`${question} [y/N]`);
  if (!/^y(?:es)?$/i.test(answer?.trim() ?? "")) throw new CliError("Nothing was changed.", exitCode.refused);
}
