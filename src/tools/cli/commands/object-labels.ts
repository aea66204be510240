/** Finds the names of objects that the server lists by their hashes, such as an email address. */

import { RaftError } from "../../../client/index.ts";
import type { Context } from "../context.ts";
import { CliError } from "../exit.ts";

const hashPrefix = "sha256.";

/** Returns the text to show for a group. `--group` takes either. */
export type Labels = (group: string) => string;

/** The names come from the bucket, which wakes no object. Without it, or without the right to list it, the hashes stay. */
export async function labelsOf(
  { connection }: Pick<Context, "connection">,
  groups: readonly string[],
): Promise<Labels> {
  const labels = new Map<string, string>();
  const hashed = groups.filter((group) => group.includes(`/${hashPrefix}`));
  for (const [binding, own] of Map.groupBy(hashed, (group) => group.slice(0, group.indexOf("/")))) {
    const wanted = new Set(own);
    try {
      for (let after: string | null | undefined; after !== null && wanted.size > 0;) {
        const options = { after, limit: 1000 };
        const page = await connection.administer((admin) => admin.listObjects(binding, options));
        for (const { group, name } of page.objects) {
          // A name in the form of a hash would select another object.
          if (wanted.delete(`${binding}/${group}`) && name !== null && !name.startsWith(hashPrefix)) {
            labels.set(`${binding}/${group}`, `${binding}/${name}`);
          }
        }
        after = page.next;
      }
    } catch (error) {
      if (!(error instanceof RaftError || error instanceof CliError)) throw error;
    }
  }
  return (group) => labels.get(group) ?? group;
}
