/** Words the server's errors and advice for this page, where they name a parameter or a command that it does not have. */

import { messageOf as serverMessageOf } from "../../client/base/errors.ts";
import { type Finding, RaftError } from "../../client/index.ts";

type Facts = RaftError["facts"];

const raiseLimit = "choose “Limits…” in Groups";

/** A function returns undefined if the server's message suits the page. */
const errorWords: Readonly<Record<string, string | ((facts: Facts) => string | undefined)>> = {
  unreachable: "The server does not respond. Check that it runs, and try again.",
  forbidden: "Your token may not do this. Sign out, and sign in with a token that has more rights.",
  group_not_found: "There is no such group. Check its name. To create a group, choose “New group” in Groups.",
  group_deleted:
    "This group was deleted. To bring it back, choose “Restore…” in its Backups. To use its name for an empty group, choose “New group” in Groups.",
  awaits_restore:
    "This group has started empty, or its restore has not finished. Choose “Restore…” or “Finish…” in Backups.",
  unauthorized: "Your sign-in has ended: the token has expired or been revoked.",
  store_full: `The group has no space for this. Delete data, or ${raiseLimit} and raise its storage limit.`,
  compacted: ({ compact_revision: first }) =>
    `The history no longer has this revision. Choose ${typeof first === "number" ? `revision ${first} or ` : ""}a later one, or restore the earlier state in Backups.`,
  precondition_failed: ({ key, mod_revision: revision, setting }) => {
    if (typeof key === "string") return `The name ${key} is taken. Choose another name.`;
    if (setting !== undefined) {
      const limit = setting === "max_bytes" ? "storage" : "history";
      return `Writing these keys could push their earlier values out of the history. Restore them in Backups, or ${raiseLimit} and raise the ${limit} limit.`;
    }
    if (revision === undefined) return undefined;
    return revision === null
      ? "This key was deleted in the meantime. Open it again."
      : "Another write has created or changed this key. Open the key to see it, or choose another name.";
  },
  two_voters:
    "The group would have two voters, and would stop if either failed. To exchange a node, choose “Replace”. On the way to one or three voters, check “Allow two voters”.",
  quorum_at_risk:
    "Too few of the voters that would remain are responding. Wait for the missing nodes, or choose “Replace” for them first.",
  not_caught_up: "This node is too far behind, or does not respond. Wait until it has caught up, and try again.",
  node_in_use: "A node of this name still has data. Enter another name.",
  member_exists: "A node of this name is a member already. Enter another name.",
};

/** A refusal of the API begins with the name of the field, which the page's forms label otherwise. */
const fieldWords: readonly (readonly [start: RegExp, words: (entry: string) => string])[] = [
  [/^groups\[(\d+)\]/, (at) => `Entry ${Number(at) + 1} of “Groups”`],
  [/^prefixes\[(\d+)\]/, (at) => `Entry ${Number(at) + 1} of “Keys that begin with”`],
  [/^groups\b/, () => "“Groups”"],
  [/^prefixes\b/, () => "“Keys that begin with”"],
  [/^name\b/, () => "“Name”"],
  [/^ttl\b/, () => "“Expires after”"],
  [/^quotas\.\w+/, () => "A limit"],
  [/^operator must be ~/, () => "Choose “contains”"],
];

function inFormWords(message: string): string {
  return fieldWords.reduce((text, [start, words]) => text.replace(start, (_, entry: string) => words(entry)), message);
}

/** The message of an error, without its code. */
export function messageOf(error: unknown): string {
  if (!(error instanceof RaftError)) return error instanceof Error ? error.message : String(error);
  const words = errorWords[error.code];
  const text = typeof words === "function" ? words(error.facts) : words;
  if (text === undefined) {
    return error.code.startsWith("invalid_") ? inFormWords(serverMessageOf(error)) : serverMessageOf(error);
  }
  return error.ambiguous ? `${text} The action may have taken effect.` : text;
}

const adviceWords: Readonly<Record<string, string>> = {
  node_down: "A node that returns catches up automatically. If it is permanently lost, choose “Replace”.",
  storage_lost: "Such a node neither votes nor stores entries. Choose “Replace”.",
  node_cut_off: "“Wake it” in Cluster tests the group. If that fails, see `peer` in the logs.",
  node_slow: "If this lasts, choose “Make leader” for another node in Cluster.",
  node_displaced: "It moves back after a day, if that region is well. To choose a region, use “Replace” in Cluster.",
  region_shared: "“Replace” in Cluster moves a voter to another region.",
  one_voter: "Choose “Add a node” in Cluster twice.",
  backup_failed: "“Back up now” in Backups tries again, and shows the reason.",
  backup_unmatched: "Compare the plan with the list in Groups.",
  restore_unfinished: "If it no longer runs, choose “Finish…” or “Keep it as it is…” in Backups.",
};

/** The advice of a finding about a group of the store, for a user who may administer it. */
export function adviceOf({ code, advice }: Pick<Finding, "code" | "advice">): string {
  return (advice.includes("raftctl") ? adviceWords[code] : undefined) ?? advice;
}
