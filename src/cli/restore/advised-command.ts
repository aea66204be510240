/** Turns a restore that the server advises into a command that can be pasted into a shell. */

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
export function restoreCommandOf(request: string, url?: string): string {
  const [, group = "", query = ""] = /^POST \/v1\/groups\/(.+)\/restore\?(.+)$/.exec(request) ?? [];
  const parameters = [...new URLSearchParams(query)];
  if (parameters.some(([, value]) => /[\p{Cc}\uFFFD]/u.test(value))) return request;
  const words = parameters.map(([name, value]) => options[name] ?? `--${name.replace("_", "-")} ${quoted(value)}`);
  return `raftctl ${url === undefined ? "" : `--url ${quoted(url)} `}--group ${quoted(group)} restore ${words.join(" ")}`;
}

function quoted(word: string): string {
  return /^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
