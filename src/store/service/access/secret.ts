/** Draws and reads tokens: `dr_`, an id that finds the record, and a secret of which only a digest is stored. */

import { sha256 } from "../../../support/bytes/digest.ts";

export interface ReadToken {
  readonly id: string;
  readonly secret: string;
}

const form = /^dr_([0-9a-f]{16})_([0-9a-f]{40})$/;
const idBytes = 8;
/** 160 random bits can't be guessed, so their digest needs no salt and no slow hash. */
const secretBytes = 20;

/** Undefined for any other text. */
export function readToken(text: string): ReadToken | undefined {
  const [, id, secret] = form.exec(text) ?? [];
  return id === undefined || secret === undefined ? undefined : { id, secret };
}

/** Whether a text begins like a token, or like one of an etcd user. */
export function resemblesToken(text: string): boolean {
  return /^d[ru]_/.test(text);
}

export function isTokenId(text: string): boolean {
  return /^[0-9a-f]{16}$/.test(text);
}

export function writeToken({ id, secret }: ReadToken): string {
  return `dr_${id}_${secret}`;
}

export function drawId(): string {
  return crypto.getRandomValues(new Uint8Array(idBytes)).toHex();
}

export function drawSecret(): string {
  return crypto.getRandomValues(new Uint8Array(secretBytes)).toHex();
}

/** SHA-256 in hexadecimal digits. */
export async function digestOf(text: string): Promise<string> {
  return (await sha256(text)).toHex();
}

/**
 * Compares what a caller has sent with a secret, or their digests. The steps depend only on the length of `given`, so the time
 * reveals neither the length of the secret nor the first difference. A short secret is read in circles, because a read
 * beyond its end would take another path through the engine.
 */
export function matchesSecret(given: string, secret: string): boolean {
  let difference = given.length ^ secret.length;
  for (let at = 0; at < given.length; at += 1) {
    difference |= given.charCodeAt(at) ^ secret.charCodeAt(at % secret.length);
  }
  return difference === 0;
}
