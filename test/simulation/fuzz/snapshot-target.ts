/** The fuzz target for snapshots: damaged, mixed, repeated and reordered pages with right and wrong checksums. */

import * as fc from "fast-check";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import {
  addPage,
  decodePageAnswer,
  emptyChecksum,
  encodeSnapshotPage,
  type PartResult,
  type SnapshotPage,
} from "../../../src/node/transport/snapshot-page.ts";
import { storeTables } from "../../../src/store/machine/schema.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { InstallSnapshot } from "../../../src/raft/message.ts";
import { byteChange, type ByteChange, changeBytes } from "./change-bytes.ts";
import type { FuzzSession, FuzzTarget, Outcome } from "./fuzz-target.ts";
import { frameOf, type Truth } from "./frame-sketch.ts";
import { SingleNode } from "./single-node.ts";
import { checkedAnswer } from "./peer-answer.ts";
import { makeSource, snapshot, type Source } from "./snapshot-source.ts";
import { hashTables } from "./table-hash.ts";

interface Step {
  /** The distance from the last accepted page; 1 means the next. */
  readonly ahead: number;
  readonly cutId: string;
  /** Added to the page's number. */
  readonly off: number;
  /** Inverts the flag of the last page. */
  readonly wrongEnd: boolean;
  readonly pageChanges: readonly ByteChange[];
  /** True if the checksum matches the damaged page, as if the sender were faulty and not the network. */
  readonly isLie: boolean;
  readonly message: {
    readonly term: number;
    readonly index: number;
    readonly logTerm: number;
    readonly voters: boolean;
  };
  /** Damage to the whole snapshot. */
  readonly partChanges: readonly ByteChange[];
}

const usually = <Value>(value: Value, others: fc.Arbitrary<Value>): fc.Arbitrary<Value> =>
  fc.oneof({ weight: 15, arbitrary: fc.constant(value) }, { weight: 1, arbitrary: others });
const changes = fc.array(byteChange, { minLength: 1, maxLength: 3 });
const step: fc.Arbitrary<Step> = fc.record({
  ahead: usually(1, fc.integer({ min: -2, max: 4 })),
  cutId: usually("cut", fc.constantFrom("", "another", "ä\u0000")),
  off: usually(0, fc.constantFrom(-1, 1, 2 ** 32)),
  wrongEnd: usually(false, fc.constant(true)),
  pageChanges: usually([], changes),
  isLie: fc.boolean(),
  message: usually(
    { term: 2, index: snapshot.index, logTerm: 2, voters: true },
    fc.record({
      term: fc.constantFrom(0, 1, 2, 3, 2 ** 53 - 1),
      index: fc.constantFrom(0, 9, 12, 40, 41, 2 ** 53 - 1),
      logTerm: fc.constantFrom(0, 2, 3),
      voters: fc.boolean(),
    }),
  ),
  partChanges: usually([], changes),
});
const steps = fc.oneof(
  { weight: 3, arbitrary: fc.array(step, { minLength: 1, maxLength: 6 }) },
  { weight: 1, arbitrary: fc.array(step, { minLength: 20, maxLength: 40 }) },
);

export const snapshotTarget: FuzzTarget = {
  name: "snapshot",
  weight: 1,
  inputsPerSession: 10_000,
  open: async () => {
    const node = await SingleNode.make("follower");
    await node.commitAll();
    const committedHash = hashTables(node.object.sql);
    await node.renew();
    return new SnapshotSession(node, committedHash);
  },
};

class SnapshotSession implements FuzzSession<readonly Step[]> {
  readonly inputs = steps;
  private readonly node: SingleNode;
  private readonly source: Source;
  private readonly sourceHash: string;
  private readonly ownHash: string;
  private readonly committedHash: string;

  /** @param committedHash hash of the tables after the node has applied its whole log */
  constructor(node: SingleNode, committedHash: string) {
    this.node = node;
    this.committedHash = committedHash;
    this.source = makeSource();
    this.sourceHash = hashTables(this.source.sql);
    this.ownHash = hashTables(node.object.sql);
  }

  async take(given: readonly Step[]): Promise<Outcome> {
    try {
      return await this.receive(given);
    } finally {
      await this.node.renew();
    }
  }

  private async receive(given: readonly Step[]): Promise<Outcome> {
    const stream = new Stream(this.source, this.node.truth);
    let outcome: Outcome = "refused";
    for (const one of given) {
      const part = stream.part(one);
      // The session ends here, because a faulty leader's state can have any effect.
      if (stream.hasLies && part.page.done) break;
      const ended = await this.send(part, one.partChanges, stream);
      if (ended === "accepted") outcome = ended;
      if (ended === "undone") break;
    }
    this.checkState(stream);
    return outcome;
  }

  check(): Promise<void> {
    if (hashTables(this.node.object.sql) !== this.ownHash) throw new Error("the installed state differs");
    return Promise.resolve();
  }

  close(): void {
    this.node.close();
    this.source.sql.close();
  }

  /**
   * The installed state is the node's own or the whole snapshot. A snapshot without new entries only advances the
   * commit index.
   */
  private checkState({ installed }: Stream): void {
    const hash = hashTables(this.node.object.sql);
    if (hash === this.committedHash && installed) return;
    if (hash !== this.ownHash && hash !== this.sourceHash) {
      throw new Error("the state is neither the old nor the new one");
    }
    if (hash === this.sourceHash && !installed) throw new Error("installed, but reported otherwise");
  }

  private async send(part: SnapshotPage, changed: readonly ByteChange[], stream: Stream): Promise<Outcome> {
    const { object } = this.node;
    const bytes = changeBytes(encodeSnapshotPage(stream.frame(part.message), part), changed);
    const before = stagedOf(object.sql);
    let result: PartResult = "refused";
    const outcome = await checkedAnswer(this.node, internalPath.snapshot, bytes, (answer) => {
      const { answer: said } = decodePageAnswer(answer);
      result = said.result;
      if (result === "refused") checkRefused(before, stagedOf(object.sql), said.detail);
      if (result === "corrupt") stream.restart();
      else stream.taken = said.sequence;
    });
    if (outcome === "undone") return outcome;
    if ((result as PartResult) === "installed") stream.installed = true;
    return result === "refused" || result === "corrupt" ? "refused" : "accepted";
  }
}

interface Staged {
  readonly cutId: string;
  readonly sequence: number;
  readonly rows: number;
}

/** The rows staged so far; null if no snapshot is being received. */
function stagedOf(sql: Sql): Staged | null {
  const [row] = sql.exec<{ cut_id: string; sequence: number }>("SELECT cut_id, sequence FROM raft_staging").toArray();
  if (row === undefined) return null;
  const counts = storeTables.map((table) => `(SELECT count(*) FROM raft_staged_${table})`);
  const [{ rows } = { rows: 0 }] = sql.exec<{ rows: number }>(`SELECT ${counts.join(" + ")} AS rows`).toArray();
  return { cutId: row.cut_id, sequence: row.sequence, rows };
}

/** A refusal may start another snapshot, but must not add or remove rows of the current one. */
function checkRefused(before: Staged | null, after: Staged | null, detail: string): void {
  if (before?.cutId !== after?.cutId && after?.rows === 0) return;
  if (before?.rows === after?.rows && before?.sequence === after?.sequence) return;
  throw new Error(`refused, but staged: ${detail}`);
}

/** The state of the sender. */
class Stream {
  /** The number of pages that the receiver has accepted. */
  taken = 0;
  installed = false;
  hasLies = false;
  private readonly source: Source;
  private readonly truth: Truth;
  private checksums = [emptyChecksum];

  constructor(source: Source, truth: Truth) {
    this.source = source;
    this.truth = truth;
  }

  /** The receiver has discarded all pages. */
  restart(): void {
    this.taken = 0;
    this.hasLies = false;
    this.checksums = [emptyChecksum];
  }

  frame(message: InstallSnapshot) {
    const ends = { from: "n2", to: "n1", groupId: null, storageId: null, toStorageId: null, incarnation: 1 };
    return { ...frameOf({ ...ends, messages: [] }, this.truth), messages: [message] };
  }

  part({ ahead, cutId, off, wrongEnd, pageChanges, isLie, message }: Step): SnapshotPage {
    const sequence = Math.min(Math.max(0, this.taken + ahead - 1), this.source.pages.length - 1);
    const page = this.source.pages[sequence] ?? { bytes: new Uint8Array(0), done: false };
    const spoilt = changeBytes(page.bytes, pageChanges);
    const before = this.checksums[sequence] ?? emptyChecksum;
    const done = page.done !== wrongEnd;
    const checksum = addPage(before, isLie ? { bytes: spoilt, done } : page);
    this.checksums[sequence + 1] = checksum;
    // A snapshot that ends too early has another state than announced.
    if (isLie && (pageChanges.length > 0 || wrongEnd)) this.hasLies = true;
    return {
      message: this.message(message),
      cutId,
      sequence: Math.max(0, sequence + off),
      checksum,
      page: { bytes: spoilt, done },
    };
  }

  private message({ term, index, logTerm, voters }: Step["message"]): InstallSnapshot {
    const configuration = voters ? snapshot.configuration : simpleConfiguration(["n2"], ["n3"]);
    const point = { ...snapshot, index, term: logTerm, configuration };
    return { type: "installSnapshot", from: "n2", to: "n1", term, round: 3, snapshot: point };
  }
}
