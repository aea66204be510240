/**
 * Shows locks, elections and leases with their holders and waiters.
 *
 * The store keeps each lock or election as a queue of keys in one folder, such as `locks/job/`. Each key is a waiter.
 * The oldest one is the holder, and its creation revision is the fencing token. This view of the console lists those
 * folders, and lets a user with write access release a lock, end a leadership or revoke a lease.
 */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Lease, RaftError } from "../client/index.ts";
import { shownName } from "./data/names.ts";
import { hasPath, listFolder, readOldest } from "./data/store.ts";
import { textIn } from "./data/values.ts";
import { formatCount, formatDuration, formatTime, plural } from "../support/format.ts";
import { useLoaded } from "./loading.ts";
import { Button, Dialog, Problem, Waiting } from "./parts.tsx";
import { mayWrite } from "./rights.ts";
import { linkTo } from "./route.ts";
import type { Session } from "./session.ts";
import { Table } from "./table.tsx";

/** The holder, or a client that waits. */
interface Waiter {
  readonly key: string;
  /** The fencing token. */
  readonly token: number;
  /** The value that the client has supplied. */
  readonly label: string;
  /** The time at which it joined the queue. */
  readonly since: Date | null;
}

interface Queue {
  readonly name: string;
  /** The oldest waiters, in order. The first one holds the lock, or leads. */
  readonly waiters: readonly Waiter[];
  readonly count: number;
  /** The time until the holder's lease ends. Null if it has ended, or if the user may not read it. */
  readonly remainingMs: number | null;
}

const shownAtOnce = 50;
const shownWaiters = 6;

export function CoordinationView({ session }: { readonly session: Session }): VNode | null {
  return (
    <>
      <h1 class="unseen">Coordination</h1>
      <Queues session={session} kind="locks" title="Locks" empty="No lock is held." />
      <Queues session={session} kind="elections" title="Elections" empty="There are no elections." />
      {session.rights.prefixes.length === 0 && <Leases session={session} />}
    </>
  );
}

interface QueueOptions {
  readonly session: Session;
  readonly kind: "locks" | "elections";
  readonly title: string;
  readonly empty: string;
}

function Queues({ session, kind, title, empty }: QueueOptions): VNode | null {
  const queues = useLoaded(() => readQueues(session, kind), session.group);
  const [ended, setEnded] = useState<{ readonly name: string; readonly holder: Waiter } | null>(null);
  return (
    <section>
      <div class="heading">
        <h2>{title}</h2>
        <Button onClick={queues.reload} of={kind}>
          Refresh
        </Button>
      </div>
      <Problem error={queues.error} />
      {queues.value === undefined && queues.error === undefined && <Waiting />}
      {queues.value?.length === 0 && <p class="empty">{empty}</p>}
      {queues.value !== undefined && queues.value.length > 0 && (
        <Table
          columns={["Name", kind === "locks" ? "Holder" : "Leader", "Fencing token", "Expires in", "Waiting"]}
          rows={queues.value.map(({ name, waiters: [first, ...waiting], count, remainingMs }) => ({
            key: name,
            cells: [
              shownName(name),
              first === undefined ? "none" : <Client session={session} waiter={first} />,
              first?.token ?? "–",
              remainingMs === null ? "–" : formatDuration(remainingMs),
              waiting.length === 0 ? (
                "none"
              ) : (
                <ol class="queue">
                  {waiting.map((waiter) => (
                    <li key={waiter.key}>
                      <Client session={session} waiter={waiter} />
                    </li>
                  ))}
                  {count > shownWaiters && <li>and {formatCount(count - shownWaiters)} more</li>}
                </ol>
              ),
            ],
            ...(first !== undefined &&
              mayWrite(session.rights) &&
              hasPath(name) && {
                actions: (
                  <Button kind="risky" onClick={() => setEnded({ name, holder: first })} of={shownName(name)}>
                    {kind === "locks" ? "Release…" : "End term…"}
                  </Button>
                ),
              }),
          }))}
        />
      )}
      {ended !== null && (
        <Release
          session={session}
          isLock={kind === "locks"}
          {...ended}
          close={() => {
            setEnded(null);
            queues.reload();
          }}
        />
      )}
    </section>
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

/** Waiters are keys below `locks/` and `elections/`, where a slash in a name is encoded. */
async function readQueues(session: Session, kind: "locks" | "elections"): Promise<readonly Queue[]> {
  const { prefixes } = session.rights;
  const names = prefixes.length === 0 ? [""] : prefixes.map((prefix) => encodeName(prefix));
  const pages = await Promise.all(names.map((name) => listFolder(session, { prefix: `${kind}/${name}` })));
  const folders = new Set(pages.flatMap((page) => page.folders));
  return await Promise.all(
    Array.from(folders)
      .slice(0, shownAtOnce)
      .map((folder) => readQueue(session, kind, folder)),
  );
}

function encodeName(name: string): string {
  return name.replaceAll("%", "%25").replaceAll("/", "%2F");
}

async function readQueue(session: Session, kind: string, folder: string): Promise<Queue> {
  const [{ items, count }, page] = await Promise.all([
    readOldest(session, folder, shownWaiters),
    // Only a list has the time at which each key was written.
    listFolder(session, { prefix: folder }),
  ]);
  const times = new Map(page.items.map((item) => [item.name, item.updatedAt]));
  const waiters = items.map(({ name, value, createRevision }) => {
    const text = textIn(value ?? new Uint8Array(0)) ?? "";
    return {
      key: name,
      token: createRevision,
      label: text === "" ? `client ${createRevision}` : text,
      since: times.get(name) ?? null,
    };
  });
  const lease = items[0]?.lease ?? null;
  const terms = lease === null ? null : await session.admin.getLease(lease).catch(() => null);
  return {
    name: decodeURIComponent(folder.slice(kind.length + 1, -1)),
    waiters,
    count,
    remainingMs: terms?.remaining_ms ?? null,
  };
}

function Leases({ session }: { readonly session: Session }): VNode | null {
  const leases = useLoaded(() => readLeases(session), session.group);
  const [revoked, setRevoked] = useState<Lease | null>(null);
  return (
    <section>
      <h2>Leases</h2>
      <Problem error={leases.error} retry={leases.reload} />
      {leases.value === undefined && leases.error === undefined && <Waiting />}
      {leases.value?.total === 0 && <p class="empty">There are no leases.</p>}
      {leases.value !== undefined && leases.value.total > 0 && (
        <>
          <Table
            columns={["Lease", "Expires in", "Granted for", "Keys"]}
            numbers={["Expires in", "Granted for", "Keys"]}
            rows={leases.value.shown.map((lease) => ({
              key: lease.id,
              cells: [
                lease.id,
                formatDuration(lease.remaining_ms),
                formatDuration(lease.granted_ttl_ms),
                lease.keys.length,
              ],
              ...(mayWrite(session.rights) && {
                actions: (
                  <Button kind="risky" onClick={() => setRevoked(lease)} of={`lease ${lease.id}`}>
                    Revoke…
                  </Button>
                ),
              }),
            }))}
          />
          {leases.value.total > shownAtOnce && (
            <p class="muted">
              The first {shownAtOnce} of {plural(leases.value.total, "lease")}.
            </p>
          )}
        </>
      )}
      <p class="muted">
        Keys expire with their lease. The leases of locks, and of keys with their own TTL, are not shown.
      </p>
      {revoked !== null && (
        <Dialog
          title={`Revoke lease ${revoked.id}?`}
          action="Revoke"
          kind="danger"
          perform={() => session.admin.request(`leases/${revoked.id}`, { method: "DELETE" })}
          close={() => {
            setRevoked(null);
            leases.reload();
          }}
        >
          <p>
            All its keys are deleted at once, and its locks are released. It had {plural(revoked.keys.length, "key")}{" "}
            when this page was loaded.
          </p>
        </Dialog>
      )}
    </section>
  );
}

async function readLeases(session: Session): Promise<{ readonly total: number; readonly shown: readonly Lease[] }> {
  const ids = (await session.admin.listLeases()).leases.map(({ id }) => id);
  const found = await Promise.all(
    ids.slice(0, shownAtOnce).map(async (id) => {
      try {
        return [await session.admin.getLease(id)];
      } catch (error) {
        // It has ended meanwhile.
        if (error instanceof RaftError && error.code === "lease_not_found") return [];
        throw error;
      }
    }),
  );
  return { total: ids.length, shown: found.flat() };
}
