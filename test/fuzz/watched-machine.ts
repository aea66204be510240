/** A key-value store that reports which commands changed its state. */

import { KeyValueNode } from "../../src/kv-node.ts";
import type {
  CommittedCommand,
  Sink,
  Sql,
  SqlCursor,
  SqlRow,
  SqlValue,
  StateMachine,
  Subscription,
} from "../../src/state-machine.ts";
import { decodeCommand } from "../../src/kv/command-codec.ts";
import { KeyValueMachine } from "../../src/kv/machine.ts";
import { VirtualRequest } from "../system/http.ts";

const writing = /^\s*(?:INSERT|UPDATE|DELETE|REPLACE)\b/i;
/** The time of the newest command, which advances even if nothing else changes. */
const bookkeeping = /^\s*UPDATE kv_meta\b/;

/** The class of objects that run this store. */
export function watchedNode(onEffect: (command: CommittedCommand) => void): typeof KeyValueNode {
  return class extends KeyValueNode {
    protected override createStateMachine(sql: Sql): StateMachine {
      return new WatchedMachine(sql, onEffect);
    }

    /** The simulated network delivers a class of its own, and the fuzzer runs with the real one. */
    override fetch(request: Request): Promise<Response> {
      if (!(request instanceof VirtualRequest)) return super.fetch(request);
      const { url, method, headers, bytes, signal } = request as VirtualRequest;
      return super.fetch(
        new Request(url, { method, headers: [...headers], body: method === "GET" ? null : bytes, signal }),
      );
    }
  };
}

class WatchedMachine implements StateMachine {
  private readonly onEffect: (command: CommittedCommand) => void;
  private readonly machine: KeyValueMachine;
  private written = false;

  constructor(sql: Sql, onEffect: (command: CommittedCommand) => void) {
    this.onEffect = onEffect;
    this.machine = new KeyValueMachine({
      exec: <Row extends SqlRow>(text: string, ...bindings: (SqlValue | Uint8Array)[]): SqlCursor<Row> => {
        const cursor = sql.exec<Row>(text, ...bindings);
        if (writing.test(text) && !bookkeeping.test(text) && cursor.rowsWritten > 0) this.written = true;
        return cursor;
      },
    });
  }

  get tables(): readonly string[] {
    return this.machine.tables;
  }

  apply(commands: readonly CommittedCommand[]): Uint8Array[] {
    return commands.flatMap((command) => {
      this.written = false;
      const results = this.machine.apply([command]);
      // A timer's command belongs to no request.
      if (this.written && decodeCommand(command.command)?.body.kind !== "timer") this.onEffect(command);
      return results;
    });
  }

  query(query: Uint8Array, timeMs: number): Uint8Array {
    return this.machine.query(query, timeMs);
  }

  nextTimerMs(): number | null {
    return this.machine.nextTimerMs();
  }

  timerCommand(): Uint8Array {
    return this.machine.timerCommand();
  }

  subscribe(request: Uint8Array, sink: Sink): Subscription {
    return this.machine.subscribe(request, sink);
  }

  publish(): void {
    this.machine.publish();
  }
}
