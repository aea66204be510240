/** The effects, the schedules and the alarm of an object, with Retry and Cancel. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { WorkChoice, WorkEntry } from "../../../client/index.ts";
import { formatTime, plural } from "../../../support/format.ts";
import { shownText } from "../data/names.ts";
import { Freshness } from "../freshness.tsx";
import { useLoaded } from "../loading.ts";
import { Paged, usePager } from "../pager.tsx";
import { Button, Dialog, Problem, WorkProgress, Waiting } from "../parts.tsx";
import type { Session } from "../session.ts";
import { Table } from "../table.tsx";
import { useWork } from "../work.ts";

const pageItems = 50;
/** A retry runs after its response, so the list is read again until it shows the outcome, for at most this long. */
const followMs = 5000;
const followPauseMs = 500;

const kindWords = { effect: "Effect", schedule: "Schedule", alarm: "Alarm" };
const stateWords = {
  pending: "pending",
  waiting: "waits for an earlier one",
  failing: "failing",
  set_aside: "set aside",
};
const consequences = {
  effect: "It is not sent again, and its “then” gets a failed result. An earlier attempt may have arrived.",
  schedule: "The method does not run.",
  alarm: "The alarm does not run until the object sets it again.",
};

const hasFailed = ({ state }: WorkEntry): boolean => state === "failing" || state === "set_aside";

/** Each request loads the object's nodes into memory, so this view polls only for a moment after an action. */
export function WorkView({ session }: { readonly session: Session }): VNode {
  const { admin } = session;
  const pages = usePager();
  const [failing, setFailing] = useState(false);
  const [cancelled, setCancelled] = useState<WorkEntry | "all" | null>(null);
  const [inspected, setInspected] = useState<WorkEntry | null>(null);
  const [outcome, setOutcome] = useState({ text: "", atMs: 0 });
  const work = useWork();
  const page = useLoaded(
    () => admin.listWork({ failing, after: pages.after, limit: pageItems }),
    `${failing} ${pages.after}`,
    () => (Date.now() - outcome.atMs < followMs ? followPauseMs : null),
  );
  const { items, next = null } = page.value ?? {};
  const changed = (verb: string, { count }: { readonly count: number }): void => {
    const text = count === 0 ? "Nothing has changed: that work was over already." : `${verb} ${plural(count, "item")}.`;
    setOutcome({ text, atMs: Date.now() });
    page.reload();
  };
  const retry = (choice: WorkChoice): Promise<unknown> =>
    work.run(async () => changed("Retried", await admin.retryWork(choice)));
  const cancel = async (choice: WorkChoice & { readonly pending?: boolean }): Promise<void> =>
    changed("Cancelled", await admin.cancelWork(choice));
  const filter = (isOn: boolean): void => {
    setFailing(isOn);
    pages.reset();
  };
  const actionsOf = (item: WorkEntry): VNode => (
    <>
      {item.kind !== "alarm" && (
        <Button onClick={() => setInspected(item)} of={`of ${item.target}`}>
          Details
        </Button>
      )}
      {hasFailed(item) && (
        <Button disabled={work.isBusy} onClick={() => retry({ id: item.id })} of={item.target}>
          Retry
        </Button>
      )}
      <Button kind="risky" onClick={() => setCancelled(item)} of={item.target}>
        Cancel…
      </Button>
    </>
  );
  const close = (): void => setCancelled(null);
  return (
    <section class="work">
      <div class="heading">
        <h1>Pending work</h1>
        {items?.some(hasFailed) === true && (
          <div class="actions">
            <Button kind="main" disabled={work.isBusy} onClick={() => retry({ all: true })}>
              Retry all failed
            </Button>
            <Button kind="risky" onClick={() => setCancelled("all")}>
              Cancel all failed…
            </Button>
          </div>
        )}
      </div>
      <label class="check">
        <input type="checkbox" checked={failing} onChange={(event) => filter(event.currentTarget.checked)} /> Only work
        that has failed
      </label>
      <Freshness of={page} name="pending work" />
      <WorkProgress work={work} />
      <div role="status">{outcome.text !== "" && <p class="notice good">{outcome.text}</p>}</div>
      <Paged pages={pages} next={next}>
        {items === undefined && page.error === undefined && <Waiting />}
        {items?.length === 0 && (
          <p class="empty">
            {next !== null || pages.after !== undefined
              ? "This page has no such work."
              : failing
                ? "No work has failed."
                : "This object has no pending effect, schedule or alarm."}
          </p>
        )}
        {items !== undefined && items.length > 0 && (
          <Table
            columns={["Target", "Kind", "State", "Next attempt"]}
            rows={items.map((item) => ({ key: item.id, cells: cellsOf(item), actions: actionsOf(item) }))}
          />
        )}
      </Paged>
      {inspected !== null && <Details session={session} item={inspected} close={() => setInspected(null)} />}
      {cancelled === "all" && (
        <Dialog
          title="Cancel all work that has failed?"
          action="Cancel the work"
          kind="danger"
          perform={() => cancel({ all: true })}
          close={close}
        >
          <p>
            No item that is failing or set aside runs again, also on other pages of this list. The “then” of an effect
            gets a failed result, and the effects behind it are sent.
          </p>
        </Dialog>
      )}
      {cancelled !== null && cancelled !== "all" && (
        <Dialog
          title={`Cancel this ${cancelled.kind}?`}
          action={`Cancel the ${cancelled.kind}`}
          kind="danger"
          perform={() => cancel({ id: cancelled.id, pending: true })}
          close={close}
        >
          <p>
            <code>{shownText(cancelled.target)}</code>
          </p>
          <p>
            {consequences[cancelled.kind]}
            {cancelled.behind > 0 &&
              ` Then ${plural(cancelled.behind, "waiting effect is", "waiting effects are")} sent.`}
          </p>
        </Dialog>
      )}
    </section>
  );
}

function cellsOf(item: WorkEntry): readonly (VNode | string)[] {
  const { kind, target, lane, state, attempts, failing_since: since, error, next_attempt: next, behind } = item;
  return [
    <span>
      {shownText(target)}
      {lane !== null && lane !== "" && <small>Lane {shownText(lane)}</small>}
    </span>,
    <span class="whole">{kindWords[kind]}</span>,
    <span>
      <span class={hasFailed(item) ? "health-bad" : ""}>{stateWords[state]}</span>
      {error !== null && <small>{shownText(error)}</small>}
      {since !== null && (
        <small>
          {plural(attempts, "failed attempt")} since {formatTime(since)}
        </small>
      )}
      {behind > 0 && <small>{plural(behind, "effect waits", "effects wait")} behind it</small>}
    </span>,
    <span class="whole">{next === null ? "–" : formatTime(next)}</span>,
  ];
}

interface DetailsOptions {
  readonly session: Session;
  readonly item: WorkEntry;
  readonly close: () => void;
}

/** Requests and arguments can be personal data, so the list does not load them. */
function Details({ session, item: { id, target }, close }: DetailsOptions): VNode {
  const { value, error, reload } = useLoaded(() => session.admin.listWork({ id, details: true }), id);
  return (
    <Dialog title={shownText(target)} close={close}>
      <p class="muted">Id {shownText(id)}</p>
      <Problem error={error} retry={reload} />
      {value === undefined && error === undefined && <Waiting rows={2} />}
      {value !== undefined && <p class="value">{shownText(value.items[0]?.details ?? "This work is over.")}</p>}
    </Dialog>
  );
}
