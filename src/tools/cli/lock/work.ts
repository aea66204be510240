/**
 * Finds and terminates all processes that a command has started.
 *
 * The command of `raftctl lock` and all its descendants are called its work. None of them may outlive the lock.
 * Following the parents of processes is not enough, because a daemon leaves its parent and its session, and may clear
 * its environment. So the command also gets a mark, a number that Linux passes on to every descendant (`withMark` in
 * `processes.ts`).
 */

import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { listProcesses, type Process, startOf } from "./processes.ts";

/**
 * The environment variable that lists the id of each `Work` that a process belongs to. There can be several, because
 * locks can be nested.
 */
export const workVariable = "RAFT_LOCK_WORK";
/**
 * The environment variable in which a guard process has the mark of the work that it watches. The variable must not
 * contain that work's id, because the guard would then count as a part of the work.
 */
export const guardVariable = "RAFT_LOCK_GUARD";
const pollMs = 25;
/** A mark is stored as a limit of file locks. Marks are far above any real limit, and fit into 31 bits. */
const firstMark = 2 ** 30;

/**
 * A process belongs to the work if it has the work's mark, has its id in the environment, is in the session of the command,
 * or descends from a process that belongs to it. No single sign is enough: a process can lose each of them.
 */
export class Work {
  readonly mark: string;
  /**
   * The marks that identify this work's processes: its own mark, and the marks of nested locks. The command of a nested
   * lock has that lock's mark instead of this work's.
   */
  private readonly marks: Set<string>;
  private readonly id: string;
  private readonly owner: number;
  private readonly since: number;
  /**
   * The command's process id, which is trusted only until the first scan. Once the command has ended, another process
   * can get that id.
   */
  private first: number | undefined;
  private command: number | undefined;
  private session: number | undefined;
  private hadSession = true;
  /**
   * The start time of each of the work's processes at the last scan, by process id. The time distinguishes a process
   * from a later process with the same id.
   */
  private known = new Map<number, string>();

  /**
   * @param id a UUID
   * @param owner the process id of the raftctl that starts the command
   */
  constructor(id: string, owner: number) {
    this.id = id;
    this.mark = markOf(id);
    this.marks = new Set([this.mark]);
    this.owner = owner;
    this.since = startOf(owner);
  }

  begin(pid: number): void {
    this.first = pid;
    this.command = pid;
    // Without a terminal, the command leads a new session, whose id is its process id. At a terminal it leads none, and
    // this id matches no process.
    this.session = pid;
    this.scan();
  }

  /** Returns the ids of the running processes. */
  scan(): number[] {
    const all = listProcesses(this.since);
    if (all === undefined) return this.command !== undefined && send(this.command, 0) ? [this.command] : [];
    const found = new Map(all.filter((one) => this.hasSign(one)).map(({ pid, start }) => [pid, start]));
    // The iteration also visits what it adds.
    for (const member of found.keys()) {
      for (const { pid, parent, start } of all) if (parent === member) found.set(pid, start);
    }
    this.known = found;
    if (this.learnMarks(all.filter(({ pid }) => found.has(pid)))) return this.scan();
    // The id of a session is free for others when its last process has ended.
    const hasSession = all.some(({ session }) => session === this.session);
    if (!hasSession && !this.hadSession) this.session = undefined;
    this.hadSession = hasSession;
    this.first = undefined;
    return [...found.keys()];
  }

  /**
   * Whether all processes have ended. It scans twice, because a scan can find nothing if a process starts a child and
   * exits during that scan.
   */
  isOver(): boolean {
    return this.scan().length + this.scan().length === 0;
  }

  /** Returns whether a process has got the signal. */
  signal(name: NodeJS.Signals): boolean {
    const pids = this.scan();
    if (process.platform !== "win32") return pids.filter((pid) => send(pid, name)).length > 0;
    return pids.filter((pid) => spawnSync("taskkill", ["/pid", String(pid), "/t", "/f"]).status === 0).length > 0;
  }

  /** Waits for the end of all processes while `leftMs` allows it, and then kills them. */
  async killAfter(leftMs: () => number): Promise<void> {
    while (leftMs() > 0 && !this.isOver()) await sleep(Math.max(0, Math.min(pollMs, leftMs())));
    // A process can start another between the scan and the signal.
    while (this.signal("SIGKILL")) await sleep(pollMs);
  }

  /**
   * Adds the marks of nested locks. The guard of a nested lock is a part of this work, and its environment has the mark
   * of the work that it watches. Returns whether a mark is new.
   */
  private learnMarks(members: readonly Process[]): boolean {
    const { size } = this.marks;
    for (const { environment } of members) {
      const mark = guardedMark.exec(environment())?.[1];
      if (mark !== undefined) this.marks.add(mark);
    }
    return this.marks.size > size;
  }

  private hasSign({ pid, session, start, environment, mark }: Process): boolean {
    // The owner has the mark while it starts the command.
    if (pid === this.owner) return false;
    if (pid === this.first || session === this.session || this.known.get(pid) === start) return true;
    return environment().includes(this.id) || this.marks.has(mark());
  }
}

const guardedMark = new RegExp(`(?:^|\\0)${guardVariable}=(\\d+)`);

export function markOf(id: string): string {
  return String(firstMark + (Number.parseInt(id.slice(0, 8), 16) % firstMark));
}

/** False if the process has ended, or belongs to another user. */
function send(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}
