/**
 * Reads and writes paths as `cp` does: pipes and devices, through links, and with the mode that a file has.
 *
 * `backup` and `export` often replace the only earlier copy of some data, so a failure must leave that file as it was.
 * They first write a temporary file, the draft, and then rename it to the target. Where a rename would do harm or is
 * not possible, as for a file with hard links or in a read-only folder, the complete draft is copied over the target
 * instead.
 */

import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { CliError, exitCode } from "../exit.ts";
import { stdout } from "../terminal/stdout.ts";

type Chunks = AsyncIterable<Uint8Array | string>;

const privateMode = 0o600;
const descriptors = { input: 0, output: 1 } as const;

/** Whether a path is `-`, or another name of a standard stream, such as `/dev/stdout`. */
export function isStandard(path: string, stream: keyof typeof descriptors): boolean {
  if (path === "-") return true;
  if (!namesDescriptor(path)) return false;
  const [named, open] = [statOf(path), fs.fstatSync(descriptors[stream])];
  return named?.dev === open.dev && named.ino === open.ino;
}

function namesDescriptor(path: string): boolean {
  return /^\/(?:dev\/(?:std\w+|fd\/\d+)|proc\/\w+\/fd\/\d+)$/.test(path);
}

export function statOf(path: string): fs.Stats | undefined {
  try {
    return fs.statSync(path, { throwIfNoEntry: false });
  } catch (error) {
    throw unusable(path, error);
  }
}

/**
 * Writes the chunks to a path. An existing file keeps its content until all chunks have arrived.
 *
 * @param mode the permissions of a new file, before the umask is applied
 */
export async function writePath(path: string, chunks: Chunks, mode = 0o666): Promise<void> {
  try {
    if (isStandard(path, "output")) await pipeline(chunks, stdout, { end: false });
    else await writeNamed(path, chunks, mode);
  } catch (error) {
    const { syscall, message } = error as NodeJS.ErrnoException;
    if (syscall === undefined) throw error;
    throw new CliError(`${path} cannot be written: ${message}`, exitCode.output);
  }
}

/** A backup or an export without keys is shorter than this, so a longer file need not be read. */
const maxEmptyBytes = 4096;

/**
 * Whether a write to the path would replace a file that may have keys.
 *
 * @param isEmpty whether the content of a short file has no keys. If it throws, the file is assumed to have keys
 */
export function mayHaveKeys(path: string, isEmpty: (content: Buffer) => boolean): boolean {
  const file = isStandard(path, "output") ? undefined : statOf(path);
  if (file?.isFile() !== true || file.size === 0) return false;
  try {
    return file.size > maxEmptyBytes || !isEmpty(fs.readFileSync(path));
  } catch {
    return true;
  }
}

/**
 * Copies a file to an unused name that ends in `.bak`, and returns that path. Only its owner can read the copy. If the
 * copy can't be written in the file's folder, it goes to a temporary folder.
 */
export async function keepCopy(path: string): Promise<string> {
  const copyTo = async (stem: string): Promise<string> => {
    let copy = `${stem}.bak`;
    for (let number = 2; fs.existsSync(copy); number += 1) copy = `${stem}.${number}.bak`;
    await withDraft(dirname(copy), async (draft) => {
      const target = openDraft(draft, privateMode, true);
      await pipeline(fs.createReadStream(path), target);
      fs.renameSync(draft, copy);
    });
    return copy;
  };
  return await copyTo(path).catch(() => copyTo(join(fs.mkdtempSync(join(tmpdir(), "raftctl-")), basename(path))));
}

async function writeNamed(path: string, chunks: Chunks, mode: number): Promise<void> {
  const present = writable(path);
  if (present !== undefined && !present.isFile()) {
    await pipeline(chunks, fs.createWriteStream(path));
    return;
  }
  // A file with hard links, or one that is named by its descriptor, is overwritten in place. After a rename, its other
  // names and open descriptors would still lead to the old content.
  const isShared = present !== undefined && (present.nlink > 1 || namesDescriptor(path));
  const target = present === undefined || isShared ? path : fs.realpathSync(path);
  const isBeside =
    !isShared && (present === undefined || succeeds(() => fs.accessSync(dirname(target), fs.constants.W_OK)));
  await withDraft(isBeside ? dirname(target) : tmpdir(), async (draft, keep) => {
    await pipeline(chunks, openDraft(draft, present === undefined ? mode : privateMode, true));
    if (isBeside && replaces(draft, target, present)) return;
    try {
      overwrite(target, draft);
    } catch (error) {
      keep();
      const advice = `The complete new content is in ${draft}.`;
      throw new CliError(`${path} cannot be written: ${(error as Error).message}`, exitCode.output, advice);
    }
  });
}

/**
 * Copies the draft over the target in place. It is synchronous, so that no signal handler can end the process while the
 * target is partly overwritten.
 */
function overwrite(target: string, draft: string): void {
  const [from, to] = [fs.openSync(draft, "r"), fs.openSync(target, fs.constants.O_WRONLY)];
  try {
    const [oldBytes, newBytes] = [fs.fstatSync(to).size, fs.fstatSync(from).size];
    try {
      // The part that needs more space comes first, so that a full disk leaves the old content.
      copyBytes(from, to, oldBytes, newBytes);
    } catch (error) {
      fs.ftruncateSync(to, oldBytes);
      throw error;
    }
    copyBytes(from, to, 0, Math.min(oldBytes, newBytes));
    fs.ftruncateSync(to, newBytes);
    fs.fsyncSync(to);
  } finally {
    for (const descriptor of [from, to]) fs.closeSync(descriptor);
  }
}

function copyBytes(from: number, to: number, start: number, end: number): void {
  const buffer = new Uint8Array(1024 * 1024);
  for (let at = start; at < end;) {
    const read = fs.readSync(from, buffer, 0, Math.min(buffer.length, end - at), at);
    if (read === 0) throw new Error("the new content is incomplete");
    at += fs.writeSync(to, buffer, 0, read, at);
  }
}

/** Returns the status of the path. Throws if `cp` would not write there. */
function writable(path: string): fs.Stats | undefined {
  if (path === "") throw new CliError("The file name is empty.", exitCode.usage);
  const present = statOf(path);
  if (present?.isDirectory() === true || path.endsWith("/")) throw isFolder(path);
  if (present === undefined && fs.lstatSync(path, { throwIfNoEntry: false }) !== undefined) {
    throw new CliError(`${path} is a link to a file that does not exist.`, exitCode.usage);
  }
  try {
    fs.accessSync(present === undefined ? dirname(path) : path, fs.constants.W_OK);
  } catch (error) {
    throw unusable(path, error);
  }
  return present;
}

/** False if the draft cannot take the owner or the place of the file, which may be a mount point. */
function replaces(draft: string, target: string, present: fs.Stats | undefined): boolean {
  return succeeds(() => {
    if (present !== undefined) {
      fs.chownSync(draft, present.uid, present.gid);
      fs.chmodSync(draft, present.mode & 0o7777);
    }
    fs.renameSync(draft, target);
  });
}

function succeeds(action: () => void): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
}

/** Runs `action` with a file that has the content of `path` and can be read repeatedly. A pipe is copied first. */
export async function withFile<Result>(path: string, action: (path: string) => Promise<Result>): Promise<Result> {
  const isInput = isStandard(path, "input");
  if (!isInput && readable(path).isFile() && !namesDescriptor(path)) return await action(path);
  return await withCopy(isInput ? process.stdin : fs.createReadStream(path), action);
}

/** Runs `action` with a temporary file of these bytes, which only its owner can read. */
export async function withCopy<Result>(
  source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  action: (path: string) => Promise<Result>,
): Promise<Result> {
  return await withDraft(tmpdir(), async (draft) => {
    await pipeline(source, openDraft(draft, privateMode, false));
    return await action(draft);
  });
}

export function readable(path: string): fs.Stats {
  const present = statOf(path);
  if (present === undefined) throw new CliError(`There is no file ${path}.`, exitCode.usage);
  if (present.isDirectory()) throw isFolder(path);
  try {
    fs.accessSync(path, fs.constants.R_OK);
  } catch (error) {
    throw unusable(path, error);
  }
  return present;
}

/** Runs `action` with an unused name, whose file is deleted afterwards, also if a signal ends the process, unless it calls `keep`. */
async function withDraft<Result>(
  folder: string,
  action: (draft: string, keep: () => void) => Promise<Result>,
): Promise<Result> {
  const draft = join(folder, `.raftctl-${randomBytes(8).toString("hex")}.part`);
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
  let isKept = false;
  const remove = (): void => {
    if (!isKept) fs.rmSync(draft, { force: true });
  };
  const exit = (signal: (typeof signals)[number]): void => {
    remove();
    for (const one of signals) process.off(one, exit);
    // An exit would wait for a read of a pipe, which may never return. A command that handles the signal ends by itself.
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  };
  for (const signal of signals) process.on(signal, exit);
  try {
    return await action(draft, () => (isKept = true));
  } finally {
    for (const signal of signals) process.off(signal, exit);
    remove();
  }
}

/**
 * Opens the file at once. A stream that opens it by itself does so later. If its source fails first, it could create
 * the draft after `withDraft` has removed it.
 */
function openDraft(draft: string, mode: number, flush: boolean): fs.WriteStream {
  return fs.createWriteStream(draft, { fd: fs.openSync(draft, "wx", mode), flush });
}

function isFolder(path: string): CliError {
  return new CliError(`${path} is a folder.`, exitCode.usage, "Name a file.");
}

function unusable(path: string, error: unknown): CliError {
  return new CliError(`${path} cannot be used: ${(error as Error).message}`, exitCode.usage);
}
