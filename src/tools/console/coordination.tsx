/** Shows locks, elections and leases, and lets a user with write access release, end or revoke one. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { type GroupState, type Lease, RaftError } from "../../client/index.ts";
import { idlePauseMs, pauseAfter, whyIdle } from "./cluster/watching.ts";
import { shownName } from "./data/names.ts";
import { hasPath } from "./data/store.ts";
import { formatCount, formatDuration, formatTime, plural } from "../../support/format.ts";
import { Freshness } from "./freshness.tsx";
import { type Loaded, useLoaded } from "./loading.ts";
import { Button, Dialog, Problem, Waiting } from "./parts.tsx";
import { type Queue, type QueueKind, type Queues, readQueues, type Waiter } from "./queues.ts";
import { mayWrite } from "./rights.ts";
import { linkTo } from "./route.ts";
import type { Session } from "./session.ts";
import { Table } from "./table.tsx";

interface LeaseList {
  readonly total: number;
  readonly shown: readonly (Lease & { readonly endsAtMs: number })[];
}

interface Reading {
  readonly state: GroupState;
  readonly limit: number;
  readonly locks: Queues;
  readonly elections: Queues;
  /** Null if the user may not list them. */
  readonly leases: LeaseList | null;
}

const shownAtOnce = 50;
const intervalMs = 3000;

export function CoordinationView({ session }: { readonly session: Session }): VNode | null {
  const [limit, setLimit] = useState(shownAtOnce);
  const loaded = useReading(session, limit);
  const { value, error, readAt, reload } = loaded;
  const showMore = (): void => {
    setLimit(limit + shownAtOnce);
    reload();
  };
  const shared = { session, readMs: readAt?.getTime() ?? 0, reload, showMore };
  return (
    <>
      <h1 class="unseen">Coordination</h1>
      <Freshness of={loaded} why={whyIdle} name="locks" />
      {value === undefined && error === undefined && <Waiting />}
      {value && <QueueList {...shared} kind="locks" queues={value.locks} />}
      {value && <QueueList {...shared} kind="elections" queues={value.elections} />}
      {value?.leases && <Leases {...shared} leases={value.leases} />}
    </>
  );
}

/** A read of keys keeps a group awake. So this polls the status, and reads keys only after a commit or a lease's end. */
function useReading(session: Session, limit: number): Loaded<Reading> {
  const last = useRef<Reading | null>(null);
  const read = async (): Promise<Reading> => {
    const state = await session.admin.status();
    const { available, findings, summary } = state.health;
    if (!available && findings[0]?.code !== "no_leader") throw new Error(`The group is unavailable. ${summary}`);
    const before = last.current;
    const isSame = available && before?.limit === limit && before.state.commit_index === state.commit_index;
    if (isSame && endsIn(before).every((endMs) => endMs === null || endMs > Date.now())) return { ...before, state };
    const [locks, elections, leases] = await Promise.all([
      readQueues(session, "locks", limit),
      readQueues(session, "elections", limit),
      session.rights.prefixes.length === 0 ? readLeases(session, limit) : null,
    ]);
    last.current = { state, limit, locks, elections, leases };
    return last.current;
  };
  return useLoaded(
    read,
    session.group,
    (reading) => pauseAfter(reading?.state, intervalMs) ?? (reading && endsIn(reading).length > 0 ? idlePauseMs : null),
  );
}

function endsIn({ locks, elections, leases }: Reading): (number | null)[] {
  return [...locks.shown, ...elections.shown, ...(leases?.shown ?? [])].map(({ endsAtMs }) => endsAtMs);
}

interface ListOptions {
  readonly session: Session;
  /** The time of the reading. */
  readonly readMs: number;
  readonly reload: () => void;
  readonly showMore: () => void;
}

function timeLeft(endsAtMs: number | null, readMs: number): string {
  return endsAtMs === null ? "–" : formatDuration(Math.max(0, endsAtMs - readMs));
}

const words = {
  locks: { title: "Locks", one: "lock", holder: "Holder", empty: "No lock is held.", end: "Release…" },
  elections: {
    title: "Elections",
    one: "election",
    holder: "Leader",
    empty: "There are no elections.",
    end: "End term…",
  },
};

function QueueList({
  session,
  kind,
  queues: { shown, isCut, hasOrdinaryKeys },
  readMs,
  reload,
  showMore,
}: ListOptions & { readonly kind: QueueKind; readonly queues: Queues }): VNode {
  const [ended, setEnded] = useState<{ readonly name: string; readonly holder: Waiter } | null>(null);
  const text = words[kind];
  const rows = shown.map((queue) => {
    const { name, holder } = queue;
    const mayEnd = holder !== null && mayWrite(session.rights) && hasPath(name);
    const actions = mayEnd && (
      <Button kind="risky" onClick={() => setEnded({ name, holder })} of={shownName(name)}>
        {text.end}
      </Button>
    );
    const cells = [
      shownName(name),
      <Holder session={session} queue={queue} />,
      holder?.token ?? "–",
      timeLeft(queue.endsAtMs, readMs),
      <Line session={session} queue={queue} />,
    ];
    return { key: name, cells, ...(mayEnd && { actions }) };
  });
  return (
    <section>
      <h2>{text.title}</h2>
      {rows.length === 0 && !isCut && <p class="empty">{text.empty}</p>}
      {rows.length > 0 && (
        <Table columns={["Name", text.holder, "Fencing token", "Expires in", "Waiting"]} rows={rows} />
      )}
      {isCut && (
        <p class="muted">
          The list is cut after {plural(rows.length, text.one)}.{" "}
          <Button onClick={showMore} of={kind}>
            Show more
          </Button>
        </p>
      )}
      {hasOrdinaryKeys && (
        <p class="muted">
          The folder <a href={linkTo("data", { group: session.group, prefix: `${kind}/` })}>{kind}/</a> also has
          ordinary keys, which are not shown here. A key below <code>{kind}/NAME/</code> blocks the {text.one} of that
          name.
        </p>
      )}
      {ended !== null && (
        <Release
          session={session}
          isLock={kind === "locks"}
          {...ended}
          close={() => {
            setEnded(null);
            reload();
          }}
        />
      )}
    </section>
  );
}

function Holder({ session, queue: { holder, obstacle } }: { readonly session: Session; readonly queue: Queue }): VNode {
  if (holder !== null) return <Client session={session} waiter={holder} />;
  const key = obstacle ?? "";
  return (
    <span>
      none, blocked by the ordinary key <a href={linkTo("data", { group: session.group, key })}>{shownName(key)}</a>
    </span>
  );
}

function Line({ session, queue }: { readonly session: Session; readonly queue: Queue }): VNode {
  const { waiting, waitingCount } = queue;
  if (waitingCount === 0) return <>none</>;
  return (
    <ol class="queue">
      {waiting.map((waiter) => (
        <li key={waiter.key}>
          <Client session={session} waiter={waiter} />
        </li>
      ))}
      {waitingCount > waiting.length && <li>and {formatCount(waitingCount - waiting.length)} more</li>}
    </ol>
  );
}

interface ReleaseOptions {
  readonly session: Session;
  readonly isLock: boolean;
  readonly name: string;
  readonly holder: Waiter;
  readonly close: () => void;
}

/** The request names the holder's token, so it never affects a later holder. */
function Release({ session, isLock, name, holder, close }: ReleaseOptions): VNode {
  const path = isLock ? `locks/${encodeURIComponent(name)}` : `elections/${encodeURIComponent(name)}/resign`;
  const perform = (): Promise<Response> =>
    session.admin.request(path, { method: isLock ? "DELETE" : "POST", query: { token: holder.token } });
  return (
    <Dialog
      title={isLock ? "Release this lock?" : "End this leader's term?"}
      action={isLock ? "Release" : "End term"}
      kind="danger"
      perform={perform}
      close={close}
    >
      <p>
        <strong>{shownName(holder.label)}</strong> loses <code>{shownName(name)}</code>, and the next waiting client
        gets it at once. If the program still runs, both may work at the same time until it notices.
      </p>
    </Dialog>
  );
}

function Client({ session, waiter }: { readonly session: Session; readonly waiter: Waiter }): VNode | null {
  return (
    <span>
      <a href={linkTo("data", { group: session.group, key: waiter.key })}>{shownName(waiter.label)}</a>
      {waiter.since !== null && <small> asked at {formatTime(waiter.since)}</small>}
    </span>
  );
}

function Leases({
  session,
  leases: { total, shown },
  readMs,
  reload,
  showMore,
}: ListOptions & { readonly leases: LeaseList }): VNode {
  const [revoked, setRevoked] = useState<string | null>(null);
  return (
    <section>
      <h2>Leases</h2>
      {total === 0 ? (
        <p class="empty">There are no leases.</p>
      ) : (
        <Table
          columns={["Lease", "Expires in", "Granted for", "Keys"]}
          numbers={["Expires in", "Granted for", "Keys"]}
          rows={shown.map(({ id, endsAtMs, granted_ttl_ms: grantedMs, keys }) => ({
            key: id,
            cells: [id, timeLeft(endsAtMs, readMs), formatDuration(grantedMs), keys.length],
            ...(mayWrite(session.rights) && {
              actions: (
                <Button kind="risky" onClick={() => setRevoked(id)} of={`lease ${id}`}>
                  Revoke…
                </Button>
              ),
            }),
          }))}
        />
      )}
      {total > shown.length && (
        <p class="muted">
          The first {shown.length} of {plural(total, "lease")}.{" "}
          <Button onClick={showMore} of="leases">
            Show more
          </Button>
        </p>
      )}
      <p class="muted">Keys expire with their lease. A key with a TTL of its own needs no lease of this list.</p>
      {revoked !== null && (
        <Revocation
          session={session}
          id={revoked}
          close={() => {
            setRevoked(null);
            reload();
          }}
        />
      )}
    </section>
  );
}

interface RevocationOptions {
  readonly session: Session;
  readonly id: string;
  readonly close: () => void;
}

/** Reads the lease again, because the list may be old. */
function Revocation({ session: { admin }, id, close }: RevocationOptions): VNode {
  const { value, error, reload } = useLoaded(() => admin.getLease(id), id);
  return (
    <Dialog
      title={`Revoke lease ${id}?`}
      {...(value !== undefined && { action: "Revoke" })}
      kind="danger"
      perform={() => admin.request(`leases/${id}`, { method: "DELETE" })}
      close={close}
    >
      <p>
        All its keys are deleted at once, and its locks are released.{" "}
        {value !== undefined && `It has ${plural(value.keys.length, "key")}.`}
      </p>
      <Problem error={error} retry={reload} />
    </Dialog>
  );
}

async function readLeases({ admin }: Session, limit: number): Promise<LeaseList> {
  const { leases } = await admin.listLeases();
  const found = await Promise.all(
    leases.slice(0, limit).map(async ({ id }) => {
      try {
        const lease = await admin.getLease(id);
        return [{ ...lease, endsAtMs: Date.now() + lease.remaining_ms }];
      } catch (error) {
        // It has ended meanwhile.
        if (error instanceof RaftError && error.code === "lease_not_found") return [];
        throw error;
      }
    }),
  );
  const shown = found.flat();
  return { total: leases.length - found.length + shown.length, shown };
}
