/** The dialogs that copy or rename a key, or all keys of a folder. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { hasCode } from "../../../client/base/errors.ts";
import { RaftError } from "../../../client/index.ts";
import { plural } from "../../../support/format.ts";
import { Choice, Dialog, Field } from "../parts.tsx";
import type { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { type BegunCopy, copiesOf, copyFolder, findTaken, isInside, newPrefixOf } from "./copying.ts";
import { bytesOfName, shownName } from "./names.ts";

interface Options {
  readonly session: Session;
  /** The present name, or the beginning of all names. */
  readonly from: string;
  /** Whether the copied keys are deleted. */
  readonly moves: boolean;
  readonly done: (to: string) => void;
  readonly close: () => void;
}

export function CopyKeyDialog({ session, from, moves, done, close }: Options): VNode | null {
  const [to, setTo] = useState(from);
  const perform = async (): Promise<void> => {
    if (to === from) throw new Error("Choose another name.");
    await session.client[moves ? "move" : "copy"](bytesOfName(from), bytesOfName(to));
    done(to);
  };
  const action = moves ? "Rename" : "Copy";
  return (
    <Dialog title={`${action} this key`} action={action} perform={perform} close={close}>
      <Field label="New name" value={to} onInput={setTo} required />
    </Dialog>
  );
}

interface FolderOptions extends Omit<Options, "done"> {
  /** The unfinished copy that the dialog finishes. */
  readonly resumed?: BegunCopy;
  readonly done: (to: string, outcome: string) => void;
}

export function CopyFolderDialog({ session, from, moves, resumed, done, close }: FolderOptions): VNode | null {
  const [typed, setTyped] = useState(resumed?.to ?? from);
  /** Undefined until a name turns out to be taken. */
  const [existing, setExisting] = useState(resumed?.existing);
  const outcome = useRef<string>(undefined);
  const copies = copiesOf(session);
  const to = newPrefixOf(from, typed);
  const copy = { from, to, moves };
  const id = JSON.stringify(copy);
  const [name, verb] = moves ? ["Rename", "Renamed"] : ["Copy", "Copied"];
  const action = resumed === undefined ? name : "Finish";
  const taken = (names: string): Error => {
    setExisting("refuse");
    return new Error(
      `${names} ${resumed === undefined ? "Enter another prefix, or choose" : "Choose"} what happens to taken names.`,
    );
  };
  const perform = async ({ signal, report }: Work): Promise<void> => {
    if (isInside(copy)) throw new Error(`Enter a prefix that does not begin with ${shownName(from)}.`);
    const earlier = copies.items.find((one) => one.id === id);
    if (earlier === undefined) {
      report("No key has changed yet.");
      const { count, first } =
        (existing ?? "refuse") === "refuse" ? await findTaken(session, copy, signal) : { count: 0, first: undefined };
      if (first !== undefined) {
        throw taken(`The name ${shownName(first)} is taken${count > 1 ? `, like ${plural(count - 1, "other")}` : ""}.`);
      }
      signal.throwIfAborted();
    }
    const before = earlier?.keys ?? 0;
    // Only a copy that overwrites counts the keys of an earlier attempt again.
    const isCountedAgain = !moves && existing === "replace";
    let keys = before;
    copies.put({ ...copy, id, existing, keys });
    const skipped = await copyFolder(session, copy, existing ?? "refuse", signal, (written) => {
      keys = isCountedAgain ? Math.max(before, written) : before + written;
      copies.put({ ...copy, id, existing, keys });
      report(`${verb} ${plural(keys, "key")} so far.`);
    }).catch((error: unknown) => {
      if (keys === 0 && error instanceof RaftError && !error.ambiguous) copies.delete(id);
      const key = hasCode(error, "precondition_failed") ? error.facts["key"] : undefined;
      throw typeof key === "string" ? taken(`The name ${shownName(key)} is taken.`) : error;
    });
    copies.delete(id);
    // A copy skips the keys of its earlier attempts too.
    const others = moves ? skipped : skipped - before;
    const cause = existing === "skip" ? "with a taken name" : "that had been copied before";
    const rest = moves
      ? `${plural(others, "key")} ${cause} stayed in ${shownName(from)}.`
      : `Skipped ${plural(others, "key")} ${cause}.`;
    const hasRest = others > 0 && (!moves || existing === "skip");
    outcome.current = `${verb} ${plural(keys, "key")}.${hasRest ? ` ${rest}` : ""}`;
  };
  return (
    <Dialog
      title={resumed === undefined ? `${name} all of these keys` : `Finish the ${moves ? "renaming" : "copy"}`}
      action={action}
      perform={perform}
      toFinish={`To finish, press ${action} again, or later choose Finish in Data.`}
      close={() => {
        close();
        if (outcome.current !== undefined) done(to, outcome.current);
      }}
    >
      <p>
        All keys that begin with <code>{shownName(from)}</code>, with their types, metadata and TTLs, up to 250 at a
        time.
      </p>
      {resumed === undefined ? (
        <Field
          label="New prefix"
          value={typed}
          onInput={(text) => {
            setTyped(text);
            setExisting(undefined);
          }}
          required
          hint={`${shownName(from)}name becomes ${shownName(to)}name.`}
        />
      ) : (
        <p>
          They get the prefix <code>{shownName(to)}</code>.
        </p>
      )}
      {existing !== undefined && (
        <Choice
          label="If a new name is taken"
          value={existing}
          onChange={setExisting}
          options={[
            ["refuse", "Stop"],
            ["skip", `Keep the key that has it${moves ? ", and leave the other under its old name" : ""}`],
            ["replace", "Overwrite the key that has it"],
          ]}
        />
      )}
    </Dialog>
  );
}
