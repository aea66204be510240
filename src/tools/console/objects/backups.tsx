/** The backups of an object or a state machine: make one, and restore one. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { hasCode } from "../../../client/base/errors.ts";
import { type ObjectBackup, type ObjectRestoreOptions, type ObjectState, RaftError } from "../../../client/index.ts";
import { formatBytes, formatTime, plural } from "../../../support/format.ts";
import { shownName } from "../data/names.ts";
import { Freshness } from "../freshness.tsx";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, WorkProgress, Waiting } from "../parts.tsx";
import type { Session } from "../session.ts";
import { Table } from "../table.tsx";
import { useWork } from "../work.ts";

export const stateWords = { present: "present", deleted: "deleted", moved: "moved back", absent: "only backups" };
const reasonWords = { plan: "Scheduled", manual: "On request", before_restore: "Before a restore" };

/** Splits a name such as `BOOK/acme`. */
export function objectOf(group: string): readonly [binding: string, name: string] {
  const slash = group.indexOf("/");
  return [group.slice(0, slash), group.slice(slash + 1)];
}

interface Options {
  readonly session: Session;
  /** A restore can bring back a deleted object. */
  readonly restored: () => void;
}

/** Each request loads the object's nodes into memory, so this view does not poll. */
export function ObjectBackups({ session: { admin, group }, restored }: Options): VNode {
  const object = objectOf(group);
  const loaded = useLoaded(() => admin.getObject(...object), group);
  const { value: state, error, reload } = loaded;
  const [chosen, setChosen] = useState<ObjectBackup | null>(null);
  const [done, setDone] = useState<string>();
  const work = useWork();
  const backUp = async (): Promise<void> => {
    setDone(undefined);
    await admin.backUpObject(...object);
    setDone("The backup is made.");
    reload();
  };
  const restore = async ({ id, time }: ObjectBackup, effects: EffectChoice): Promise<void> => {
    setDone(undefined);
    const { saved } = await admin.restoreObject(...object, { backup: id, effects }).finally(reload);
    const undo = saved === null ? "" : ` To undo this, restore the backup of ${formatTime(saved.time)}.`;
    setDone(`Restored to ${formatTime(time)}.${undo}`);
    restored();
  };
  return (
    <section>
      <div class="heading">
        <h1>Backups</h1>
        {state?.state === "present" && (
          <Button kind="main" disabled={work.isBusy} onClick={() => work.run(backUp)}>
            {work.isBusy ? "Backing up…" : "Back up now"}
          </Button>
        )}
      </div>
      {state !== undefined && <p class="muted">{standingOf(state)}</p>}
      <WorkProgress work={work} />
      {hasCode(error, "misconfigured") ? <Problem error={error} /> : <Freshness of={loaded} />}
      <div role="status">{done !== undefined && <p class="notice good">{done}</p>}</div>
      {state === undefined && error === undefined && <Waiting hint="A node may be unreachable." />}
      {state?.unrestored && (
        <p class="notice">
          This object has begun again without its data of an earlier deployment. To get that data, restore the backup of{" "}
          {formatTime(state.unrestored.time)}.
        </p>
      )}
      {state?.backups.length === 0 && <p class="empty">There is no backup of this group.</p>}
      {state !== undefined && state.backups.length > 0 && (
        <Table
          columns={["Time", "Reason", "Size"]}
          numbers={["Size"]}
          rows={state.backups.map((backup) => ({
            key: backup.id,
            cells: [
              formatTime(backup.time),
              reasonWords[backup.reason] + originOf(backup),
              formatBytes(backup.size_bytes),
            ],
            actions: (
              <Button kind="risky" onClick={() => setChosen(backup)} of={`the backup of ${formatTime(backup.time)}`}>
                Restore…
              </Button>
            ),
          }))}
        />
      )}
      {state !== undefined && chosen !== null && (
        <RestoreDialog
          state={state}
          backup={chosen}
          read={() => admin.getObject(...object)}
          restore={restore}
          close={() => setChosen(null)}
        />
      )}
    </section>
  );
}

function standingOf({ class: binding, state, planned, changed, last_backup: last }: ObjectState): string {
  if (state === "deleted") return "This group was deleted. A restore brings it back.";
  if (state === "absent") return "This group does not exist in this deployment. A restore creates it.";
  if (state === "moved") return "This object has moved back to its plain class.";
  const plan = planned
    ? `${binding} is in the backup plan, so the cron trigger backs up its groups that have changed.`
    : `${binding} is not in RAFT_BACKUP_PLAN, so the cron trigger does not back it up.`;
  return last === null ? plan : `${plan} This one has ${changed ? "" : "not "}changed since its last backup.`;
}

type EffectChoice = ObjectRestoreOptions["effects"];
type PendingEffects = { readonly count: number; readonly effects: { readonly id: string; readonly target: string }[] };

interface DialogOptions {
  readonly state: ObjectState;
  readonly backup: ObjectBackup;
  readonly read: () => Promise<ObjectState>;
  readonly restore: (backup: ObjectBackup, effects: EffectChoice) => Promise<void>;
  readonly close: () => void;
}

/** Only the refusal of a first attempt shows that a backup has pending effects. */
function RestoreDialog({ state, backup, read, restore, close }: DialogOptions): VNode {
  const [pending, setPending] = useState<PendingEffects>();
  const [choice, setChoice] = useState<EffectChoice>();
  const [seen] = useState(state);
  const isChecked = useRef(false);
  const perform = async (): Promise<void> => {
    // Only the first attempt checks, because it adds a backup itself.
    const change = isChecked.current ? undefined : changeSince(seen, await read());
    isChecked.current = true;
    if (change !== undefined) {
      throw new Error(`${change} Cancel and choose Refresh, or press “Replace its data” again.`);
    }
    await restore(backup, choice).catch((error: unknown) => {
      if (!(error instanceof RaftError) || error.code !== "effects_pending") throw error;
      setPending(error.facts as PendingEffects);
      throw new Error("Nothing has changed yet. Choose whether to send the pending effects.");
    });
  };
  return (
    <Dialog
      title={`Restore ${shownName(state.name ?? state.group)}?`}
      action="Replace its data"
      kind="danger"
      perform={perform}
      close={close}
    >
      <p>
        This replaces all data of the group with the backup of {formatTime(backup.time)}
        {originOf(backup)}. Its present data is backed up first. Writes, and all calls to a large object, fail until the
        restore is complete, so keep this page open.
      </p>
      {pending !== undefined && (
        <>
          <p>The backup has {plural(pending.count, "pending effect")}, which may have been sent since.</p>
          <Table
            columns={["Target", "Idempotency key"]}
            rows={pending.effects.map(({ id, target }) => ({ key: id, cells: [target, id] }))}
          />
          <label>
            Pending effects
            <select
              required
              value={choice ?? ""}
              onChange={(event) => setChoice((event.currentTarget.value || undefined) as EffectChoice)}
            >
              <option value="">Choose…</option>
              <option value="send">Send them</option>
              <option value="drop">Drop them</option>
            </select>
          </label>
        </>
      )}
    </Dialog>
  );
}

/** Ordinary writes are not reported: the dialog says that it replaces them, and that it backs them up. */
function changeSince(seen: ObjectState, present: ObjectState): string | undefined {
  if (present.state !== seen.state) return `The object's state has changed to “${stateWords[present.state]}”.`;
  const other = present.backups.find(
    ({ id, reason }) => reason === "before_restore" && !seen.backups.some((one) => one.id === id),
  );
  return other && `Another restore has changed this object at ${formatTime(other.time)}.`;
}

const originOf = (backup: ObjectBackup): string => (backup.other_deployment ? ", from another deployment" : "");
