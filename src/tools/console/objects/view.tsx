/**
 * The objects of a replicated class, a page at a time and without waking them.
 *
 * A Worker can't list the objects of a class, so each object registers in the R2 bucket of the backups, and this view
 * shows that list. Only opening an object (`object.tsx`) calls its nodes. In a Worker without a key-value store, this
 * is the console's only view.
 */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { ObjectClass, ObjectIdentity } from "../../../client/index.ts";
import { formatBytes, formatTime, plural } from "../../../support/format.ts";
import { Findings } from "../cluster/findings.tsx";
import { Freshness, useIsOld } from "../freshness.tsx";
import { useLoaded } from "../loading.ts";
import { Button, Filter, Problem, Waiting } from "../parts.tsx";
import { RegisteredGroups } from "../registered-groups.tsx";
import { go, linkTo, type Route } from "../route.ts";
import type { Session } from "../session.ts";
import { Table } from "../table.tsx";
import { labelOf, ObjectView, stateWords } from "./object.tsx";

const pageObjects = 50;
const typingPauseMs = 200;

export function ObjectsView({ session, route }: { readonly session: Session; readonly route: Route }): VNode {
  const { value, error, reload } = useLoaded(() => session.admin.listClasses(), "");
  const { parameters } = route;
  const className = parameters.get("class") ?? value?.classes[0]?.class;
  const group = parameters.get("object");
  const object = parameters.get("name") ?? (group === null ? null : { group });
  const isOpen = className !== undefined && object !== null;
  const current = value?.classes.find((one) => one.class === className);
  const wasOpen = useRef(isOpen);
  useEffect(() => {
    if (wasOpen.current && !isOpen) reload();
    wasOpen.current = isOpen;
  }, [isOpen, reload]);
  // The list stays mounted behind an open object, so that it keeps its prefix and its page.
  return (
    <div class="objects">
      {isOpen && <ObjectView key={parameters.toString()} {...{ session, className, object }} />}
      <section hidden={isOpen}>
        <div class="heading">
          <h1>Objects</h1>
          <nav class="classes" aria-label="Classes">
            {value?.classes.map(({ class: name }) => (
              <a key={name} href={linkTo("objects", { class: name })} aria-current={name === className && "page"}>
                {name}
              </a>
            ))}
          </nav>
        </div>
        <Problem error={error} retry={reload} />
        {value === undefined && error === undefined && <Waiting hint="" />}
        {value?.has_store === false && !isOpen && <WorkerFindings session={session} current={current} />}
        {value?.has_store === false && !isOpen && <RegisteredGroups session={session} />}
        {value?.has_bucket === false && (
          <p class="notice">
            To back up objects, bind an R2 bucket as <code>RAFT_BACKUPS</code>.
          </p>
        )}
        {value?.has_bucket === true && className === undefined && <p class="empty">No object has registered yet.</p>}
        {current !== undefined && <Plan {...current} />}
        {value !== undefined && className !== undefined && (
          <Listing
            key={className}
            session={session}
            className={className}
            isShown={!isOpen}
            reloadClasses={reload}
            failures={current?.last_run?.failures ?? []}
          />
        )}
      </section>
    </div>
  );
}

/** In a Worker without a store, no other view shows a wrong setting or a cron trigger that does not run. */
function WorkerFindings({
  session,
  current,
}: {
  readonly session: Session;
  readonly current: ObjectClass | undefined;
}): VNode {
  const loaded = useLoaded(() => session.admin.health(), "");
  const isOld = useIsOld(loaded);
  // `Plan` shows the failures of the current class, with their reasons.
  const hasBanner = (current?.last_run?.failed ?? 0) > 0;
  const findings = loaded.value?.findings.filter(
    ({ code, text }) => !(hasBanner && code === "backup_failed" && text.endsWith(` of ${current?.class}.`)),
  );
  return (
    <>
      <Findings findings={findings} replace={null} isOld={isOld} />
      {findings?.length !== 0 && <Freshness of={loaded} name="findings" />}
    </>
  );
}

function Plan({ class: className, planned, last_run: run }: ObjectClass): VNode {
  return (
    <>
      <p class="muted">
        {className} is {planned ? "in" : "not in"} <code>RAFT_BACKUP_PLAN</code>, so the cron trigger{" "}
        {planned ? "backs up the objects that have changed" : "does not back up its objects"}.
        {run !== null && ` On ${formatTime(run.time)} it saved ${plural(run.saved, "object")}.`}
        {run !== null && run.waiting > 0 && ` ${plural(run.waiting, "object is", "objects are")} waiting for a backup.`}
      </p>
      {run !== null && run.failed > 0 && (
        <details class="notice bad">
          <summary>{plural(run.failed, "backup")} failed</summary>
          {run.failures.map((failure) => (
            <p key={failure.group}>
              {linkOf(className, failure)}: {failure.reason}
            </p>
          ))}
          {run.failed > run.failures.length && <p>Only the first {run.failures.length} are listed.</p>}
        </details>
      )}
    </>
  );
}

function linkOf(className: string, object: ObjectIdentity): VNode {
  return <a href={linkTo("objects", { class: className, object: object.group })}>{labelOf(object)}</a>;
}

interface ListingOptions {
  readonly session: Session;
  readonly className: string;
  readonly isShown: boolean;
  readonly reloadClasses: () => void;
  readonly failures: readonly ObjectIdentity[];
}

function Listing({ session, className, isShown, reloadClasses, failures }: ListingOptions): VNode {
  const [typed, setTyped] = useState("");
  const [{ prefix, cursors }, setPosition] = useState({ prefix: "", cursors: [] as readonly string[] });
  useEffect(() => {
    if (typed === prefix) return undefined;
    const timer = setTimeout(() => setPosition({ prefix: typed, cursors: [] }), typingPauseMs);
    return () => clearTimeout(timer);
  }, [typed, prefix]);
  const options = { prefix, after: cursors.at(-1), limit: pageObjects };
  const page = useLoaded(
    async () => (isShown ? await session.admin.listObjects(className, options) : null),
    JSON.stringify([options, isShown]),
  );
  const { objects, next = null } = page.value ?? {};
  const reload = (): void => {
    reloadClasses();
    page.reload();
  };
  const open = (event: Event): void => {
    event.preventDefault();
    go(linkTo("objects", { class: className, name: typed }));
  };
  return (
    <>
      <form onSubmit={open}>
        <Filter label="Name or prefix" value={typed} onInput={setTyped} />{" "}
        <button class="button" disabled={typed === ""}>
          Open
        </button>
      </form>
      <Freshness of={{ ...page, reload }} name="objects" />
      {page.value === undefined && page.error === undefined && <Waiting hint="" />}
      {objects?.length === 0 && next === null && (
        <p class="empty">
          {prefix === "" ? "Objects appear here after their next write." : "No listed name has this prefix."}
        </p>
      )}
      {objects !== undefined && objects.length > 0 && (
        <Table
          columns={["Object", "State", "Last backup", "Backup size"]}
          numbers={["Backup size"]}
          rows={objects.map(({ state, last_backup: last, ...object }) => ({
            key: object.group,
            cells: [
              linkOf(className, object),
              failures.some(({ group }) => group === object.group) ? (
                <strong class="health-bad">Backup failed</strong>
              ) : (
                stateWords[state]
              ),
              last === null ? "–" : formatTime(last.time),
              last === null ? "–" : formatBytes(last.size_bytes),
            ],
          }))}
        />
      )}
      <div class="actions start">
        {cursors.length > 0 && (
          <Button onClick={() => setPosition({ prefix, cursors: cursors.slice(0, -1) })}>Previous</Button>
        )}
        {next !== null && <Button onClick={() => setPosition({ prefix, cursors: [...cursors, next] })}>Next</Button>}
      </div>
    </>
  );
}
