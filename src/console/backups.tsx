/**
 * The backups of a group: make one, and restore any state since the oldest.
 *
 * This view of the console lists the backups in the deployment's R2 bucket. Each row is a full copy of the group with
 * the changes that followed it, so the dialog can restore any time or revision in that span.
 */

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { messageOf } from "../client/base/errors.ts";
import { type Backup, RaftError } from "../client/index.ts";
import { formatBytes, formatCount, formatTime, plural } from "../support/format.ts";
import { momentIn } from "./input.ts";
import { useLoaded } from "./loading.ts";
import { Button, Dialog, Field, Problem, Waiting } from "./parts.tsx";
import { linkTo } from "./route.ts";
import { Session } from "./session.ts";
import { Table } from "./table.tsx";

export function BackupsView({ session }: { readonly session: Session }): VNode {
  const [restored, setRestored] = useState<Backup | null>(null);
  const [problem, setProblem] = useState<unknown>();
  const [isBusy, setBusy] = useState(false);
  const list = useLoaded(() => session.admin.listBackups(), session.group);
  const hasNoBucket = list.error instanceof RaftError && list.error.code === "misconfigured";
  const backUp = async (): Promise<void> => {
    setBusy(true);
    setProblem(undefined);
    try {
      await session.admin.createBackup();
      list.reload();
    } catch (error) {
      setProblem(error);
    }
    setBusy(false);
  };
  return (
    <section>
      <div class="heading">
        <h1>Backups</h1>
        {!hasNoBucket && (
          <Button kind="main" disabled={isBusy} onClick={backUp}>
            {isBusy ? "Backing up…" : "Back up now"}
          </Button>
        )}
      </div>
      {!hasNoBucket && <Schedule session={session} />}
      <Problem error={problem} />
      <Problem error={list.error} retry={hasNoBucket ? undefined : list.reload} />
      {list.value === undefined && list.error === undefined && <Waiting />}
      {list.value?.backups.length === 0 && <p class="empty">There is no backup of this group yet.</p>}
      {list.value !== undefined && list.value.backups.length > 0 && (
        <Table
          columns={["Copy of", "Changes until", "Keys", "Size"]}
          numbers={["Keys", "Size"]}
          rows={list.value.backups.map((backup) => ({
            key: backup.id,
            cells: [
              formatTime(backup.time),
              formatTime(backup.until),
              formatCount(backup.until_keys ?? backup.keys),
              formatBytes(backup.bytes),
            ],
            actions: (
              <Button onClick={() => setRestored(backup)} of={`the copy of ${formatTime(backup.time)}`}>
                Restore…
              </Button>
            ),
          }))}
        />
      )}
      {restored !== null && <Restore session={session} backup={restored} close={() => setRestored(null)} />}
    </section>
  );
}

/**
 * Says whether the group is in the backup plan. A Worker can't read its own cron triggers, so only a finding of the
 * health check, such as an overdue backup, shows that none runs.
 */
function Schedule({ session }: { readonly session: Session }): VNode | null {
  const { backup, health } = useLoaded(() => session.admin.status(), session.group).value ?? {};
  if (!backup) return null;
  const finding = health?.findings.find(({ code }) => code.startsWith("backup_") || code === "misconfigured");
  return (
    <p class="muted">
      This group is {backup.planned ? "in" : "not in"} <code>RAFT_BACKUP_PLAN</code>, so the Worker's cron trigger{" "}
      {backup.planned ? "backs it up" : "does not back it up"}. {finding?.text} {finding?.advice}
    </p>
  );
}

interface RestoreOptions {
  readonly session: Session;
  readonly backup: Backup;
  readonly close: () => void;
}

function Restore({ session, backup, close }: RestoreOptions): VNode {
  const [into, setInto] = useState(session.group === "_system" ? session.group : `${session.group}-restored`);
  const [moment, setMoment] = useState(backup.until);
  const [only, setOnly] = useState("");
  const [isExact, setExact] = useState(false);
  // The target group and prefix that have passed the check below: either they had no keys, or the user has been warned
  // once.
  const [accepted, setAccepted] = useState<string | null>(null);
  // The request that the server has refused because it would replace values that no backup has.
  const [lossy, setLossy] = useState<string | null>(null);
  const [completed, setCompleted] = useState(0);
  // The idempotency key. It stays the same until a field changes or a restore completes, so that an interrupted restore
  // continues when it is sent again.
  const once = useMemo(() => crypto.randomUUID(), [into, moment, only, isExact, completed]);
  const perform = async (): Promise<void> => {
    const options = { into, ...momentIn(moment), ...(only !== "" && { only }), exact: isExact, idempotencyKey: once };
    const place = `${into}/${only}`;
    if (place !== accepted) {
      const isInUse = await hasKeys(new Session(session.token, into), only);
      setAccepted(place);
      if (isInUse) {
        throw new Error(`${into} has keys already. Choose another name, or press Restore again to overwrite them.`);
      }
    }
    const {
      verified = false,
      differing = 0,
      warning,
    } = await session.admin
      .restore({ ...options, ...(lossy === once && { accept_loss: true }) })
      .catch((error: unknown) => {
        if (!(error instanceof RaftError) || !("overwritten" in error.facts)) throw error;
        setLossy(once);
        throw new Error(messageOf(error).replace("add accept_loss=true", "press Restore again"));
      });
    setCompleted(completed + 1);
    if (differing > 0 || (isExact && !verified)) {
      const cause = "Another program wrote in the meantime, or the backup does not have the TTL of a key.";
      throw new Error(`The keys were written, but ${into} differs from the backup. ${cause}`);
    }
    if (warning !== undefined) throw new Error(`The restore has ended with a warning. ${warning}`);
    location.hash = linkTo("data", { group: into });
  };
  const times = `${formatTime(backup.time)} to ${formatTime(backup.until)}`;
  return (
    <Dialog title="Restore a state" action="Restore" perform={perform} close={close}>
      <p>
        The last state has {plural(backup.until_keys ?? backup.keys, "key")}. It is safest to restore it into a new
        group, check the result, and then switch your programs to that group.
      </p>
      <Field label="Into the group" value={into} onInput={setInto} required />
      <Field
        label="As of"
        value={moment}
        onInput={setMoment}
        required
        hint={`Any time from ${times}, or a revision from ${backup.revision} to ${backup.until_revision}.`}
      />
      <Field label="Only keys that begin with" value={only} onInput={setOnly} hint="Empty for all keys." />
      <label class="check">
        <input type="checkbox" checked={isExact} onChange={(event) => setExact(event.currentTarget.checked)} /> Roll
        back: delete
        {only === "" ? " all keys" : " those keys"} in {into} that this state does not have
      </label>
    </Dialog>
  );
}

async function hasKeys({ client }: Session, prefix: string): Promise<boolean> {
  try {
    return (await client.list({ prefix, limit: 1, keysOnly: true })).entries.length > 0;
  } catch (error) {
    // The restore creates it.
    if (error instanceof RaftError && error.code === "group_not_found") return false;
    throw error;
  }
}
