/**
 * The backups of a group: make one, and restore any state since the oldest.
 *
 * Each row of the list is a full copy of the group with the changes that followed it, so the dialog can restore any
 * time or revision in that span.
 */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { hasCode } from "../../client/base/errors.ts";
import type { Backup } from "../../client/index.ts";
import { formatBytes, formatCount, formatTime } from "../../support/format.ts";
import { Freshness } from "./freshness.tsx";
import { useLoaded } from "./loading.ts";
import { Button, Problem, Waiting } from "./parts.tsx";
import { adviceOf } from "./problems.ts";
import { defaultGroup } from "./rights.ts";
import type { Session } from "./session.ts";
import { Table } from "./table.tsx";
import { RestoreDialog } from "./restore/dialog.tsx";
import { lastStateOf } from "./restore/states.ts";
import { standingOf } from "./restore/target.ts";
import { readAllUnfinished, UnfinishedNotice } from "./restore/unfinished.tsx";

/** Only an admin of all groups may see the backups of a deleted one. */
async function readBackups(session: Session) {
  const { admin, group, rights } = session;
  const mayHaveFormer = rights.groups.includes("*") && group !== defaultGroup && group !== "_system";
  const [own, former, standing] = await Promise.all([
    admin.listBackups(),
    mayHaveFormer ? admin.listBackups({ former: true }) : { backups: [] },
    mayHaveFormer ? standingOf(session, group).catch(() => "present") : "present",
  ]);
  const isDeleted = standing === "deleted";
  return { own: isDeleted ? [] : own.backups, former: former.backups, isDeleted };
}

export function BackupsView({ session }: { readonly session: Session }): VNode {
  const [restored, setRestored] = useState<{ readonly backup: Backup; readonly former: boolean } | null>(null);
  const [problem, setProblem] = useState<unknown>();
  const [isBusy, setBusy] = useState(false);
  const list = useLoaded(() => readBackups(session), session.group);
  // The backups of a group that does not respond must not wait for it.
  const unfinished = useLoaded(() => readAllUnfinished(session), session.group);
  const { own = [], former = [], isDeleted = false } = list.value ?? {};
  const hasNoBucket = hasCode(list.error, "misconfigured");
  const reload = (): void => {
    list.reload();
    unfinished.reload();
  };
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
        {!hasNoBucket && !isDeleted && (
          <Button kind="main" disabled={isBusy} onClick={backUp}>
            {isBusy ? "Backing up…" : "Back up now"}
          </Button>
        )}
      </div>
      {!hasNoBucket && !isDeleted && <Schedule session={session} readAt={list.readAt} />}
      <Problem error={problem} />
      {unfinished.value?.map((restore) => (
        <UnfinishedNotice
          key={JSON.stringify([restore.into, restore.from, restore.revision, restore.options])}
          session={session}
          restore={restore}
          known={[...own, ...former].flatMap((backup) => [backup, lastStateOf(backup)])}
          changed={reload}
        />
      ))}
      {hasNoBucket ? <Problem error={list.error} /> : <Freshness of={{ ...list, reload }} />}
      {list.value === undefined && list.error === undefined && <Waiting />}
      {list.value !== undefined && own.length === 0 && (
        <p class={former.length === 0 ? "empty" : "muted"}>
          {isDeleted
            ? `This group was deleted. ${former.length === 0 ? "The bucket has no backup of it." : "Restore a backup to bring it back."}`
            : `There is no backup of ${former.length === 0 ? "this" : "the present"} group yet.`}
        </p>
      )}
      <BackupTable backups={own} restore={(backup) => setRestored({ backup, former: false })} />
      {former.length > 0 && !isDeleted && <h2 class="former">Backups of the deleted group that had this name</h2>}
      <BackupTable backups={former} restore={(backup) => setRestored({ backup, former: true })} />
      {restored !== null && (
        <RestoreDialog
          session={session}
          {...restored}
          unfinished={unfinished.value ?? []}
          close={() => {
            setRestored(null);
            reload();
          }}
        />
      )}
    </section>
  );
}

interface TableOptions {
  readonly backups: readonly Backup[];
  readonly restore: (backup: Backup) => void;
}

function BackupTable({ backups, restore }: TableOptions): VNode | null {
  if (backups.length === 0) return null;
  const rows = backups.map((backup) => ({
    key: backup.id,
    cells: [
      formatTime(backup.time),
      formatTime(backup.until),
      formatCount(backup.until_keys ?? backup.keys),
      formatBytes(backup.bytes),
    ],
    actions: (
      <Button onClick={() => restore(backup)} of={`the copy of ${formatTime(backup.time)}`}>
        Restore…
      </Button>
    ),
  }));
  return <Table columns={["Copy of", "Changes until", "Keys", "Size"]} numbers={["Keys", "Size"]} rows={rows} />;
}

/**
 * Says whether the group is in the backup plan. A Worker can't read its own cron triggers, so only a finding of the
 * health check, such as an overdue backup, shows that none runs.
 */
function Schedule({ session, readAt }: { readonly session: Session; readonly readAt: Date | null }): VNode | null {
  const status = useLoaded(async () => (readAt === null ? null : session.admin.status()), String(readAt?.getTime()));
  const { backup, health } = status.value ?? {};
  if (!backup) return null;
  const finding = health?.findings.find(({ code }) => code.startsWith("backup_") || code === "misconfigured");
  return (
    <p class="muted">
      This group is {backup.planned ? "in" : "not in"} <code>RAFT_BACKUP_PLAN</code>, so the Worker's cron trigger{" "}
      {backup.planned ? "backs it up" : "does not back it up"}. {finding?.text} {finding && adviceOf(finding)}
    </p>
  );
}
