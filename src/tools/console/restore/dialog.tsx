/** The dialog that restores a state of a backup. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { hasCode } from "../../../client/base/errors.ts";
import type { Backup } from "../../../client/index.ts";
import { useLoaded } from "../loading.ts";
import { Choice, Dialog, Field } from "../parts.tsx";
import type { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { showRestored } from "./arrival.ts";
import { Restoration } from "./restoration.ts";
import { describeSpan, describeState, lastStateOf, momentOf, noSuchState, type State, typedMoment } from "./states.ts";
import { suggestTarget, type Unfinished } from "./target.ts";

interface Options {
  readonly session: Session;
  readonly backup: Backup;
  /** Whether the backup is of a deleted group. */
  readonly former: boolean;
  readonly unfinished: readonly Unfinished[];
  readonly close: () => void;
}

/** The last restore of this tab. It has extended its backup, so the list no longer shows the state that it took. */
let lastRestore: { readonly group: string; readonly id: string; readonly state: State } | undefined;

/** The end of a backup before this tab's attempts, until one succeeds. Even a refused one can extend the backup. */
let firstAttempt: typeof lastRestore;

/** Returns the states on offer in the order of their revisions, each revision once. */
function statesOf({ session: { group }, backup, former, unfinished }: Options): (readonly [State, string])[] {
  const last = lastStateOf(backup);
  const ofBackup = (own: typeof lastRestore): State[] =>
    own?.group === group && own.id === backup.id ? [own.state] : [];
  const begun = unfinished.filter(
    ({ from, options }) => (from ?? group) === group && (options?.former ?? false) === former,
  );
  const between = [
    ...begun.map((state) => [state, "The state of the unfinished restore"] as const),
    ...ofBackup(lastRestore).map((state) => [state, "The state that you restored before"] as const),
    ...ofBackup(firstAttempt).map((state) => [state, "The last state before your first attempt"] as const),
  ].filter(([{ revision }], at, all) => {
    const isFirst = all.findIndex(([other]) => other.revision === revision) === at;
    return isFirst && revision > backup.revision && revision < last.revision;
  });
  const lastText = `The last state, of ${describeState(last, backup.until_keys)}, with all changes since the copy, good or bad`;
  return [
    [backup, `The copy of ${describeState(backup, backup.keys)}`],
    ...between
      .toSorted(([one], [other]) => one.revision - other.revision)
      .map(([state, text]) => [state, `${text}, of ${describeState(state)}`] as const),
    ...(last.revision > backup.revision ? [[last, lastText] as const] : []),
  ];
}

function introductionOf(group: string, suggestion: string | undefined, former: boolean): string {
  if (suggestion !== group) {
    return "It is safest to restore into a new group, check the result, and then switch your programs to that group.";
  }
  return former
    ? `A restore into ${group} creates it again. Tokens that named the deleted group have no access to it.`
    : `If ${group} has keys, you see what the restore would change before it begins.`;
}

/** The server backs up the latest changes first, which a deleted group no longer has. */
function hintOf(backup: Backup, former: boolean): string {
  const later = former ? "" : " You can also enter a later state that the group's history still has.";
  return `Enter ${describeSpan(backup)}.${later}`;
}

export function RestoreDialog(options: Options): VNode {
  const { session, backup, former, close } = options;
  const suggestion = useLoaded(() => suggestTarget(session), session.group);
  const [typedInto, setInto] = useState<string>();
  const [states] = useState(() => statesOf(options));
  // A restore backs up the damage first, so the last state is no safe default. The copy may be much too old.
  const [chosen, setChosen] = useState(states.length === 1 ? "0" : undefined);
  const [typed, setTyped] = useState("");
  const [only, setOnly] = useState("");
  const [isExact, setExact] = useState(false);
  const current = useRef<{ readonly fields: string; readonly restoration: Restoration }>(undefined);
  const result = useRef<{ readonly into: string; readonly state: State }>(undefined);
  const perform = async (work: Work): Promise<void> => {
    const into = typedInto ?? suggestion.value ?? (await suggestTarget(session));
    if (into === "") throw new Error("Enter the name of a group.");
    // The suggestion must not move on once the restore has created its group.
    setInto(into);
    const [state] = states[Number(chosen)] ?? [];
    const known = states.map(([one]) => one);
    const moment = state ? momentOf(state) : typedMoment(backup, known, typed);
    const request = { into, moment, options: { ...(only !== "" && { only }), exact: isExact, former } };
    const fields = JSON.stringify(request);
    if (current.current?.fields !== fields || current.current.restoration.isComplete) {
      current.current = { fields, restoration: new Restoration(session, request, known, "Restore") };
    }
    if (firstAttempt?.group !== session.group || firstAttempt.id !== backup.id) {
      firstAttempt = { group: session.group, id: backup.id, state: lastStateOf(backup) };
    }
    const restored = await current.current.restoration.run(work).catch((error: unknown) => {
      throw hasCode(error, "not_found") && state === undefined ? noSuchState(backup) : error;
    });
    lastRestore = { group: session.group, id: backup.id, state: restored };
    firstAttempt = undefined;
    result.current = { into, state: restored };
  };
  const into = typedInto ?? suggestion.value ?? "";
  return (
    <Dialog
      title="Restore a state"
      action="Restore"
      perform={perform}
      toFinish="To finish, press Restore again, or later choose Finish in Backups."
      close={() => {
        close();
        if (result.current !== undefined) showRestored(result.current.into, describeState(result.current.state));
      }}
    >
      <p>{introductionOf(session.group, suggestion.value, former)}</p>
      <Field label="Into the group" value={into} onInput={setInto} />
      <Choice
        label="State"
        value={chosen}
        onChange={setChosen}
        options={[...states.map(([, text], at) => [String(at), text] as const), ["typed", "Another time or revision"]]}
      />
      {chosen === "typed" && (
        <Field label="As of" value={typed} onInput={setTyped} required hint={hintOf(backup, former)} />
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
