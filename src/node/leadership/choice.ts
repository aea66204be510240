/**
 * Keeps the voter that an operator has made the leader, and passes it on in the calls between nodes.
 *
 * When an operator transfers the leadership to a certain voter, `LeaderPlacement` moves it back there after a later
 * failover, once that voter is healthy. So every node has to know the choice. Each stores it as the text
 * `term/number/id`, and sends that in a header of its calls to peers.
 */

import type { NodeId } from "../../raft/entry.ts";

export interface LeaderChoiceStorage {
  /** As in `internalHeader.choice`. Null if no operator has ever chosen. */
  readonly leaderChoice: string | null;
  saveLeaderChoice(choice: string): void;
}

interface Choice {
  readonly term: number;
  /** Orders the choices of one term. */
  readonly number: number;
  /** Null: the group chooses. */
  readonly voter: NodeId | null;
}

const none: Choice = { term: 0, number: 0, voter: null };

/**
 * The choice affects only where the leader is, so it needs no entry in the log. The latest one that a node has heard of
 * counts.
 */
export class LeaderChoice {
  private readonly storage: LeaderChoiceStorage;
  /** The last header with its voter, so that it is not parsed again for each request. */
  private decoded: Pick<LeaderChoice, "header" | "voter"> = { header: null, voter: null };

  constructor(storage: LeaderChoiceStorage) {
    this.storage = storage;
  }

  get voter(): NodeId | null {
    const { header } = this;
    if (header !== this.decoded.header) this.decoded = { header, voter: decode(header).voter };
    return this.decoded.voter;
  }

  get header(): string | null {
    return this.storage.leaderChoice;
  }

  choose(voter: NodeId | null, term: number): void {
    const last = decode(this.header);
    this.storage.saveLeaderChoice(`${Math.max(term, last.term)}/${last.number + 1}/${voter ?? ""}`);
  }

  heard(header: string | null): void {
    if (header === null || header === this.header) return;
    const [own, other] = [decode(this.header), decode(header)];
    if ((other.term - own.term || other.number - own.number) > 0) this.storage.saveLeaderChoice(header);
  }
}

function decode(header: string | null): Choice {
  const [, term, number, voter = ""] = /^(\d{1,16})\/(\d{1,16})\/(.*)$/.exec(header ?? "") ?? [];
  return term === undefined ? none : { term: Number(term), number: Number(number), voter: voter === "" ? null : voter };
}
