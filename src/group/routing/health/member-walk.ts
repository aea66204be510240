/**
 * Finds the nodes of a group that may have changed its members.
 *
 * The nodes that an isolate knows may all have been replaced. But statuses and records of members name further nodes.
 * `walkMembers` starts from some known nodes, the seeds, and follows those names.
 */

import type { MemberSpecification } from "../../../node/protocol/calls.ts";
import type { KeepAlive } from "../transport/node-call.ts";

interface Walk<Result> {
  readonly seeds: readonly string[];
  /** The reads of records of members. */
  readonly records?: readonly Promise<readonly string[]>[];
  /** Nodes that need no call. */
  readonly skipped?: readonly string[];
  /** Calls a node, and passes the nodes that it names to `follow`. */
  readonly ask: (node: string, follow: (nodes: readonly string[]) => void) => Promise<Result>;
  /** Whether the caller needs no further result. The open calls go on. */
  readonly until?: (result: Result) => boolean;
  readonly keepAlive?: KeepAlive | undefined;
}

/**
 * Calls each node once, as soon as a seed, a record or a response names it, because other records and nodes may hang.
 * Returns the results by node, also those of silent nodes. The caller decides what silence means.
 */
export function walkMembers<Result>(walk: Walk<Result>): Promise<Map<string, Result>> {
  const [asked, results] = [new Set(walk.skipped), new Map<string, Result>()];
  return new Promise((resolve, reject) => {
    let open = 0;
    const start = (step: Promise<void>): void => {
      open += 1;
      const ended = step.catch(reject).finally(() => {
        open -= 1;
        if (open === 0) resolve(results);
      });
      walk.keepAlive?.(ended);
    };
    const visit = async (node: string): Promise<void> => {
      asked.add(node);
      const result = await walk.ask(node, follow);
      results.set(node, result);
      if (walk.until?.(result) === true) resolve(results);
    };
    const follow = (nodes: readonly string[]): void => {
      for (const node of nodes) if (!asked.has(node)) start(visit(node));
    };
    for (const record of walk.records ?? []) start(record.then(follow));
    follow(walk.seeds);
    if (open === 0) resolve(results);
  });
}

export function isVoter({ role }: MemberSpecification): boolean {
  return role === "voter";
}

/** Whether a majority of the voters among these members passes the test. */
export function holdsForMajority(
  members: readonly MemberSpecification[],
  test: (voter: MemberSpecification) => boolean,
): boolean {
  const voters = members.filter(isVoter);
  return 2 * voters.filter(test).length > voters.length;
}
