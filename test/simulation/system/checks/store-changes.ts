/** Reads all changes from the history of a store, in order. */

import { encodeWatchRequest } from "../../../../src/store/model/watch-codec.ts";
import type { KeyValueMachine } from "../../../../src/store/machine/machine.ts";
import type { Sink } from "../../../../src/node/contract/streams.ts";

export interface Change {
  readonly type: "put" | "delete";
  readonly revision: number;
  readonly key: string;
  /** Empty for a delete. */
  readonly value: string;
  /** The revision at which the key was created; 0 for a delete. */
  readonly created: number;
  /** What a recovery has made of `created`, if its node did not know the creation to be committed. */
  readonly renumbered?: number;
  readonly lease: string | null;
}

interface EventJson {
  readonly type: Change["type"];
  readonly key: string;
  readonly mod_revision: number;
  readonly value?: string;
  readonly create_revision?: number;
  readonly lease?: string;
}

type MessageJson =
  | { readonly type: "created" | "progress" }
  | { readonly type: "events"; readonly events: readonly EventJson[] }
  | { readonly type: "compacted"; readonly compact_revision: number };

/** Returns all changes that are in the history of a state machine. */
export function historyOf(machine: KeyValueMachine, startRevision = 1): readonly Change[] {
  const messages: MessageJson[] = [];
  const sink: Sink = {
    pendingBytes: 0,
    write: (message) => void messages.push(JSON.parse(message as string) as MessageJson),
    end: () => undefined,
  };
  const request = {
    key: new Uint8Array([0]),
    rangeEnd: new Uint8Array([0]),
    startRevision,
    format: "json",
    withPrevious: false,
    noPut: false,
    noDelete: false,
    progressMs: 0,
    fragment: false,
  } as const;
  const subscription = machine.subscribe(encodeWatchRequest(request), sink);
  // The state machine sends its history in parts.
  for (let told = -1; told < messages.length;) {
    told = messages.length;
    machine.publish();
  }
  subscription.close();
  const [compacted] = messages.filter((message) => message.type === "compacted");
  if (compacted !== undefined) return historyOf(machine, compacted.compact_revision);
  return messages.flatMap((message) => (message.type === "events" ? message.events.map(changeOf) : []));
}

function changeOf(event: EventJson): Change {
  const { type, key, mod_revision: revision, value = "", create_revision: created = 0, lease = null } = event;
  return { type, revision, key, value, created, lease };
}
