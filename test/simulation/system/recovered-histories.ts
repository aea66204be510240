/** Records the history of groups before their recovery and before compactions, which their stores no longer have. */

import { decodeCommand } from "../../../src/store/model/command-codec.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import { Node } from "../../../src/node/node.ts";
import type { CommittedCommand } from "../../../src/node/state-machine.ts";
import { patchMethod } from "../core/patch.ts";
import { type Change, historyOf } from "./checks/store-changes.ts";

interface Past {
  /** The identity of the former group. */
  readonly formerId: string;
  /** The survivor's term. */
  readonly lastTerm: number;
  readonly changes: readonly Change[];
}

function nameOf({ revision, key }: Change): string {
  return `${revision} ${key}`;
}

function reclaims({ command }: CommittedCommand): boolean {
  return decodeCommand(command)?.body.kind === "reclaim";
}

export class RecoveredHistories {
  /** By the identity of the recovered group. */
  private readonly recoveredHistories = new Map<string, Past>();
  private latest: readonly Change[] = [];
  /** The history of stores before they deleted some to make room. */
  private readonly spared = new Map<string, Change>();

  /** Starts the recording. The returned function ends it. */
  listen(): () => void {
    const machine = KeyValueMachine.prototype;
    const undo = [
      patchMethod(Node.prototype, "recovered", (self, [answer], original) => {
        const { identity } = (self as unknown as Node).stored;
        const { term: lastTerm } = (self as unknown as Node).driver.raft;
        const { groupId } = answer as { readonly groupId: string };
        this.recoveredHistories.set(groupId, { formerId: identity.groupId, lastTerm, changes: this.latest });
        this.latest = [];
        return original(answer);
      }),
    ];
    const spare = (self: unknown): void => {
      for (const change of historyOf(self as KeyValueMachine)) this.spared.set(nameOf(change), change);
    };
    undo.push(
      patchMethod(machine, "spaceCommand", (self, inputs, original) => {
        spare(self);
        return original(...inputs);
      }),
      // This command also deletes what was written since it was proposed.
      patchMethod(machine, "apply", (self, [batch, finishLater], original) => {
        const commands = batch as readonly CommittedCommand[];
        if (!commands.some(reclaims)) return original(commands, finishLater);
        return commands.flatMap((command) => {
          if (reclaims(command)) spare(self);
          return original([command], finishLater);
        });
      }),
    );
    if ("recovered" in machine) {
      const remember = patchMethod(machine, "recovered", (self, _, original) => {
        const store = self as unknown as KeyValueMachine;
        const { meta } = store["parts"];
        const [changes, before, certain] = [historyOf(store), meta.revision, store["committed"]?.revision];
        original();
        // The history begins one revision after the last of them.
        const by = meta.revision - 1 - before;
        this.latest = changes.map((change) =>
          change.created > (certain ?? before) ? { ...change, renumbered: change.created + by } : change,
        );
      });
      undo.push(remember);
    }
    return () => {
      for (const one of undo) one();
    };
  }

  /** The identities of all recovered groups. */
  get groupIds(): readonly string[] {
    return [...this.recoveredHistories.keys()];
  }

  /** The last term of the first group that a recovered group can have entries of. Infinite without a recovery. */
  survivingTerm(groupId: string): number {
    const past = this.recoveredHistories.get(groupId);
    return past === undefined ? Infinity : Math.min(past.lastTerm, this.survivingTerm(past.formerId));
  }

  /** Returns all changes that a group has committed, including those before recoveries and compactions. */
  whole(groupId: string, known: readonly Change[]): readonly Change[] {
    const past = this.recoveredHistories.get(groupId);
    if (past === undefined) return this.withSpared(known);
    const before = this.whole(past.formerId, past.changes);
    const last = before.at(-1)?.revision ?? 0;
    return [...before, ...known.filter(({ revision }) => revision > last)];
  }

  private withSpared(known: readonly Change[]): readonly Change[] {
    if (this.spared.size === 0) return known;
    const all = new Map([...this.spared, ...known.map((change) => [nameOf(change), change] as const)]);
    return [...all.values()].toSorted((one, other) => one.revision - other.revision);
  }
}
