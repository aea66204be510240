/** A key-value store that reports which commands changed its state. */

import { KeyValueNode } from "../../../src/store/node.ts";
import type { Sql, SqlCursor, SqlRow, SqlValue } from "../../../src/support/sql/sql.ts";
import type { CommittedCommand, StateMachine } from "../../../src/node/state-machine.ts";
import { decodeCommand } from "../../../src/store/model/command-codec.ts";
import { VirtualRequest } from "../system/http.ts";

const writing = /^\s*(?:INSERT|UPDATE|DELETE|REPLACE)\b/i;
/** The time of the newest command, which advances even if nothing else changes. */
const bookkeeping = /^\s*UPDATE kv_meta\b/;

/** The class of objects that run this store. */
export function watchedNode(onEffect: (command: CommittedCommand) => void): typeof KeyValueNode {
  return class extends KeyValueNode {
    protected override createStateMachine(sql: Sql): StateMachine {
      const seen = { hasWritten: false };
      const machine = super.createStateMachine({
        exec: <Row extends SqlRow>(text: string, ...bindings: (SqlValue | Uint8Array)[]): SqlCursor<Row> => {
          const cursor = sql.exec<Row>(text, ...bindings);
          if (writing.test(text) && !bookkeeping.test(text) && cursor.rowsWritten > 0) seen.hasWritten = true;
          return cursor;
        },
      });
      const apply = machine.apply.bind(machine);
      machine.apply = (commands) =>
        commands.flatMap((command) => {
          seen.hasWritten = false;
          const results = apply([command]);
          // A timer's command belongs to no request.
          if (seen.hasWritten && decodeCommand(command.command)?.body.kind !== "timer") onEffect(command);
          return results;
        });
      // A leader that predicts a result responds before the effect, which would then escape the check of that response.
      return Object.assign(machine, { predictResult: () => null, predictAfter: () => null });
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
