/**
 * A queue that runs each job at least once. See docs/build/recipes.md.
 *
 * Each job is one key, which begins with the time at which the job is due, by the clock of the program that wrote it. So the
 * first key of the prefix is the next job. A runner does not delete a job when it takes it. It claims the job, by moving its
 * due time `claimMs` into the future. If the runner dies, the job becomes due again, and another runner takes it.
 *
 * A job that has used all its attempts stays below `jobs/failed/`. To try it again, delete its key and call
 * `schedule(tx, { ...job, attempts: 0 }, 0)` in one transaction.
 */

import type { RaftClient, Transaction } from "durable-raft/client";

const maxAttempts = 5;
/** Must be longer than your slowest job. */
const claimMs = 5 * 60_000;
/** 10 seconds after the first attempt, then 20, 40 and 80. */
const retryDelayMs = (attempts: number) => 10_000 * 2 ** (attempts - 1);

export interface Job {
  /** The same in every attempt. */
  id: string;
  payload: unknown;
  /** How many times a runner has claimed the job. */
  attempts: number;
}

export interface JobQueue {
  /** Adds a job when the transaction commits. */
  enqueue: (tx: Transaction, payload: unknown, delayMs?: number) => Promise<void>;
  /** Returns `idle` if no job is due, and `failed` if the next one had no attempt left. */
  claimNext: () => Promise<{ job: Job; key: string } | "idle" | "failed">;
  runJobs: (handle: (job: Job) => Promise<void>) => Promise<void>;
}

const dueIn = (delayMs: number) => `jobs/due/${new Date(Date.now() + delayMs).toISOString()}`;

/** Each attempt has its own key, so a runner whose claim has expired can't change a later attempt. */
export async function schedule(tx: Transaction, job: Job, delayMs: number): Promise<string> {
  const key = `${dueIn(delayMs)}/${job.id}/${job.attempts}`;
  await tx.putJson(key, job);
  return key;
}

let added = 0;

/** The count in the id keeps jobs that are due in the same millisecond in the order in which they were added. */
async function enqueue(tx: Transaction, payload: unknown, delayMs = 0): Promise<void> {
  const id = `${String((added += 1)).padStart(12, "0")}-${crypto.randomUUID()}`;
  await schedule(tx, { id, payload, attempts: 0 }, delayMs);
}

const giveUp = (tx: Transaction, job: Job, error: string) => tx.putJson(`jobs/failed/${job.id}`, { ...job, error });

/** Any number of runners may use the queue at once. Jobs start in the order of their due times, but can finish in another. */
export function queueOf(raft: RaftClient): JobQueue {
  /** If the claim commits but the call still throws, the job loses one attempt, and is due again after `claimMs`. */
  const claimNext = () =>
    raft.transaction(async (tx) => {
      const [entry] = await tx.list({ prefix: "jobs/due/", end: dueIn(1), maxEntries: 1 });
      if (entry === undefined) return "idle";
      const due = entry.json<Job>();
      await tx.delete(entry.key);
      if (due.attempts >= maxAttempts) {
        await giveUp(tx, due, "The last attempt did not finish in time.");
        return "failed";
      }
      const job = { ...due, attempts: due.attempts + 1 };
      return { job, key: await schedule(tx, job, claimMs) };
    });

  const retryLater = (key: string, job: Job, error: unknown) =>
    raft.transaction(async (tx) => {
      if ((await tx.get(key)) === null) return; // The claim has expired, and another runner has the job.
      await tx.delete(key);
      if (job.attempts < maxAttempts) await schedule(tx, job, retryDelayMs(job.attempts));
      else await giveUp(tx, job, String(error).slice(0, 1000));
    });

  /** Runs one job after another, until none is due or a minute has passed. */
  async function runJobs(handle: (job: Job) => Promise<void>): Promise<void> {
    const endMs = Date.now() + 60_000;
    while (Date.now() < endMs) {
      const claim = await claimNext();
      if (claim === "idle") return;
      if (claim === "failed") continue;
      try {
        await handle(claim.job);
      } catch (error) {
        await retryLater(claim.key, claim.job, error);
        continue;
      }
      await raft.delete(claim.key);
    }
  }

  return { enqueue, claimNext, runJobs };
}
