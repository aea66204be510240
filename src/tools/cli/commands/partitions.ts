/** `--partitions`: runs a command of `group` for all partitions of a name. */

import { RaftError } from "../../../client/index.ts";
import { partitionName } from "../../../client/base/partition-name.ts";
import { maxPartitions } from "../../../client/base/partitions.ts";
import { CliError, exitCode, exitCodeOf, messageOf } from "../exit.ts";
import { ProgressLine } from "../terminal/progress.ts";

const concurrentGroups = 4;
const maxGroupLength = 64;

export type PartitionNames = readonly [first: string, ...rest: string[]];

/** Throws unless the count and the longest name are within their limits. */
export function partitionNames(base: string, count: number): PartitionNames {
  if (count < 1 || count > maxPartitions) {
    throw new CliError(`--partitions must be from 1 to ${maxPartitions}.`, exitCode.usage);
  }
  const nameOf = (index: number): string => partitionName({ base, count, index });
  const excess = nameOf(count - 1).length - maxGroupLength;
  if (excess > 0) {
    throw new CliError(`With these partitions, a name can have ${base.length - excess} characters.`, exitCode.usage);
  }
  return [nameOf(0), ...Array.from({ length: count - 1 }, (_, at) => nameOf(at + 1))];
}

/** Stops after a failure. The first partition runs alone, because its creation records the count. */
export async function mapPartitions<Result>(
  [first, ...rest]: PartitionNames,
  work: (group: string) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [await work(first)];
  const progress = new ProgressLine("partitions", rest.length + 1);
  const attempt = (group: string): Promise<Result> =>
    work(group).catch((error: unknown) => {
      if (!(error instanceof RaftError || error instanceof CliError)) throw error;
      throw new CliError(`${group}: ${messageOf(error)}`, exitCodeOf(error), "Repeat the command to continue.");
    });
  try {
    while (rest.length > 0) {
      results.push(...(await Promise.all(rest.splice(0, concurrentGroups).map(attempt))));
      progress.update(results.length);
    }
    return results;
  } finally {
    progress.end();
  }
}
