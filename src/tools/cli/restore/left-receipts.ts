/**
 * Warns of the receipts that stay in the source when a prefix moves.
 *
 * The receipt of a transaction or of `once` is stored under a name that the application has chosen. `raftctl restore
 * --only acme/` into another group takes along only the receipts whose names begin with `acme/`. So this looks in the
 * source for receipts whose names belong to no folder of keys.
 */

import { type RaftClient, RaftError } from "../../../client/index.ts";
import { authorRoot, escapedName, privateRoot } from "../../../store/model/private-keys.ts";
import type { Context } from "../context.ts";

/** The keys of transactions' receipts and of `once`. The receipt of an `update` is named after its key, and moves with it. */
const receipt = /^_raft\/(?:%&)?([^/]*)\/(?:result|once)(?:\/|$)/;
/**
 * How many folders of receipts without a tenant are read. A group has few such folders, and the first ones are enough
 * for the warning.
 */
const maxFolders = 20;
const maxNames = 3;

/**
 * Warns of receipts that may belong to the prefix `only` but do not move with it. Suppose that `acme/` moves. A receipt
 * named `acme/…` moves too, and one named `globex/…` belongs to another tenant if the source has keys in that folder.
 * Any other receipt may be from a call of `acme`, which would run again if it were repeated in the target.
 */
export async function warnOfLeftReceipts(only: string, { connection, output }: Context): Promise<void> {
  const names = await connection
    .withClient((raft) => strayNames(raft, only))
    .catch((error: unknown) => {
      // The source may be lost, or the token may be limited to the prefix.
      if (error instanceof RaftError) return [];
      throw error;
    });
  if (names.length === 0) return;
  const examples = names.map((name) => JSON.stringify(name)).join(", ");
  const cause = `The source has receipts of transactions or results of once whose names begin with no prefix of its keys, such as ${examples}.`;
  const advice = `They stay behind, so such a call would run again in the target. Begin these names with ${only}, and move when no repetition of the old ones can come.`;
  output.note(`${cause} ${advice}`, "yellow");
}

async function strayNames(raft: RaftClient, only: string): Promise<string[]> {
  const separator = /[^\p{L}\p{N}]$/u.exec(only)?.[0] ?? "/";
  const names = new Set<string>();
  const note = (entries: readonly { readonly key: string }[]): void => {
    for (const { key } of entries) {
      const name = receipt.exec(key)?.[1]?.replaceAll(/%2[F5]/g, decodeURIComponent);
      if (name !== undefined && !name.startsWith(only) && names.size < maxNames) names.add(name);
    }
  };
  const listed = (prefix: string, delimiter?: string) =>
    raft.list({ prefix, ...(delimiter !== undefined && { delimiter }), keysOnly: true, pageSize: 1000 });
  const tenants = new Set((await listed("", separator)).commonPrefixes.map(escapedName));
  for (const root of [privateRoot, authorRoot]) {
    const { entries, commonPrefixes } = await listed(root, escapedName(separator));
    note(entries);
    const others = commonPrefixes.filter(
      (folder) => !tenants.has(folder.slice(folder.startsWith(authorRoot) ? authorRoot.length : root.length)),
    );
    for (const folder of others.slice(0, maxFolders)) note((await listed(folder)).entries);
  }
  return [...names];
}
