/** The dialog that restores a state of a backup. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { hasCode } from "../../../client/base/errors.ts";
import type { Backup } from "../../../client/index.ts";
import { useLoaded } from "../loading.ts";
import { Choice, Dialog, Field } from "../parts.tsx";
import { go, linkTo } from "../route.ts";
import type { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { Restoration } from "./restoration.ts";
import { describeSpan, describeState, lastStateOf, momentOf, noSuchState, type State, typedMoment } from "./states.ts";
import { suggestTarget } from "./target.ts";

interface Options {
  readonly session: Session;
  readonly backup: Backup;
  readonly close: () => void;
}

/** The last restore of this tab. It has extended its backup, so the list no longer shows the state that it took. */
let lastRestore: { readonly group: string; readonly id: string; readonly state: State } | undefined;

/** The end of a backup at this tab's first attempt to restore it. Even a refused one can extend the backup. */
let firstAttempt: typeof lastRestore;

function statesOf(group: string, backup: Backup): (readonly [State, string])[] {
  const last = lastStateOf(backup);
  const earlier = lastRestore?.group === group && lastRestore.id === backup.id ? lastRestore.state : undefined;
  const states: (readonly [State, string])[] = [[backup, `The copy of ${describeState(backup, backup.keys)}`]];
  if (earlier && earlier.revision > backup.revision && earlier.revision < last.revision) {
    states.push([earlier, `The state that you restored before, of ${describeState(earlier)}`]);
  }
  const end = firstAttempt?.group === group && firstAttempt.id === backup.id ? firstAttempt.state : undefined;
  if (end && end.revision < last.revision && states.every(([{ revision }]) => revision !== end.revision)) {
    states.push([end, `The last state before your first attempt, of ${describeState(end)}`]);
  }
  if (last.revision > backup.revision) {
    const text = `The last state, of ${describeState(last, backup.until_keys)}, with all changes since the copy, good or bad`;
    states.push([last, text]);
  }
  return states;
}

export function RestoreDialog({ session, backup, close }: Options): VNode {
  const suggestion = useLoaded(() => suggestTarget(session), session.group);
  const [typedInto, setInto] = useState<string>();
  const [states] = useState(() => statesOf(session.group, backup));
  // A restore backs up the damage first, so the last state is no safe default. The copy may be much too old.
  const [chosen, setChosen] = useState(states.length === 1 ? "0" : undefined);
  const [typed, setTyped] = useState("");
  const [only, setOnly] = useState("");
  const [isExact, setExact] = useState(false);
  const current = useRef<{ readonly fields: string; readonly restoration: Restoration }>(undefined);
  const restoredInto = useRef<string>(undefined);
  const perform = async (work: Work): Promise<void> => {
    const into = typedInto ?? suggestion.value ?? (await suggestTarget(session));
    if (into === "") throw new Error("Enter the name of a group.");
    // The suggestion must not move on once the restore has created its group.
    setInto(into);
    const [state] = states[Number(chosen)] ?? [];
    const request = { into, moment: state ? momentOf(state) : typedMoment(backup, typed), only, isExact };
    const fields = JSON.stringify(request);
    if (current.current?.fields !== fields || current.current.restoration.isComplete) {
      current.current = { fields, restoration: new Restoration(session, request) };
    }
    if (firstAttempt?.group !== session.group || firstAttempt.id !== backup.id) {
      firstAttempt = { group: session.group, id: backup.id, state: lastStateOf(backup) };
    }
    const restored = await current.current.restoration.run(work).catch((error: unknown) => {
      throw hasCode(error, "not_found") && state === undefined ? noSuchState(backup) : error;
    });
    lastRestore = { group: session.group, id: backup.id, state: restored };
    restoredInto.current = into;
  };
  const into = typedInto ?? suggestion.value ?? "";
  return (
    <Dialog
      title="Restore a state"
      action="Restore"
      perform={perform}
      toFinish="To finish, press Restore again, or restore the same state later."
      close={() => {
        close();
        if (restoredInto.current !== undefined) go(linkTo("data", { group: restoredInto.current }));
      }}
    >
      <p>It is safest to restore into a new group, check the result, and then switch your programs to that group.</p>
      <Field label="Into the group" value={into} onInput={setInto} />
      <Choice
        label="State"
        value={chosen}
        onChange={setChosen}
        options={[...states.map(([, text], at) => [String(at), text] as const), ["typed", "Another time or revision"]]}
      />
      {chosen === "typed" && (
        <Field label="As of" value={typed} onInput={setTyped} required hint={`Enter ${describeSpan(backup)}.`} />
      )}
      <Field label="Only keys that begin with" value={only} onInput={setOnly} hint="Empty for all keys." />
      <label class="check">
        <input type="checkbox" checked={isExact} onChange={(event) => setExact(event.currentTarget.checked)} /> Roll
        back: delete
        {only === "" ? " all keys" : " those keys"} in {into} that this state does not have
      </label>
    </Dialog>
  );
}
