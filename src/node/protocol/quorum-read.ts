/**
 * The answer of one voter in a read without the leader.
 *
 * In a quorum read, the Worker sends a query to the voters instead of the leader, so that an idle group need not wake.
 * A voter answers only if it has applied its whole log. If a majority returns the same bytes, that result includes
 * every committed write.
 */

import { ByteReader, ByteWriter, unlessMalformed } from "../../support/bytes/records.ts";

/** Voters with the same log encode the same bytes. */
export interface VoterAnswer {
  readonly groupId: string;
  /** The end of the voter's log, all of which it has applied. */
  readonly lastIndex: number;
  /** The voters at that index. */
  readonly voters: readonly string[];
  readonly result: Uint8Array;
}

/**
 * The body of a call to `internalPath.confirm` after voters have returned different results at the same index. The
 * leader then compares the nodes' whole states.
 */
export const votersDiffer = Uint8Array.of(1);

export function encodeVoterAnswer({ groupId, lastIndex, voters, result }: VoterAnswer): Uint8Array {
  return new ByteWriter(result.length + 128)
    .text(groupId)
    .u53(lastIndex)
    .list(voters.toSorted(), (to, voter) => to.text(voter))
    .bytes(result)
    .finish();
}

export function decodeVoterAnswer(bytes: Uint8Array): VoterAnswer | undefined {
  const reader = new ByteReader(bytes);
  return unlessMalformed(() => ({
    groupId: reader.text(),
    lastIndex: reader.u53(),
    voters: reader.list(() => reader.text()),
    result: reader.bytes(),
  }));
}
