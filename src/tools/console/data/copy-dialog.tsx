/** The dialogs that copy or rename a key, or all keys of a folder. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { hasCode } from "../../../client/base/errors.ts";
import { plural } from "../../../support/format.ts";
import { Choice, Dialog, Field } from "../parts.tsx";
import type { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { copyFolder, findTaken, isInside, newPrefixOf, type TakenChoice } from "./copying.ts";
import { bytesOfName, shownName } from "./names.ts";
import { countFolder } from "./store.ts";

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

export function CopyFolderDialog({ session, from, moves, done, close }: Options): VNode | null {
  const [typed, setTyped] = useState(from);
  /** Undefined until a name turns out to be taken. */
  const [existing, setExisting] = useState<TakenChoice>();
  /** What has been written to the present prefix. */
  const begun = useRef<{ keys: number; isComplete?: true }>(undefined);
  const to = newPrefixOf(from, typed);
  const copy = { from, to, moves };
  const [action, verb] = moves ? ["Rename", "Renamed"] : ["Copy", "Copied"];
  const taken = (names: string): Error => {
    setExisting("refuse");
    return new Error(`${names} Enter another prefix, or choose what happens to taken names.`);
  };
  const perform = async ({ signal, report }: Work): Promise<void> => {
    if (isInside(copy)) throw new Error(`Enter a prefix that does not begin with ${shownName(from)}.`);
    if (begun.current === undefined) {
      report("No key has changed yet.");
      const { count, first } =
        (existing ?? "refuse") === "refuse" ? await findTaken(session, copy, signal) : { count: 0, first: undefined };
      if (first !== undefined) {
        throw taken(`The name ${shownName(first)} is taken${count > 1 ? `, like ${plural(count - 1, "other")}` : ""}.`);
      }
      signal.throwIfAborted();
    }
    const state = (begun.current ??= { keys: 0 });
    // A copy begins with the first key again, and a move with the first that is left.
    const before = moves ? state.keys : 0;
    await copyFolder(session, copy, existing ?? "refuse", signal, (keys) => {
      state.keys = Math.max(state.keys, before + keys);
      report(`${verb} ${plural(state.keys, "key")} so far.`);
    }).catch((error: unknown) => {
      const key = hasCode(error, "precondition_failed") ? error.facts["key"] : undefined;
      throw typeof key === "string" ? taken(`The name ${shownName(key)} is taken.`) : error;
    });
    state.isComplete = true;
    const left = moves && existing === "skip" ? await countFolder(session, from) : 0;
    if (left > 0) throw new Error(`${plural(left, "key")} with a taken name stayed in ${shownName(from)}.`);
  };
  return (
    <Dialog
      title={`${action} all of these keys`}
      action={action}
      perform={perform}
      toFinish={`To finish, press ${action} again, now or later, with the same prefix.`}
      close={() => {
        close();
        if (begun.current?.isComplete) done(to);
      }}
    >
      <p>
        All keys that begin with <code>{shownName(from)}</code>, with their types, metadata and TTLs, up to 250 at a
        time.
      </p>
      <Field
        label="New prefix"
        value={typed}
        onInput={(text) => {
          setTyped(text);
          setExisting(undefined);
          begun.current = undefined;
        }}
        required
        hint={`${shownName(from)}name becomes ${shownName(to)}name.`}
      />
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
