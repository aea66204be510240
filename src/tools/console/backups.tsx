/**
 * The backups of a group: make one, and restore any state since the oldest.
 *
 * Each row of the list is a full copy of the group with the changes that followed it, so the dialog can restore any
 * time or revision in that span.
 */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Backup, RaftError } from "../../client/index.ts";
import { formatBytes, formatCount, formatTime } from "../../support/format.ts";
import { Freshness } from "./freshness.tsx";
import { useLoaded } from "./loading.ts";
import { Button, Problem, Progress, Waiting } from "./parts.tsx";
import { adviceOf } from "./problems.ts";
import type { Session } from "./session.ts";
import { Table } from "./table.tsx";
import { useWork } from "./work.ts";
import { RestoreDialog } from "./restore/dialog.tsx";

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
      {!hasNoBucket && <Schedule session={session} readAt={list.readAt} />}
      <Problem error={problem} />
      {hasNoBucket ? <Problem error={list.error} /> : <Freshness of={list} />}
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
      {restored !== null && (
        <RestoreDialog
          session={session}
          backup={restored}
          close={() => {
            setRestored(null);
            list.reload();
          }}
        />
      )}
    </section>
  );
}

/**
 * Says whether the group is in the backup plan. A Worker can't read its own cron triggers, so only a finding of the
 * health check, such as an overdue backup, shows that none runs.
 */
function Schedule({ session, readAt }: { readonly session: Session; readonly readAt: Date | null }): VNode | null {
  const status = useLoaded(async () => (readAt === null ? null : session.admin.status()), String(readAt?.getTime()));
  const work = useWork();
  const { backup, health } = status.value ?? {};
  if (!backup) return null;
  const finding = health?.findings.find(({ code }) => code.startsWith("backup_") || code === "misconfigured");
  const unfinished = health?.findings.filter(({ code }) => code === "restore_unfinished") ?? [];
  const abandon = (): Promise<unknown> => work.run(() => session.admin.abandonRestores().then(status.reload));
  return (
    <>
      <p class="muted">
        This group is {backup.planned ? "in" : "not in"} <code>RAFT_BACKUP_PLAN</code>, so the Worker's cron trigger{" "}
        {backup.planned ? "backs it up" : "does not back it up"}. {finding?.text} {finding && adviceOf(finding)}
      </p>
      {unfinished.length > 0 && (
        <p class="notice">
          {unfinished.map(({ text }) => text).join(" ")} If it no longer runs, restore that state again.{" "}
          <Button disabled={work.isBusy} onClick={abandon}>
            Keep it as it is
          </Button>
        </p>
      )}
      <Progress work={work} />
    </>
  );
}
