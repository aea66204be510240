/**
 * The keys and content types of the receipts of transactions.
 *
 * Usually a receipt is at the shared key, below a name that one of the caller's prefixes covers, so any token with that
 * prefix can read it.
 *
 * Suppose that a token has the prefixes `a/` and `b/`. Its result may contain values of `b/`, which a token with only
 * `a/` must not see. So its receipt goes to an author's key, which ends with a digest of all its prefixes. The shared
 * key then gets an empty marker. 0.5.0 has stored every receipt at the shared key.
 */

import { sha256 } from "../../../support/bytes/digest.ts";
import { bytesFromLatin1, type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import { maxContentTypeLength } from "../../model/limits.ts";
import { authorRoot, escapedName, privateRoot } from "../../model/private-keys.ts";
import type { Access } from "./access.ts";

export const plainType = "application/json";
export const digestLength = 32;

/** The prefixes of a caller. The empty prefix stands for all keys. */
export type Prefixes = readonly KeyText[];

/** Where the receipts of an idempotency key can be. */
export interface ReceiptLocation {
  readonly idempotencyKey: KeyText;
  /**
   * The name below which the receipt is stored. That is the idempotency key, or the caller's first prefix if none of
   * its prefixes covers that key.
   */
  readonly name: KeyText;
  readonly sharedKey: KeyText;
}

export function locationOf(idempotencyKey: KeyText, prefix?: KeyText): ReceiptLocation {
  const [name, ending] = prefix === undefined ? [idempotencyKey, "result"] : [prefix, `results/${idempotencyKey}`];
  return { idempotencyKey, name, sharedKey: `${privateRoot}${escapedName(name)}/${ending}` };
}

/** Returns undefined unless this is the shared key of a transaction. */
export function locationAt(sharedKey: KeyText): ReceiptLocation | undefined {
  const [, escaped, idempotencyKey] = /^_raft\/(?!%&)([^/]*)\/(?:result|results\/(.*))$/s.exec(sharedKey) ?? [];
  const name = escaped?.replaceAll(/%25|%2F/g, decodeURIComponent);
  return name === undefined ? undefined : { idempotencyKey: idempotencyKey ?? name, name, sharedKey };
}

export function prefixesOf(access: Access | undefined): Prefixes {
  return access?.reads ? access.prefixes.map(latin1FromBytes) : [""];
}

/** Whether `outer` has all keys of `inner`. */
export function includesAll(outer: Prefixes, inner: Prefixes): boolean {
  return inner.every((prefix) => outer.some((other) => prefix.startsWith(other)));
}

/**
 * Splits a caller's prefixes into `home`, the prefix that covers the location's name, and the `others`. A prefix that
 * lies within another one is left out.
 */
export function splitAt(
  { name }: ReceiptLocation,
  prefixes: Prefixes,
): { home: KeyText | undefined; others: Prefixes } {
  const all = [...new Set(prefixes)];
  const widest = all.filter((prefix) => !all.some((other) => other !== prefix && prefix.startsWith(other)));
  const home = widest.find((prefix) => name.startsWith(prefix));
  return { home, others: widest.filter((prefix) => prefix !== home) };
}

/** The part of the authors' keys before their digest. */
export function authorFolderOf({ sharedKey }: ReceiptLocation): KeyText {
  return `${authorRoot}${sharedKey.slice(privateRoot.length)}/`;
}

/**
 * Returns the author's key for a caller with these prefixes, or null if none of them covers the location. The digest
 * leaves out the text of the covering prefix. So the key stays valid when that prefix is renamed together with its
 * receipts.
 */
export async function authorKeyOf(location: ReceiptLocation, prefixes: Prefixes): Promise<KeyText | null> {
  const { home, others } = splitAt(location, prefixes);
  if (home === undefined) return null;
  const rest = location.sharedKey.slice(privateRoot.length + escapedName(home).length);
  const digest = await sha256(JSON.stringify([rest, ...others.map(escapedName).toSorted()]));
  return authorFolderOf(location) + digest.toHex().slice(0, digestLength);
}

/** Returns the caller's own author's key, or null if it stores its receipt at the shared key. */
export async function ownKeyOf(access: Access | undefined, location: ReceiptLocation): Promise<KeyText | null> {
  if (access === undefined || access.prefixes.length < 2 || access.role === "reader") return null;
  return await authorKeyOf(location, prefixesOf(access));
}

/** Whether this is the caller's own author's key for some transaction. */
export async function isAuthorKey(access: Access, key: KeyText): Promise<boolean> {
  const location = locationAt(privateRoot + key.slice(authorRoot.length, -digestLength - 1));
  return location !== undefined && key === (await ownKeyOf(access, location));
}

/** A content type that identifies the caller's token. Unlike the author of a write, it survives a restore. */
export async function signedType({ scope }: Access): Promise<string> {
  return `${plainType}; by=${(await sha256(scope)).toHex().slice(0, digestLength / 2)}`;
}

/**
 * Returns the key and the content type with which the caller stores its receipt. For a receipt at an author's key,
 * `authorType` is the content type to use. It lists the prefixes from which the key's digest was made, unless the list
 * is too long.
 */
export async function storageOf(
  access: Access | undefined,
  location: ReceiptLocation,
): Promise<{ readonly key: Uint8Array; readonly contentType: string; readonly authorType?: string }> {
  const own = await ownKeyOf(access, location);
  const key = bytesFromLatin1(own ?? location.sharedKey);
  if (access === undefined || (own === null && access.prefixes.length !== 1)) return { key, contentType: plainType };
  const signed = await signedType(access);
  if (own === null) return { key, contentType: signed };
  const { home = "", others } = splitAt(location, prefixesOf(access));
  const list = new URLSearchParams({ tail: String(location.name.length - home.length) });
  for (const prefix of others) list.append("p", prefix);
  const listed = `${signed}; prefixes="${list.toString()}"`;
  return { key, contentType: plainType, authorType: listed.length > maxContentTypeLength ? signed : listed };
}

/**
 * Returns the prefixes that are listed in the content type of a receipt at an author's key. A client can write any
 * content type, so the list is proven only if it matches the digest in the key.
 */
export function listedPrefixes({ name }: ReceiptLocation, contentType: string): Prefixes | undefined {
  const [, text] = /; prefixes="(.*)"$/.exec(contentType) ?? [];
  if (text === undefined) return undefined;
  const list = new URLSearchParams(text);
  return [name.slice(0, name.length - Number(list.get("tail"))), ...list.getAll("p")];
}
