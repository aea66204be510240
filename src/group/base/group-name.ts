/** The names by which an operator selects a group: `shop` in the store, and `BOOK/acme` for an object or a state machine. */

/** Whether the name begins with a binding. A group of the store has no slash. */
export function isBoundName(name: string | undefined): boolean {
  return name?.includes("/") === true;
}

/** Returns a command of raftctl for this group, as advice shows it. */
export function commandFor(group: string | undefined, words: string): string {
  const option = group === undefined || group === "default" ? "" : `--group ${shellWord(group)} `;
  return `\`raftctl ${option}${words}\``;
}

export function shellWord(word: string): string {
  return /^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}
