/** The history of the keys that only clients change, for the linearizability checker. */

import type { CommandResult, Item, OperationResult, TxnResult } from "../../../../src/store/model/model.ts";
import type { QueryAnswer } from "../../../../src/store/model/query-model.ts";
import { checkLinearizability } from "../../../../src/tools/linearizability/check.ts";
import type { Operation } from "../../../../src/tools/linearizability/history.ts";
import type { KeyValueAnswer, KeyValueCall, Seen } from "../../../../src/tools/linearizability/key-value-call.ts";
import { modelOfRevisions } from "../../../../src/tools/linearizability/key-value-model.ts";
import { text } from "../../../store/machine/requests.ts";
import { demand } from "../../../../src/tools/lab/checks/violation.ts";

/** Histories with many unknown outcomes that need more are too expensive. Almost none needs a hundredth of it. */
const maxConfigurations = 50_000;
/** For a client that never received a response. */
interface Open {
  readonly client: string;
  readonly call: KeyValueCall;
  readonly invokedAtMs: number;
  completion: Operation<KeyValueCall, KeyValueAnswer>["completion"];
  /** It has not taken effect, and never will. */
  refused: boolean;
}

export class StoreHistory {
  private readonly operations: Open[] = [];
  /** The revisions of writes that the checker does not see. */
  private readonly revisions = new Set<number>();

  begin(client: string, call: KeyValueCall, invokedAtMs: number): Open {
    const open: Open = { client, call, invokedAtMs, completion: null, refused: false };
    this.operations.push(open);
    return open;
  }

  /** Records the result of a command that the checker does not see. */
  hear(result: CommandResult): void {
    if (result.status === "txn" && hasWritten(result.txn)) this.revisions.add(result.revision);
  }

  /** Checks the history. Returns null if it is empty, and `undecided` if the search gave up. */
  check(): "linearizable" | "undecided" | null {
    const operations = this.operations.filter(({ refused }) => !refused);
    if (operations.length === 0) return null;
    const report = checkLinearizability(modelOfRevisions(this.revisions), operations, { maxConfigurations });
    demand(report.verdict !== "violated", "linearizability", () => report.findings.join("\n"));
    return report.verdict === "linearizable" ? "linearizable" : "undecided";
  }
}

/** Returns the response to a call from a command's result; null if the result says that nothing happened. */
export function answerOf(call: KeyValueCall, result: CommandResult): KeyValueAnswer | null {
  if (result.status !== "txn") return null;
  const { revision: storeRevision } = result;
  const { succeeded, results } = result.txn;
  const [first] = results;
  switch (call.kind) {
    case "put":
      return first?.kind === "put" ? { kind: "written", revision: first.modRevision, storeRevision } : null;
    case "delete":
      if (first?.kind !== "delete") return null;
      return first.deleted === 0
        ? { kind: "missing", storeRevision }
        : { kind: "written", revision: storeRevision, storeRevision };
    case "transaction":
      return { kind: "transacted", succeeded, revision: storeRevision, seen: results.map(seenBy), storeRevision };
    case "get":
    case "list":
      return null;
  }
}

export function readingOf(call: KeyValueCall, answer: QueryAnswer): KeyValueAnswer | null {
  if (answer.status !== "range") return null;
  const { items } = answer.range;
  const { revision: storeRevision } = answer;
  if (call.kind === "list") {
    return { kind: "listed", seen: new Map(items.map((item) => [text(item.key), seenOf(item)])), storeRevision };
  }
  return { kind: "read", seen: items[0] === undefined ? null : seenOf(items[0]), storeRevision };
}

function hasWritten({ results }: TxnResult): boolean {
  return results.some((result) => {
    if (result.kind === "txn") return hasWritten(result);
    return result.kind === "delete" ? result.deleted > 0 : result.kind !== "range";
  });
}

function seenBy(result: OperationResult): Seen | null {
  return result.kind === "range" && result.items[0] !== undefined ? seenOf(result.items[0]) : null;
}

function seenOf({ value, modRevision }: Item): Seen {
  return { value: text(value), revision: modRevision };
}
