/** Reads the buckets of a bbolt database, which etcd stores its keys in. */

import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { RaftError } from "../../../client/index.ts";
import { latin1FromBytes } from "../../../store/model/key-text.ts";

const magic = 0xed0c_daed;
const pageHeaderBytes = 16;
const elementBytes = 16;
const bucketHeaderBytes = 16;
const flags = { branch: 1, leaf: 2, meta: 4 } as const;
/** Marks an element of a leaf page whose value is a bucket, which is bbolt's name for a table of keys. */
const bucketFlag = 1;
const pageSizes = [4096, 8192, 16_384, 32_768, 65_536, 1024, 2048];

const viewOf = ({ buffer, byteOffset }: Uint8Array): DataView => new DataView(buffer, byteOffset);
const u16 = (bytes: Uint8Array, at: number): number => viewOf(bytes).getUint16(at, true);
const u32 = (bytes: Uint8Array, at: number): number => viewOf(bytes).getUint32(at, true);
const u64 = (bytes: Uint8Array, at: number): number => Number(viewOf(bytes).getBigUint64(at, true));

/** The part of a meta page that is read. */
export const metaBytes = 80;

/** Whether the bytes begin with a meta page, as a database does. */
export function isMetaPage(page: Uint8Array): boolean {
  return page.length >= metaBytes && u32(page, 16) === magic && (u16(page, 8) & flags.meta) !== 0;
}

export function damaged(cause: string): RaftError {
  return new RaftError("invalid_body", `The snapshot is damaged: ${cause}. Save or copy it again.`);
}

/** Where a value is in the file. */
export interface Slice {
  readonly at: number;
  readonly length: number;
}

interface Element {
  readonly key: Uint8Array;
  readonly value: Slice;
  readonly isBucket: boolean;
}

export class BboltFile {
  readonly size: number;
  private readonly file: number;
  private readonly pageSize: number;
  private readonly root: number;

  constructor(path: string) {
    this.file = openSync(path, "r");
    this.size = fstatSync(this.file).size;
    const metas = [0, ...pageSizes].flatMap((at) => this.metaAt(at) ?? []);
    const newest = metas.toSorted((one, other) => other.transaction - one.transaction)[0];
    if (newest === undefined) throw damaged("it has no meta page");
    if (newest.pages * newest.pageSize > this.size) throw damaged("it is truncated");
    this.pageSize = newest.pageSize;
    this.root = newest.root;
  }

  close(): void {
    closeSync(this.file);
  }

  read({ at, length }: Slice): Uint8Array {
    const bytes = new Uint8Array(Math.min(length, this.size));
    if (readSync(this.file, bytes, 0, bytes.length, at) === length) return bytes;
    throw damaged("it is truncated");
  }

  /** The keys of a bucket in their order, with the places of their values. */
  *bucket(name: string): Generator<Element, void> {
    for (const { key, value, isBucket } of this.elements(this.root)) {
      if (!isBucket || latin1FromBytes(key) !== name) continue;
      const root = u64(this.read({ at: value.at, length: 8 }), 0);
      // A small bucket is within its parent's page.
      const inline = bucketHeaderBytes;
      if (root === 0) yield* this.elementsOf(this.read(value).subarray(inline), value.at + inline);
      else yield* this.elements(root);
    }
  }

  private metaAt(
    at: number,
  ): { readonly pageSize: number; readonly root: number; readonly pages: number; readonly transaction: number } | null {
    if (at + metaBytes > this.size) return null;
    const page = this.read({ at, length: metaBytes });
    if (!isMetaPage(page)) return null;
    const pageSize = u32(page, 24);
    return { pageSize, root: u64(page, 32), pages: u64(page, 56), transaction: u64(page, 64) };
  }

  private *elements(page: number): Generator<Element, void> {
    const at = page * this.pageSize;
    const overflow = u32(this.read({ at, length: pageHeaderBytes }), 12);
    yield* this.elementsOf(this.read({ at, length: (overflow + 1) * this.pageSize }), at);
  }

  /** @param at the place of the page in the file */
  private *elementsOf(page: Uint8Array, at: number): Generator<Element, void> {
    const isBranch = (u16(page, 8) & flags.branch) !== 0;
    const count = u16(page, 10);
    for (let number = 0; number < count; number += 1) {
      const start = pageHeaderBytes + number * elementBytes;
      if (isBranch) {
        yield* this.elements(u64(page, start + 8));
        continue;
      }
      const keyAt = start + u32(page, start + 4);
      const valueAt = keyAt + u32(page, start + 8);
      const isBucket = (u32(page, start) & bucketFlag) !== 0;
      const value = { at: at + valueAt, length: u32(page, start + 12) };
      yield { key: page.subarray(keyAt, valueAt), value, isBucket };
    }
  }
}
