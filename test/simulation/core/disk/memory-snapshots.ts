/** Sends and receives snapshots for a node with storage in memory. */

import type {
  OutgoingSnapshot,
  EncodedPage,
  SnapshotStore,
  Staging,
} from "../../../../src/node/snapshot/snapshot-store.ts";
import type { Snapshot } from "../../../../src/raft/message.ts";
import type { Cell, Cells } from "./cells.ts";

type Named = readonly [name: string, value: Cell];

interface StoredCut extends OutgoingSnapshot {
  /** The number of values that the peer has received. */
  readonly position: number;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The snapshot consists of cells, so it becomes durable with the transaction that writes it. */
export class MemorySnapshots implements SnapshotStore {
  private readonly cells: Cells;
  private readEnd = 0;

  constructor(cells: Cells) {
    this.cells = cells;
  }

  cut(): OutgoingSnapshot | null {
    const cut = this.read("cut") as StoredCut | null;
    if (cut === null) return null;
    const { id, peer, snapshot, sequence, checksum } = cut;
    return { id, peer, snapshot, sequence, checksum };
  }

  openCut(id: string, peer: string, snapshot: Snapshot): void {
    this.write("cut", { id, peer, snapshot, sequence: 0, checksum: 0, position: 0 } satisfies StoredCut);
    this.write("cut values", stateOf(this.cells));
  }

  readCut(maxBytes: number): EncodedPage {
    const position = (this.read("cut") as StoredCut | null)?.position ?? 0;
    const values = (this.read("cut values") as readonly Named[] | null) ?? [];
    const page: Named[] = [];
    let bytes = 0;
    for (const value of values.slice(position)) {
      bytes += JSON.stringify(value).length;
      if (bytes > maxBytes && page.length > 0) break;
      page.push(value);
    }
    this.readEnd = position + page.length;
    return { bytes: encoder.encode(JSON.stringify(page)), done: this.readEnd === values.length };
  }

  advanceCut(checksum: number): void {
    const cut = this.read("cut") as StoredCut | null;
    if (cut === null) throw new Error("no cut is open");
    this.write("cut", { ...cut, sequence: cut.sequence + 1, checksum, position: this.readEnd });
  }

  closeCut(): void {
    this.write("cut", null);
  }

  staging(): Staging | null {
    return this.read("staging") as Staging | null;
  }

  beginStaging(cutId: string, snapshot: Snapshot): void {
    this.write("staging", { cutId, snapshot, sequence: 0, checksum: 0, complete: false } satisfies Staging);
  }

  stage({ bytes, done }: EncodedPage, checksum: number): void {
    const staging = this.staging();
    if (staging === null || staging.complete) throw new Error("nothing is being received");
    this.cells.set(`staged ${staging.sequence}`, decoder.decode(bytes));
    this.write("staging", { ...staging, sequence: staging.sequence + 1, checksum, complete: done });
  }

  installStaging(): void {
    const staging = this.staging();
    if (staging?.complete !== true) throw new Error("the state is not complete");
    for (let page = 0; page < staging.sequence; page += 1) {
      // Registers are never deleted, so a newer state replaces all of an older one.
      const values = this.read(`staged ${page}`) as readonly Named[];
      for (const [name, value] of values) this.cells.set(name, value);
    }
    this.closeCut();
    this.discardStaging();
  }

  discardStaging(): void {
    this.write("staging", null);
  }

  /** Returns a value that this class has written; null if there is none. */
  private read(name: string): unknown {
    return JSON.parse(String(this.cells.get(name) ?? "null"));
  }

  private write(name: string, value: unknown): void {
    this.cells.set(name, JSON.stringify(value));
  }
}

/** Returns the state machine's cells, sorted by name. */
export function stateOf(cells: Cells): readonly Named[] {
  return [...cells.entries()].filter(([name]) => isState.test(name)).sort(([one], [other]) => (one < other ? -1 : 1));
}

const isState = /^(?:revision|value of|answer to)\b/;
