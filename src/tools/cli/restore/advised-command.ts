/** Turns a restore that the server advises into a command that can be pasted into a shell. */

import type { UnfinishedRestore } from "../../../client/index.ts";
import { plural } from "../../../support/format.ts";
import { shellWord } from "../../../group/base/group-name.ts";
import type { Term } from "../../../store/model/terms.ts";

/**
 * The parameters that become options without a value. A user who pastes the advised command has already chosen it, so
 * `--exact` gets `--yes`.
 */
const options: Readonly<Record<string, string>> = {
  exact: "--exact --yes",
  if_absent: "--keep-existing",
  allow_empty: "--allow-empty",
  accept_loss: "--accept-loss",
  revive_tokens: "--revive-tokens",
  former: "--former",
  dry_run: "--dry-run",
};

/**
 * Returns the request itself if a prefix is not text, because raftctl has no option for such a prefix.
 *
 * @param url the server that gave the advice. Without `--url`, the pasted command would go to `RAFT_URL`, which may be another deployment
 */
export function restoreCommandOf({ subject, text }: Pick<Term, "subject" | "text">, url?: string): string {
  const [group = "", query = ""] = subject.split("?");
  const parameters = [...new URLSearchParams(query)];
  if (parameters.some(([, value]) => /[\p{Cc}\uFFFD]/u.test(value))) return text;
  const words = parameters.map(([name, value]) => options[name] ?? `--${name.replace("_", "-")} ${shellWord(value)}`);
  return `raftctl ${url === undefined ? "" : `--url ${shellWord(url)} `}--group ${shellWord(group)} restore ${words.join(" ")}`;
}

export function describeUnfinished(
  into: string,
  { revision, time, from, options: given, written }: UnfinishedRestore,
): string {
  const count = written === null ? "" : `, after ${plural(written, "key")}`;
  const cause = `A restore of revision ${revision} from ${time} has not finished${count}.`;
  if (from === null) return `${cause} Its source is unknown.`;
  const pairs = Object.entries({ into, ...given, revision }).map(
    ([name, value]) => [name, String(value)] as [string, string],
  );
  const query = new URLSearchParams(pairs).toString();
  const command = restoreCommandOf({ subject: `${from}?${query}`, text: `POST /v1/groups/${from}/restore?${query}` });
  return `${cause} To finish it, which can undo later writes, run \`${command}\`.`;
}
