/** Wraps a node's storage, records each transaction, and allows a crash at each step. */

import type { NodeStorage } from "../../../../src/node/storage/storage.ts";
import type { Entry, HardState } from "../../../../src/raft/entry.ts";
import { emptyRecord, type WriteRecord } from "./write-record.ts";

export interface WriteListener {
  /** Called between two steps. It may throw, which ends the instance there. */
  step(what: string): void;
  /** Called before the disk is read. It may throw, too. */
  read(): void;
  /** Called when a transaction starts. */
  began(record: WriteRecord): void;
  /** Called after a transaction, which is not durable yet. */
  wrote(record: WriteRecord): void;
}

/** Passes all calls to `inner` and reports them to the simulator. */
export function recordingStorage(inner: NodeStorage, listener: WriteListener): NodeStorage {
  let record = emptyRecord();
  return interceptStorage(inner, {
    transaction: (work) => {
      record = emptyRecord();
      listener.step("before a transaction");
      listener.began(record);
      const result = inner.transaction(() => {
        const answer = work();
        listener.step("before the end of a transaction");
        return answer;
      });
      listener.wrote(record);
      listener.step("after a transaction");
      return result;
    },
    saveHardState: (hardState: HardState) => {
      inner.saveHardState(hardState);
      record.hardState = hardState;
      listener.step("after the hard state");
    },
    saveEntries: (entries: readonly Entry[]) => {
      inner.saveEntries(entries);
      if (entries.length === 0) return;
      record.entries = entries;
      listener.step("after entries");
    },
    saveAppliedIndex: (index) => {
      inner.saveAppliedIndex(index);
      record.appliedIndex = index;
      listener.step("after the applied index");
    },
    saveQuiescent: (quiescent, appliedIndex, time) => {
      inner.saveQuiescent(quiescent, appliedIndex, time);
      if (appliedIndex !== undefined) record.appliedIndex = appliedIndex;
    },
    restore: (snapshot) => {
      inner.restore(snapshot);
      record.restored = snapshot;
      listener.step("after a snapshot");
    },
    compactTo: (point) => {
      inner.compactTo(point);
      record.compactedTo = point;
      listener.step("after forgetting the log");
    },
    term: (index) => {
      listener.read();
      return inner.term(index);
    },
    entries: (first, last, maxBytes) => {
      listener.read();
      return inner.entries(first, last, maxBytes);
    },
  });
}

/** Returns a storage with some methods replaced. The others are those of `inner`. */
export function interceptStorage(inner: NodeStorage, methods: Partial<NodeStorage>): NodeStorage {
  return intercept(inner, methods);
}

/** Returns an object with some methods replaced. The others are those of `inner`. `called` receives each call first. */
export function intercept<Kind extends object>(
  inner: Kind,
  methods: Partial<Kind>,
  called: (name: string) => void = () => {},
): Kind {
  return new Proxy(inner, {
    get: (target, name) => {
      const method: unknown = Reflect.get(methods, name) ?? Reflect.get(target, name);
      if (typeof method !== "function") return method;
      return (...inputs: readonly unknown[]): unknown => {
        called(String(name));
        return Reflect.apply(method, target, inputs);
      };
    },
  });
}
