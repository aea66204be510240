/** One replicated object: its nodes, its size and its backups. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import {
  type ObjectBackup,
  type ObjectChoice,
  type ObjectIdentity,
  type ObjectRestoreOptions,
  type ObjectState,
  RaftError,
} from "../../../client/index.ts";
import { formatAge, formatBytes, formatTime, plural } from "../../../support/format.ts";
import { Findings } from "../cluster/findings.tsx";
import { headlineOf } from "../cluster/status.ts";
import { Nodes } from "../cluster/view.tsx";
import { shownName } from "../data/names.ts";
import { Freshness, useIsOld } from "../freshness.tsx";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, Waiting } from "../parts.tsx";
import { linkTo } from "../route.ts";
import type { Session } from "../session.ts";
import { Table } from "../table.tsx";

export const stateWords = { present: "Present", deleted: "Deleted", moved: "Moved back", absent: "Only backups" };
const reasonWords = { plan: "Scheduled", manual: "On request", before_restore: "Before a restore" };

export function labelOf({ name, group }: ObjectIdentity): string {
  return name === null || name.trim() === "" ? group : shownName(name);
}

interface Options {
  readonly session: Session;
  readonly className: string;
  readonly object: ObjectChoice;
}

/** Each request loads the object's nodes into memory, so this view does not poll. */
export function ObjectView({ session, className, object }: Options): VNode {
  const loaded = useLoaded(() => session.admin.getObject(className, object), "");
  const { value: state, error, reload } = loaded;
  const isOld = useIsOld(loaded);
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), []);
  const asked = typeof object === "string" ? object : object.group;
  return (
    <>
      <section>
        <p>
          <a href={linkTo("objects", { class: className })}>Objects of {className}</a>
        </p>
        <div class="heading">
          <h1 ref={heading} tabIndex={-1}>
            {state === undefined ? shownName(asked) : labelOf(state)}
          </h1>
          <div class="actions">
            {state?.state === "present" && (
              <a class="button" href={linkTo("objects", { data: `${className}/${state.name ?? state.group}` })}>
                Tables
              </a>
            )}
          </div>
        </div>
        <Freshness of={loaded} why="Each reading loads the object's nodes into memory." />
        {state === undefined && error === undefined && <Waiting hint="A node may be unreachable." />}
        {state !== undefined && <Facts state={state} hasFailed={error !== undefined} />}
        <Findings findings={state?.health?.findings} replace={null} isOld={isOld} />
      </section>
      {state?.state === "present" && <Nodes state={state} choose={null} />}
      {state !== undefined && <Backups object={object} session={session} state={state} reload={reload} />}
    </>
  );
}

function Facts({ state, hasFailed }: { readonly state: ObjectState; readonly hasFailed: boolean }): VNode {
  const { last_backup: last, size_bytes: bytes } = state;
  const other = { tone: "notice", word: hasFailed ? "Unknown" : stateWords[state.state], detail: "" };
  const { tone, word, detail } = state.state === "present" && !hasFailed ? headlineOf(state) : other;
  return (
    <div class="tiles">
      <div class="tile">
        <span class="muted">State</span>
        <strong class={`health-${tone}`}>{word}</strong>
        <small>{detail}</small>
      </div>
      <div class="tile">
        <span class="muted">Size</span>
        <strong>{bytes === null ? "–" : formatBytes(bytes)}</strong>
        {bytes !== null && <small>of one node's database</small>}
      </div>
      <div class="tile">
        <span class="muted">Last backup</span>
        <strong>{last === null ? "None" : formatAge(last.time, Date.now())}</strong>
        <small>
          {last !== null && state.changed && "changed since, "}
          {state.planned ? "in the backup plan" : "not in the backup plan"}
        </small>
      </div>
    </div>
  );
}

interface BackupsOptions {
  readonly session: Session;
  readonly object: ObjectChoice;
  readonly state: ObjectState;
  readonly reload: () => void;
}

function Backups({ session: { admin }, object, state, reload }: BackupsOptions): VNode {
  const [chosen, setChosen] = useState<ObjectBackup | null>(null);
  const [{ isBusy = false, problem, done }, setOutcome] = useState<{
    isBusy?: boolean;
    problem?: unknown;
    done?: string;
  }>({});
  const backUp = async (): Promise<void> => {
    setOutcome({ isBusy: true });
    try {
      await admin.backUpObject(state.class, object);
      setOutcome({ done: "The object is backed up." });
      reload();
    } catch (error) {
      setOutcome({ problem: error });
    }
  };
  const restore = async ({ id, time }: ObjectBackup, effects: EffectChoice): Promise<void> => {
    setOutcome({});
    const { saved } = await admin.restoreObject(state.class, object, { backup: id, effects }).finally(reload);
    const undo = saved === null ? "" : ` To undo this, restore the backup of ${formatTime(saved.time)}.`;
    setOutcome({ done: `Restored to ${formatTime(time)}.${undo}` });
  };
  return (
    <section>
      <div class="heading">
        <h2>Backups</h2>
        {state.state === "present" && (
          <Button kind="main" disabled={isBusy} onClick={backUp}>
            {isBusy ? "Backing up…" : "Back up now"}
          </Button>
        )}
      </div>
      <Problem error={problem} />
      <div role="status">{done !== undefined && <p class="notice good">{done}</p>}</div>
      {state.unrestored !== null && (
        <p class="notice">
          This object has begun again without its data of an earlier deployment. To get that data, restore the backup of{" "}
          {formatTime(state.unrestored.time)}.
        </p>
      )}
      {state.backups.length === 0 ? (
        <p class="empty">There is no backup of this object yet.</p>
      ) : (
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
      {chosen !== null && (
        <RestoreDialog
          state={state}
          backup={chosen}
          read={() => admin.getObject(state.class, object)}
          restore={restore}
          close={() => setChosen(null)}
        />
      )}
    </section>
  );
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
      title={`Restore ${labelOf(state)}?`}
      action="Replace its data"
      kind="danger"
      perform={perform}
      close={close}
    >
      <p>
        This replaces all data of the object with the backup of {formatTime(backup.time)}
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
