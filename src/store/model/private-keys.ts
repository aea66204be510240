/**
 * Lists the kinds of private keys below `_raft/`, and how access checks, lists, watches, restores and copies treat
 * each.
 *
 * The client builds `once`, transactions, rate limits and permits from ordinary keys below `_raft/`. These private keys
 * can't all be treated like an application's data. For example, a restore must bring back the result of a `once`, but
 * not the claim of a call that was running during the backup. So each kind has one row here, which says which callers
 * may use it, whether lists show it, and which restores write or delete it.
 */

import { type KeyRange, type KeyText, latin1FromBytes, prefixEnd } from "./key-text.ts";

/** A private key is this root, a name with `%` and `/` escaped, a slash, and an ending that gives its kind. */
export const privateRoot = "_raft/";
/** The root of the keys that only their author may use. No escaped name begins with `%&`, so no prefix of a token leads here. */
export const authorRoot = "_raft/%&";

const privateRange: KeyRange = { from: privateRoot, to: prefixEnd(privateRoot) };

/**
 * The restores and copies that a rule applies to. `prefix` means those of a prefix and those of a whole group, `group`
 * only those of a whole group, and `never` none.
 */
type Reach = "prefix" | "group" | "never";

export interface PrivateRules {
  /**
   * Which callers may read and write the key. With `name`, the name within the key must begin with one of the caller's
   * prefixes. With `author`, the caller must have the prefixes of the key's author.
   */
  readonly access: "name" | "author";
  /**
   * Whether lists, counts and watches include the key, and therefore backups too. With `below`, they include it only if
   * they ask for keys below `_raft/`.
   */
  readonly shown: "always" | "below" | "never";
  /** The restores, imports, copies and moves that write it. */
  readonly carried: Reach;
  /** The restores with `exact` that delete it if the backup lacks it. */
  readonly rolledBack: Reach;
  /** Whether a restore compares it afterwards. */
  readonly isCompared: boolean;
}

const usual = { access: "name", shown: "always", carried: "prefix", rolledBack: "prefix", isCompared: true } as const;
/**
 * The rules of a key that belongs to a running call, which only its own group knows. A restored one would displace the
 * outcome of that call, so it is never carried.
 */
const running = { ...usual, carried: "never", rolledBack: "never" } as const;

export const privateKinds = {
  /**
   * A priority key, which reserves a contested key for a transaction or update. Ordinary lists leave it out, because a
   * transaction would otherwise list its own priority key.
   */
  turn: { ...running, shown: "below" },
  /** The key of `once` while its work runs. */
  claim: running,
  /** The outcome of `once`. A rollback can't undo work such as a payment, so the result stays. */
  result: { ...usual, rolledBack: "never" },
  /** The result of a transaction or update with an idempotency key. A rollback undoes its writes. */
  receipt: usual,
  /**
   * The receipt of a transaction whose token has several prefixes. The result may have data from all of them, so no
   * single prefix gives access to it.
   */
  authorReceipt: { ...usual, access: "author" },
  /** An empty key at the shared key of an `authorReceipt`. It stops the commit of a wider token that is already running. */
  marker: { ...running, shown: "never" },
  /**
   * A count of a rate limit. A restore does not compare it, because even callers that write no other key keep changing
   * it.
   */
  limit: { ...usual, isCompared: false },
  /**
   * A caller's place in the queue for permits. Like the key of a lock, it is restored with a whole group, and then
   * expires.
   */
  place: { ...usual, carried: "group", rolledBack: "group" },
} as const satisfies Record<string, PrivateRules>;

export type PrivateKind = keyof typeof privateKinds;

/**
 * The rules of a key below `_raft/` that has no known kind, which any writer can put. A restore writes it like other
 * keys, but the rollback of a prefix does not delete it.
 */
const unknown: PrivateRules = { ...usual, rolledBack: "group" };

const endings: readonly (readonly [ending: RegExp, kind: PrivateKind, kindIfEmpty?: PrivateKind])[] = [
  [/^turn$/, "turn"],
  [/^once$/, "result", "claim"],
  [/^(?:result$|results\/)/, "receipt", "marker"],
  [/^updates\//, "receipt"],
  [/^limit\//, "limit"],
  [/^permits\//, "place"],
];

/**
 * A key with the parts of its content that decide its kind. A deleted key has no content, and gets the same kind as a
 * key that is not empty.
 */
export interface Stored {
  readonly key: Uint8Array | KeyText;
  readonly value?: Uint8Array | null;
  readonly valueBytes?: number;
  readonly metadata?: string;
}

const rootCodes = Array.from(privateRoot, (character) => character.charCodeAt(0));

export function isPrivate(key: Uint8Array | KeyText): boolean {
  return typeof key === "string" ? key.startsWith(privateRoot) : rootCodes.every((code, at) => key[at] === code);
}

/** Undefined for the keys of applications. */
export function privateKindOf({
  key,
  value,
  valueBytes = value?.length,
  metadata = "",
}: Stored): PrivateKind | undefined {
  if (!isPrivate(key)) return undefined;
  const text = typeof key === "string" ? key : latin1FromBytes(key);
  if (text.startsWith(authorRoot)) return "authorReceipt";
  const rest = text.slice(text.indexOf("/", privateRoot.length) + 1);
  const [, kind, kindIfEmpty = kind] = endings.find(([ending]) => ending.test(rest)) ?? [];
  return valueBytes === 0 && metadata === "" ? kindIfEmpty : kind;
}

export function rulesOf(stored: Stored): PrivateRules {
  const kind = privateKindOf(stored);
  return kind !== undefined ? privateKinds[kind] : isPrivate(stored.key) ? unknown : usual;
}

/** Whether a range has private keys among others, only private keys, or none. */
export function privateShareOf({ from, to }: KeyRange): "some" | "all" | "none" {
  if (to <= privateRange.from || from >= privateRange.to) return "none";
  return from >= privateRange.from && to <= privateRange.to ? "all" : "some";
}

export function privatePartOf({ from, to }: KeyRange): KeyRange {
  return { from: from > privateRange.from ? from : privateRange.from, to: to < privateRange.to ? to : privateRange.to };
}

/** Whether a list, count or watch of a range has this key of it. */
export function isShown(stored: Stored, range: KeyRange): boolean {
  const { shown } = rulesOf(stored);
  return shown === "always" || (shown === "below" && privateShareOf(range) === "all");
}

/**
 * Whether a restore, import, copy or move writes this key.
 *
 * @param prefixBytes the length of the prefix that has selected it
 */
export function isCarried(stored: Stored, prefixBytes: number): boolean {
  return reaches(rulesOf(stored).carried, prefixBytes);
}

/** Whether a restore with `exact` deletes this key if the backup lacks it. */
export function isRolledBack(stored: Stored, prefixBytes: number): boolean {
  return reaches(rulesOf(stored).rolledBack, prefixBytes);
}

/** A prefix up to the length of the root selects all private keys, as a whole group does. */
function reaches(reach: Reach, prefixBytes: number): boolean {
  return reach === "prefix" || (reach === "group" && prefixBytes <= privateRoot.length);
}

/** A name, or the beginning of names, as it stands in their keys. */
export function escapedName(name: KeyText): KeyText {
  return name.replaceAll(/[%/]/g, encodeURIComponent);
}
