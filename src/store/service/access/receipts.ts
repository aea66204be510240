/**
 * Decides what the stored receipts of an idempotency key mean for a caller.
 *
 * A receipt with the same idempotency key is either the caller's own first attempt, or unrelated, because another
 * tenant has chosen the same key.
 *
 * The prefixes alone don't always tell. A token that has replaced a narrower one looks like a tenant whose prefixes
 * include another's: the first must not run the transaction again, and the second must run its own. Such a receipt is a
 * candidate, and the client decides by the keys that its transaction would write.
 */

import { type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import { maxKeyBytes } from "../../model/limits.ts";
import type { Item } from "../../model/model.ts";
import { type Access, bindingName } from "./access.ts";
import {
  authorFolderOf,
  authorKeyOf,
  includesAll,
  listedPrefixes,
  type ReceiptLocation,
  locationOf,
  plainType,
  type Prefixes,
  prefixesOf,
  signedType,
  splitAt,
} from "./receipt-keys.ts";

/**
 * The most locations in which receipts are searched. One transaction reads them all, with two operations for each. Only
 * a binding or a JWT can have more prefixes than this.
 */
const maxLocations = 48;
/**
 * A receipt that 0.6.0 has stored at an author's key shows its prefixes only as a digest. To find them, all subsets of
 * the caller's first prefixes are tried, up to this many prefixes.
 */
const maxCombinedPrefixes = 8;
/** The most authors whose tokens one request looks up, because a lookup by name has to scan the stored tokens. */
const maxNames = 8;

export interface StoredReceipt {
  readonly location: ReceiptLocation;
  readonly item: Item;
}

/** A receipt that may be that of the caller's transaction. */
export interface Candidate {
  readonly item: Item;
  /**
   * The prefixes below which both the caller and the receipt's author may write. If there are none, the client's
   * transaction counts as a repetition only if it writes a key that the receipt's commit has written.
   */
  readonly prefixes: Prefixes;
  /**
   * Whether the receipt's result may be given to the client, which uses it if its transaction stays within `prefixes`.
   */
  readonly isOffered: boolean;
}

type Verdict = "first" | "unrelated" | Omit<Candidate, "item">;

/** The verdict by which any transaction with the idempotency key counts as a repetition, and gets an error. */
const refused = { prefixes: [""], isOffered: false };
/**
 * The verdict for a receipt whose author is unclear. A transaction counts as its repetition only if it writes a key
 * that the receipt's commit has written.
 */
const unproven = { prefixes: [], isOffered: false };

export class ReceiptMatcher {
  private readonly access: Access | undefined;
  private readonly asked: ReceiptLocation;
  private readonly prefixes: Prefixes;
  /** The caller's prefixes, and those of its former prefixes that lie within them. */
  private readonly granted: Prefixes;
  private readonly subsets = new Map<ReceiptLocation, ReadonlyMap<KeyText | null, Prefixes>>();
  private readonly names = new Set<string>();

  constructor(access: Access | undefined, asked: ReceiptLocation) {
    [this.access, this.asked, this.prefixes] = [access, asked, prefixesOf(access)];
    const all = [...(access?.prefixes ?? []), ...(access?.formerPrefixes ?? [])].map(latin1FromBytes);
    this.granted = [...new Set(all)].filter((prefix) => includesAll(this.prefixes, [prefix]));
  }

  /** Where the caller, or a token with some of its prefixes, would have stored the receipt. The asked location is the first. */
  locations(): ReceiptLocation[] {
    const { idempotencyKey, sharedKey } = this.asked;
    const outside = this.granted.filter((prefix) => !idempotencyKey.startsWith(prefix));
    const others = [locationOf(idempotencyKey), ...outside.map((prefix) => locationOf(idempotencyKey, prefix))]
      .filter((location) => location.sharedKey !== sharedKey && includesAll(this.prefixes, [location.name]))
      .filter((location) => authorFolderOf(location).length <= maxKeyBytes);
    return [this.asked, ...others].slice(0, maxLocations);
  }

  /**
   * Whether the prefixes in the receipt's content type show that it belongs to another tenant. Many tenants can have
   * receipts in one location, and an unrelated receipt needs no further read.
   */
  async isUnrelated({ location, item }: StoredReceipt): Promise<boolean> {
    const listed = listedPrefixes(location, item.contentType);
    if (listed === undefined || includesAll(this.prefixes, listed) || includesAll(listed, this.prefixes)) return false;
    return !(await this.hasSigned(item));
  }

  /**
   * Returns the receipt of the caller's first attempt, or else the candidates.
   *
   * @param receipts read with their authors. None is at the key where the caller stores its own receipt
   */
  async match(receipts: readonly StoredReceipt[]): Promise<{ first?: Item; candidates: readonly Candidate[] }> {
    const firsts: Item[] = [];
    const candidates: Candidate[] = [];
    for (const receipt of receipts) {
      const isShared = latin1FromBytes(receipt.item.key) === receipt.location.sharedKey;
      const verdict = await (isShared ? this.matchShared(receipt) : this.matchAuthored(receipt));
      if (verdict === "first") firsts.push(receipt.item);
      else if (verdict !== "unrelated") candidates.push({ item: receipt.item, ...verdict });
    }
    const [first, second] = firsts;
    if (first === undefined) return { candidates };
    return second === undefined ? { first, candidates: [] } : { candidates: [{ item: first, ...refused }] };
  }

  /**
   * Decides whose transaction has written a receipt at a shared key. The caller may read a shared key in any case, so
   * its right to the result needs no check.
   */
  private async matchShared({ location, item }: StoredReceipt): Promise<Verdict> {
    if (await this.hasSigned(item)) return "first";
    const isOffered = location === this.asked || this.hasNameOf(item);
    const isBelowPrefix = location.name !== location.idempotencyKey;
    const home = isBelowPrefix ? location.name : (splitAt(location, this.prefixes).home ?? "");
    if (item.contentType !== plainType) return { prefixes: [home], isOffered };
    // A plain receipt is from 0.5.0, or from a caller without prefixes. `API_TOKEN` and its restores leave no author.
    const author = item.update?.author ?? "";
    if (location === this.asked && (author === "" || author === this.access?.name)) return "first";
    if (author === "") return { prefixes: [home], isOffered };
    const tokens = await this.tokensNamed(author);
    if (!includesAll(this.prefixes, tokens.flat())) {
      const isRelated = (other: Prefixes) => includesAll(this.prefixes, other) || includesAll(other, this.prefixes);
      return tokens.some(isRelated) ? unproven : "unrelated";
    }
    if (this.hasNameOf(item)) return "first";
    if (tokens.length === 0) return unproven;
    return tokens.every((other) => includesAll(other, this.prefixes))
      ? "first"
      : { prefixes: tokens.flat(), isOffered };
  }

  private async matchAuthored(receipt: StoredReceipt): Promise<Verdict> {
    const { location, item } = receipt;
    if (this.prefixes.includes("") && location === this.asked) return "first";
    if (this.access?.role === "reader") return "unrelated";
    const [author, isSigned] = [await this.prefixesBehind(receipt), await this.hasSigned(item)];
    const isSuccessor = isSigned || this.hasNameOf(item);
    if (author === undefined && isSuccessor) return refused;
    if (author === undefined) return (await this.isRewritten(item)) ? "unrelated" : unproven;
    const isAuthorAsWide = includesAll(author, this.prefixes);
    if (includesAll(this.prefixes, author)) {
      return isSuccessor || isAuthorAsWide ? "first" : { prefixes: author, isOffered: location === this.asked };
    }
    // The author could read keys that the caller can't, so the caller never gets this result.
    if (!isSigned) return isAuthorAsWide ? unproven : "unrelated";
    const isCommon = (prefix: KeyText) => includesAll(author, [prefix]) && includesAll(this.prefixes, [prefix]);
    return { prefixes: [...author, ...this.prefixes].filter(isCommon), isOffered: false };
  }

  /**
   * Whether a restore, an import or a copy has written this author's receipt. A transaction of a caller without
   * prefixes never stores one, so such a writer shows that. These operations put the keys of many tenants at one
   * revision. A key with the receipt's revision is then no sign of a repetition.
   */
  private async isRewritten({ update }: Item): Promise<boolean> {
    if (!update) return false;
    const tokens = await this.tokensNamed(update.author);
    return update.author === "" || (tokens.length > 0 && tokens.every((prefixes) => prefixes.includes("")));
  }

  /** Finds the prefixes that give the digest of an author's receipt. */
  private async prefixesBehind({ location, item }: StoredReceipt): Promise<Prefixes | undefined> {
    const key = latin1FromBytes(item.key);
    const listed = listedPrefixes(location, item.contentType);
    if (listed !== undefined && (await authorKeyOf(location, listed)) === key) return listed;
    const subsets = this.subsets.get(location) ?? (await byAuthorKey(location, subsetsOf(this.granted)));
    this.subsets.set(location, subsets);
    return (
      subsets.get(key) ?? (await byAuthorKey(location, await this.tokensNamed(item.update?.author ?? ""))).get(key)
    );
  }

  private async tokensNamed(name: string): Promise<Prefixes[]> {
    if (name === "" || this.names.add(name).size > maxNames) return [];
    const tokens = (await this.access?.prefixesOfName?.(name)) ?? [];
    return tokens.map((prefixes) => (prefixes.length === 0 ? [""] : prefixes.map(latin1FromBytes)));
  }

  /**
   * Whether the caller's own token has stored the receipt, by the signature in its content type (`signedType`). Always
   * false for a binding: bindings have no scope, so their signatures are all the same.
   */
  private async hasSigned({ contentType }: Item): Promise<boolean> {
    const { access } = this;
    return access !== undefined && access.scope !== "" && contentType.startsWith(await signedType(access));
  }

  private hasNameOf({ update }: Item): boolean {
    const { access } = this;
    return (
      access !== undefined && update?.author === access.name && (access.scope !== "" || access.name !== bindingName)
    );
  }
}

/** All subsets of the first prefixes. For a longer list, also what it was before one prefix was inserted or several were appended. */
function subsetsOf(prefixes: Prefixes): Prefixes[] {
  const first = prefixes.slice(0, maxCombinedPrefixes);
  const subsets = Array.from({ length: 2 ** first.length }, (_, bits) => first.filter((_one, at) => (bits >> at) & 1));
  const shorter = prefixes
    .slice(0, maxLocations)
    .flatMap((_, at) => [prefixes.slice(0, at + 1), prefixes.toSpliced(at, 1)]);
  return prefixes.length > first.length ? [...subsets, ...shorter] : subsets;
}

async function byAuthorKey(
  location: ReceiptLocation,
  lists: readonly Prefixes[],
): Promise<ReadonlyMap<KeyText | null, Prefixes>> {
  return new Map(await Promise.all(lists.map(async (list) => [await authorKeyOf(location, list), list] as const)));
}
