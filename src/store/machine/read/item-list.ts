/** Holds the items of a result, either as objects or, to save memory in a long list, "packed" in their encoded form. */

import { lazyList } from "../../../support/bytes/lazy-list.ts";
import { ByteReader, ByteWriter } from "../../../support/bytes/records.ts";
import { itemBytes, readItem, writeItem } from "../../model/codec.ts";
import type { Item } from "../../model/model.ts";

/**
 * The heap of the state of a key, of an item, and of an encoded item, each without its key and content. Measured in Node 24 with
 * 100,000 of each. workerd has shorter pointers.
 */
export const heapBytes = { state: 120, item: 530, packedItem: 64 } as const;

export class ItemList {
  /** Follows the changes of this list. */
  readonly items: readonly Item[];
  /** The heap of each item, without its key and content. */
  readonly frameBytes: number;
  private readonly plain: Item[] | null;
  /** Where each packed item is. Short ones share their buffers. */
  private readonly buffers: ArrayBuffer[] = [];
  private readonly offsets: number[] = [];

  constructor(isPacked: boolean) {
    this.plain = isPacked ? null : [];
    this.frameBytes = isPacked ? heapBytes.packedItem : heapBytes.item;
    this.items =
      this.plain ??
      lazyList(this.buffers, (from, at) => readItem(new ByteReader(new Uint8Array(from, this.offsets[at]))));
  }

  push(item: Item): void {
    if (this.plain !== null) return void this.plain.push(item);
    const writer = new ByteWriter(itemBytes(item));
    writeItem(writer, item);
    const { buffer, byteOffset } = writer.finish();
    this.buffers.push(buffer);
    this.offsets.push(byteOffset);
  }

  /**
   * Lets `change` sort or remove items. Packed items are decoded into objects for that. The call is synchronous, so
   * only one list takes that memory at a time.
   */
  rearrange(change: (items: Item[]) => void): void {
    if (this.plain !== null) return change(this.plain);
    const items = [...this.items];
    this.buffers.length = 0;
    this.offsets.length = 0;
    change(items);
    for (const item of items) this.push(item);
  }
}
