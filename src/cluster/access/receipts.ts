/**
 * Gives each caller the receipts of its own transactions.
 *
 * A client looks for a receipt at a shared key, below a name that one prefix covers. A caller with several prefixes may have
 * read more than that prefix, so its receipt goes to a key that depends on all of them. 0.5.0 has used the shared key for
 * every caller, so a receipt there still counts if the caller could have written it itself.
 */

import { encodeHex, sha256 } from "../../bytes/digest.ts";
import type { Item } from "../../kv/model.ts";
import { authorRoot, escapedName, privateKindOf, privateRoot } from "../../kv/private-keys.ts";
import { bytesFromLatin1, type KeyText, latin1FromBytes } from "../../kv/key-text.ts";
import type { Access } from "./access.ts";

const plainType = "application/json";
const digestLength = 32;

/** Where a caller's transaction finds and stores its result. */
export interface FoundReceipt {
  readonly key: Uint8Array;
  readonly contentType: string;
  /** Null unless a transaction of the caller has committed. */
  readonly item: Item | null;
}

/** Whether a transaction keeps its result at this key, unless its caller has several prefixes. */
export function isSharedReceipt(key: Uint8Array): boolean {
  // Only the receipt of a transaction becomes a marker when it is empty.
  return privateKindOf({ key, valueBytes: 0 }) === "marker";
}

/**
 * Returns null if the caller just uses the shared key.
 *
 * @param read reads a key with all rights, and with its author
 */
export async function findReceipt(
  access: Access | undefined,
  key: Uint8Array,
  shared: Item | null,
  read: (key: Uint8Array) => Promise<Item | null>,
): Promise<FoundReceipt | null> {
  const receipt = shared !== null && privateKindOf(shared) === "receipt" ? shared : null;
  const own = access === undefined ? null : await authorKeyOf(access, latin1FromBytes(key));
  if (access === undefined || own === null) {
    if (access?.prefixes.length === 1) return { key, contentType: await signedType(access), item: receipt };
    return receipt === shared ? null : { key, contentType: plainType, item: receipt };
  }
  const item =
    (await read(bytesFromLatin1(own))) ?? (receipt !== null && (await isOfCaller(access, receipt)) ? receipt : null);
  return { key: bytesFromLatin1(own), contentType: plainType, item };
}

/** Whether this is the key that `findReceipt` gives to the caller for some transaction. */
export async function isAuthorKey(access: Access, key: KeyText): Promise<boolean> {
  return key === (await authorKeyOf(access, privateRoot + key.slice(authorRoot.length, -digestLength - 1)));
}

/**
 * Null for a caller that stores no such receipts. The digest leaves out the text of the prefix that covers the name, so the key
 * stays valid when that prefix is renamed together with its companions.
 */
async function authorKeyOf({ prefixes, role }: Access, shared: KeyText): Promise<KeyText | null> {
  if (prefixes.length < 2 || role === "reader" || !isSharedReceipt(bytesFromLatin1(shared))) return null;
  const rest = shared.slice(privateRoot.length);
  const all = [...new Set(prefixes.map((prefix) => escapedName(latin1FromBytes(prefix))))];
  const widest = all.filter((prefix) => !all.some((other) => other !== prefix && prefix.startsWith(other)));
  const home = widest.find((prefix) => rest.startsWith(prefix));
  if (home === undefined) return null;
  const rights = [rest.slice(home.length), ...widest.filter((prefix) => prefix !== home).toSorted()];
  return `${authorRoot}${rest}/${encodeHex(await sha256(JSON.stringify(rights))).slice(0, digestLength)}`;
}

/** The content type of a receipt whose author has one prefix. It tells the receipt from those of 0.5.0, even after a restore. */
async function signedType({ scope }: Access): Promise<string> {
  return `${plainType}; by=${encodeHex(await sha256(scope)).slice(0, digestLength / 2)}`;
}

/** Whether a receipt at the shared key is that of a caller with several prefixes. */
async function isOfCaller(access: Access, { contentType, update }: Item): Promise<boolean> {
  const author = update?.author ?? "";
  // The caller's token may have got its second prefix since. Bindings have no scope, and by default the same name.
  if (contentType !== plainType) {
    return author === access.name && access.scope !== "" && contentType === (await signedType(access));
  }
  // A restore with `API_TOKEN` leaves no author.
  return author === access.name || author === "" || (await access.isPeerOf?.(author)) === true;
}
