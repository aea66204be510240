/** Tests that clients see only what a program has declared public, whichever release has accepted or reported a connection. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ByteReader } from "../../../src/support/bytes/records.ts";
import type { CommandContext } from "../../../src/classes/base/parts.ts";
import { decodeLiveRequest, encodeLiveRequest } from "../../../src/classes/sockets/live-request.ts";
import { Live, type LiveHost } from "../../../src/classes/sockets/live.ts";
import { Messages } from "../../../src/classes/sockets/messages.ts";
import {
  encodeAttendance,
  type Presence,
  presencesOf,
  PresentConnections,
} from "../../../src/classes/sockets/presence.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const secret = "for onMessage alone";
const common = { key: "key", topics: ["room"], state: null, after: null };
/** These would pass for the mark of public data, if it were searched for anywhere in a message. */
const value = fc.oneof(fc.jsonValue(), fc.constantFrom('","data": ', { id: "a", data: " " }));
const client = fc.record({ isWorkerOld: fc.boolean(), isNodeOld: fc.boolean(), hidden: value, shown: value });

/** Returns the rows that a node of 0.9.0 reports for a request. */
function reportedBefore(bytes: Uint8Array): Presence[] {
  const { id, data, isPresent } = JSON.parse(new TextDecoder().decode(bytes)) as Presence & { isPresent: boolean };
  return isPresent ? [{ topic: "room", id, data }] : [];
}

test("no client and no connected() gets the data of a connection, and all get its public value", async () => {
  const property = fc.property(fc.array(client, { minLength: 1, maxLength: 6 }), (clients) => {
    const sql = new NodeSql();
    const messages = new Messages(sql);
    const presence = new PresentConnections(sql, messages);
    const expected = clients.flatMap(({ isWorkerOld, isNodeOld, hidden, shown }, at) => {
      const request = { ...common, id: String(at), data: JSON.stringify([hidden, secret]) };
      const bytes = isWorkerOld
        ? new TextEncoder().encode(JSON.stringify({ ...request, isPresent: true }))
        : encodeLiveRequest({ ...request, shown: JSON.stringify({ shown }) });
      // A node encodes the request again when it hibernates.
      const resumed = decodeLiveRequest(encodeLiveRequest(decodeLiveRequest(bytes)));
      expect(resumed.data).toBe(request.data);
      const joined = isNodeOld ? reportedBefore(bytes) : presencesOf(resumed);
      const report = new ByteReader(encodeAttendance({ node: "n1", joined, left: [] }));
      presence.apply(report, { clusterMs: 0, timeMs: 0 } as CommandContext);
      if (isWorkerOld) return [{ id: request.id, data: {} }];
      return isNodeOld ? [] : [{ id: request.id, data: JSON.parse(JSON.stringify({ shown })) as unknown }];
    });
    const live = new Live(messages, presence, { appliedIndex: () => 1 } as LiveHost);
    const framesAfter = (after: number | null): unknown[] => {
      const frames: unknown[] = [];
      const write = (text: unknown): void => void frames.push(JSON.parse(String(text)));
      const request = encodeLiveRequest({ ...common, id: "watcher", data: "null", shown: null, after });
      live.subscribe(request, { pendingBytes: 0, write, end: () => undefined });
      return frames;
    };
    expect(presence.in("room")).toEqual(expected);
    expect(framesAfter(null)).toEqual([expect.objectContaining({ connected: { room: expected } })]);
    expect(framesAfter(0).flatMap((frame) => (frame as { message: unknown[] }).message)).toEqual(expected);
  });
  await fc.assert(property, { seed: 1 });
});
