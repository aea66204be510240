/** The figures of the overview, each of which leads to its view. */

import type { ComponentChildren, VNode } from "preact";
import { type GroupState, RaftError } from "../../client/index.ts";
import { formatAge, formatBytes, formatCount, formatTime, plural } from "../../support/format.ts";
import { headlineOf, tones } from "./cluster/status.ts";
import { type Loaded, useLoaded } from "./loading.ts";
import { messageOf } from "./problems.ts";
import { isAdmin, isBound, mayOpen } from "./rights.ts";
import { linkToGroup } from "./route.ts";
import type { Session } from "./session.ts";

const retryMs = 5000;

interface Options {
  readonly session: Session;
  readonly status: Loaded<GroupState>;
  readonly isOld: boolean;
}

export function Tiles({ session, status, isOld }: Options): VNode {
  const isOfStore = !isBound(session.group);
  return (
    <div class="tiles">
      <Health session={session} status={status} isOld={isOld} />
      {isOfStore ? <KeyCount session={session} /> : <Size session={session} status={status} />}
      {isOfStore ? (
        isAdmin(session.rights) && <LastBackup session={session} />
      ) : (
        <BackupAge session={session} status={status} />
      )}
      {mayOpen(session.rights, "groups") && <AllGroups session={session} />}
    </div>
  );
}

interface TileOptions {
  readonly title: string;
  readonly href: string;
  /** Undefined while it is loading. */
  readonly figure: string | undefined;
  readonly error: unknown;
  /** When the figure was read, unless it is kept up to date. */
  readonly readAt?: Date | null;
  readonly level?: string | undefined;
  readonly children: ComponentChildren;
}

function Tile({ title, href, figure, error, readAt = null, level = "", children }: TileOptions): VNode {
  const hasFailed = error !== undefined;
  return (
    <a class="tile" href={href}>
      <span class="muted">{title}</span>
      <strong class={hasFailed || level === "" ? "" : `health-${level}`}>
        {hasFailed ? "Unknown" : (figure ?? "…")}
      </strong>
      <small>{hasFailed ? messageOf(error) : children}</small>
      {!hasFailed && readAt !== null && <small>Read on {formatTime(readAt)}</small>}
    </a>
  );
}

function Health({ session, status, isOld }: Options): VNode {
  const health = status.value === undefined ? undefined : headlineOf(status.value);
  return (
    <Tile
      title="Health"
      href={linkToGroup("cluster", session.group)}
      figure={health?.word}
      level={isOld ? undefined : health?.tone}
      readAt={isOld ? status.readAt : null}
      error={status.error}
    >
      {health?.detail}
    </Tile>
  );
}

function KeyCount({ session }: { readonly session: Session }): VNode {
  // This read wakes the group, so only a failure repeats it.
  const { value, error, readAt } = useLoaded(
    () => session.admin.usage(),
    session.group,
    (usage) => (usage === undefined ? retryMs : null),
  );
  return (
    <Tile
      title="Keys"
      href={linkToGroup("data", session.group)}
      figure={value && formatCount(value.keys)}
      error={error}
      readAt={readAt}
    >
      {value !== undefined &&
        (value.keys === 0
          ? "Write the first one with the code below."
          : `${formatBytes(value.bytes)} of keys and values`)}
    </Tile>
  );
}

function LastBackup({ session }: { readonly session: Session }): VNode {
  const { value, error, readAt } = useLoaded(() => session.admin.listBackups(), session.group);
  const tile = { title: "Last backup", href: linkToGroup("backups", session.group) };
  if (error instanceof RaftError && error.code === "misconfigured") {
    return (
      <Tile {...tile} figure="Not set up" error={undefined}>
        {messageOf(error)}
      </Tile>
    );
  }
  const last = value?.backups[0];
  return (
    <Tile
      {...tile}
      figure={value && (last === undefined ? "None yet" : formatAge(last.until, Date.now()))}
      readAt={readAt}
      error={error}
    >
      {value !== undefined &&
        (last === undefined
          ? "Make the first one under Backups."
          : `${plural(last.until_keys ?? last.keys, "key")}, as of ${formatTime(last.until)}`)}
    </Tile>
  );
}

function Size({ session, status: { value, error } }: Omit<Options, "isOld">): VNode {
  const bytes = value?.nodes.find(({ store }) => store !== undefined)?.store?.bytes;
  const figure = value && (bytes === undefined ? "Unknown" : formatBytes(bytes));
  return (
    <Tile title="Size" href={linkToGroup("tables", session.group)} figure={figure} error={error}>
      {bytes !== undefined && "of one node's database"}
    </Tile>
  );
}

function BackupAge({ session, status: { value, error } }: Omit<Options, "isOld">): VNode {
  const backup = value?.backup;
  const figure =
    backup === null ? "Not set up" : backup && (backup.time === null ? "None yet" : formatAge(backup.time, Date.now()));
  return (
    <Tile title="Last backup" href={linkToGroup("backups", session.group)} figure={figure} error={error}>
      {backup === null ? "The Worker has no bucket." : backup && `${backup.planned ? "in" : "not in"} the backup plan`}
    </Tile>
  );
}

/** One healthy group must not look like a healthy deployment. */
function AllGroups({ session }: { readonly session: Session }): VNode {
  const { value, error, readAt } = useLoaded(() => session.admin.health(), "");
  const figure = value && (value.level === "ok" ? "No findings" : plural(value.findings.length, "finding"));
  return (
    <Tile
      title="All groups"
      href={linkToGroup("groups", session.group)}
      level={value && tones[value.level]}
      {...{ figure, error, readAt }}
    >
      {value?.summary}
    </Tile>
  );
}
