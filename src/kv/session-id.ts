/** The ids of client sessions, which name the author that opened them. */

/** A header returns it unchanged, together with the numbers before it. */
const maxOwnerLength = 200;

/** After a recovery from a part of the log an index can come again, but not at the same time. */
export function sessionId(index: number, timeMs: number, author: string): string {
  const numbers = `${index.toString(36)}-${timeMs.toString(36)}`;
  return author === "" ? numbers : `${numbers}-${ownerOf(author)}`;
}

/** Whether the author has opened this session. */
export function isOwnedBy(author: string, id: string): boolean {
  return ownerIn(id) === ownerOf(author);
}

/** A test of many ids for the same author. */
export function ownedBy(author: string): (id: string) => boolean {
  const owner = ownerOf(author);
  return (id) => id.endsWith(owner) && ownerIn(id) === owner;
}

/** Whether an id has the whole name. Otherwise it has a beginning that other names may share. */
export function fitsSessionId(author: string): boolean {
  return encodeURIComponent(author).length < maxOwnerLength;
}

function ownerIn(id: string): string {
  return id.split("-").slice(2).join("-");
}

function ownerOf(author: string): string {
  return encodeURIComponent(author).slice(0, maxOwnerLength);
}
