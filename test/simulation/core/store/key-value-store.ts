/** Translates the requests of simulated clients for the key-value store. */

import { decodeAnswer, encodeQuery } from "../../../../src/store/model/query-codec.ts";
import { decodeCommand, encodeCommand } from "../../../../src/store/model/command-codec.ts";
import { type Compare, fingerprintBytes, type Idempotency } from "../../../../src/store/model/model.ts";
import { conditional, oneKey, putOperation, rangeOperation } from "../../../../src/store/model/operations.ts";
import { decodeResult } from "../../../../src/store/model/result-codec.ts";
import type { Reading, StoreLanguage, Write, WriteResult } from "./language.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();
/** The separator between a value's name and its padding. */
const separator = " ";

export const keyValueLanguage: StoreLanguage = {
  encodeWrite({ name, key: text, expectedRevision, idempotencyKey }: Write, padding: number): Uint8Array {
    const key = encoder.encode(text);
    const put = putOperation({ key, value: encoder.encode(name + separator + "x".repeat(padding)) });
    return encodeCommand({
      body: conditional(put, comparesOf(key, expectedRevision), key),
      idempotency: idempotencyKey === null ? null : idempotencyOf(idempotencyKey),
    });
  },

  nameOf(command: Uint8Array): string {
    const body = decodeCommand(command)?.body;
    const [put] = body?.kind === "txn" ? body.success : [];
    if (put?.kind !== "put") throw new Error("not a put");
    return nameIn(put.value);
  },

  decodeResult(result: Uint8Array): WriteResult {
    const decoded = decodeResult(result);
    const [only] = decoded?.status === "txn" ? decoded.txn.results : [];
    if (only?.kind === "put") return { written: true, revision: only.modRevision };
    if (only?.kind === "range") return { written: false, revision: only.items[0]?.modRevision ?? null };
    throw new Error(`an unexpected result: ${decoded?.status}`);
  },

  encodeRead(key: string): Uint8Array {
    return encodeQuery(rangeOperation(oneKey(encoder.encode(key))));
  },

  decodeRead(answer: Uint8Array): Reading | null {
    const decoded = decodeAnswer(answer);
    if (decoded?.status !== "range") throw new Error(`an unexpected answer: ${decoded?.status}`);
    const [item] = decoded.range.items;
    if (item === undefined) return null;
    if (item.value === null) throw new Error("an answer without the value");
    return { value: nameIn(item.value), revision: item.modRevision };
  },
};

function nameIn(value: Uint8Array): string {
  return decoder.decode(value).split(separator)[0] ?? "";
}

/** A missing key counts as one with revision 0. */
function comparesOf(key: Uint8Array, expectedRevision: number | null): readonly Compare[] {
  if (expectedRevision === null) return [];
  return [{ ...oneKey(key), target: "mod", result: "equal", operand: expectedRevision }];
}

function idempotencyOf(key: string): Idempotency {
  const fingerprint = new Uint8Array(fingerprintBytes);
  encoder.encodeInto(key, fingerprint);
  return { key, fingerprint, session: "" };
}
