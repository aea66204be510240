/** Writes the code with which a program connects to a group. */

import { defaultGroup } from "./rights.ts";

export interface Connection {
  readonly url: string;
  readonly group: string;
  /** The code reads the token from the environment, so that a screen never shows it. */
  readonly needsToken: boolean;
  /** A prefix of the keys that the token may use. */
  readonly prefix: string;
  readonly mayWrite: boolean;
}

/**
 * Quotes a word for the shell. The group comes from the page's address and the prefix from an admin, so neither may be
 * run as a command when the user pastes the code.
 */
function quoted(word: string): string {
  return /^[\w./:%-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** The code by the name of its tool. */
export function snippetsFor({
  url,
  group,
  needsToken,
  prefix,
  mayWrite,
}: Connection): Readonly<Record<string, string>> {
  const key = `${prefix}hello`;
  const isDefault = group === defaultGroup;
  const lines = (write: string, read: string): string => (mayWrite ? `${write}\n${read}` : read);

  const address = quoted(
    `${url}/v1${isDefault ? "" : `/groups/${encodeURIComponent(group)}`}/kv/${encodeURIComponent(key)}`,
  );
  const curl = `curl${needsToken ? ' -H "Authorization: Bearer $RAFT_TOKEN"' : ""}`;

  const options = [
    `url: ${JSON.stringify(url)}`,
    ...(isDefault ? [] : [`group: ${JSON.stringify(group)}`]),
    ...(needsToken ? ["token: process.env.RAFT_TOKEN"] : []),
  ];
  const name = JSON.stringify(key);
  const program = (target: string): string =>
    [
      'import { connect } from "durable-raft/client";\n',
      `const raft = connect(${target});`,
      lines(`await raft.put(${name}, "world");`, `const value = await raft.getText(${name});`),
    ].join("\n");

  // raftctl reads RAFT_TOKEN by itself.
  const raftctl = `raftctl --url ${quoted(url)}${isDefault ? "" : ` --group ${quoted(group)}`}`;
  const word = `${key.startsWith("-") ? "-- " : ""}${quoted(key)}`;
  return {
    curl: lines(`${curl} -X PUT ${address} -d world`, `${curl} ${address}`),
    Worker: program(isDefault ? "" : `{ group: ${JSON.stringify(group)} }`),
    JavaScript: program(`{ ${options.join(", ")} }`),
    raftctl: lines(`${raftctl} put ${word} world`, `${raftctl} get ${word}`),
  };
}
