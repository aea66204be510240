/** The ids of client sessions, which name the author that opened them. */

/**
 * The most characters of the author in an id. With the two numbers before it, the id still fits the limit of its
 * header.
 */
const maxOwnerLength = 200;

/**
 * Builds an id from the log entry that opens the session. The index alone would not be unique, because after a forced
 * recovery it can come again, though not with the same time.
 */
export function sessionId(index: number, timeMs: number, author: string): string {
  const numbers = `${index.toString(36)}-${timeMs.toString(36)}`;
  return author === "" ? numbers : `${numbers}-${ownerOf(author)}`;
}

export function openedMsOf(id: string): number {
  return Number.parseInt(id.split("-")[1] ?? "0", 36);
}

export function isOwnedBy(author: string, id: string): boolean {
  return ownerIn(id) === ownerOf(author);
}

/** A test of many ids for the same author. */
export function ownedBy(author: string): (id: string) => boolean {
  const owner = ownerOf(author);
  return (id) => id.endsWith(owner) && ownerIn(id) === owner;
}

/**
 * Whether an id can contain the author's whole name. Otherwise it has only the beginning, which other authors may
 * share.
 */
export function fitsSessionId(author: string): boolean {
  return encodeURIComponent(author).length < maxOwnerLength;
}

function ownerIn(id: string): string {
  return id.split("-").slice(2).join("-");
}

function ownerOf(author: string): string {
  return encodeURIComponent(author).slice(0, maxOwnerLength);
}
