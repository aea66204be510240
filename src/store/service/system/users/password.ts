/** Hashes passwords slowly, and issues the tokens of the users that know them. */

import { decodeBase64Url, encodeBase64Url } from "../../../../support/bytes/base64.ts";
import { digestOf, matchesSecret } from "../../access/secret.ts";

/**
 * A password as it is stored. PBKDF2 derives a secret from the password, and only the SHA-256 of that secret is kept.
 */
export interface StoredPassword {
  /** In hexadecimal digits. */
  readonly salt: string;
  readonly iterations: number;
  readonly sha256: string;
}

/** The credential of a user that has authenticated. */
export interface UserToken {
  readonly name: string;
  /** Derived from the password with PBKDF2. */
  readonly secret: string;
  /** Derived from the name and the group's `tokenSalt`. Empty without one. */
  readonly tag: string;
}

/**
 * The iterations of PBKDF2 for a new password. The platform allows no more (2026-12). They take 50 ms of CPU time with
 * SHA-512, and less than half of that with SHA-256.
 */
const presentIterations = 100_000;
const saltBytes = 16;
const secretBits = 256;
const form = /^du_([\w-]{0,1024})_([0-9a-f]{64})(?:\.([0-9a-f]{64}))?$/;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });

export function drawSalt(): string {
  return crypto.getRandomValues(new Uint8Array(saltBytes)).toHex();
}

export async function hashPassword(password: string): Promise<StoredPassword> {
  const cost = { salt: drawSalt(), iterations: presentIterations };
  return { ...cost, sha256: await digestOf(await secretOf(password, cost)) };
}

/**
 * Returns the secret of the user's token if the password is correct, and otherwise undefined. The check takes the same
 * time if the user has no password.
 */
export async function checkPassword(password: string, stored: StoredPassword | null): Promise<string | undefined> {
  const secret = await secretOf(password, stored ?? { salt: "", iterations: presentIterations });
  return stored !== null && matchesSecret(await digestOf(secret), stored.sha256) ? secret : undefined;
}

/**
 * Returns the part of a user's token that changes with the group's `tokenSalt`, whereas the secret changes only with
 * the password. The tag differs between users, so that one user can't make the old token of another valid again.
 */
export async function tagOf(name: string, tokenSalt: string | undefined): Promise<string> {
  return tokenSalt === undefined ? "" : await digestOf(`${tokenSalt}\n${name}`);
}

export function writeUserToken({ name, secret, tag }: UserToken): string {
  return `du_${encodeBase64Url(encoder.encode(name))}_${secret}${tag === "" ? "" : `.${tag}`}`;
}

/** Undefined for any other text. */
export function readUserToken(text: string): UserToken | undefined {
  const [, encoded = "", secret, tag = ""] = form.exec(text) ?? [];
  const name = decodeBase64Url(encoded);
  return name === undefined || secret === undefined ? undefined : { name: decoder.decode(name), secret, tag };
}

async function secretOf(password: string, { salt, iterations }: Omit<StoredPassword, "sha256">): Promise<string> {
  const key = await crypto.subtle.importKey("raw", encoder.encode(password), "PBKDF2", false, ["deriveBits"]);
  const algorithm = { name: "PBKDF2", hash: "SHA-512", salt: encoder.encode(salt), iterations };
  return new Uint8Array(await crypto.subtle.deriveBits(algorithm, key, secretBits)).toHex();
}
