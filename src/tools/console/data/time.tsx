/** Chooses the revision at which the store is shown. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatCount, formatTime } from "../../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { momentIn } from "../moments.ts";
import { Button, Problem } from "../parts.tsx";
import type { Session } from "../session.ts";
import { useWork } from "../work.ts";
import { Deletions } from "./deletions.tsx";
import { findRevision, readRange, readTimeOf } from "./past.ts";

interface Options {
  readonly session: Session;
  /** A prefix that the token may read. */
  readonly prefix: string;
  /** 0 for the present. */
  readonly revision: number;
  readonly choose: (revision: number) => void;
}

/**
 * The controls exist only while the view shows a fixed revision. Beside the present, their end would fall behind with
 * each write, and one step back would skip all of those.
 */
export function TimeTravel(options: Options): VNode {
  const { session, prefix, revision, choose } = options;
  const [problem, setProblem] = useState<unknown>();
  const begin = async (): Promise<void> => {
    setProblem(undefined);
    await readRange(session, prefix).then(({ last }) => choose(last), setProblem);
  };
  return (
    <div class={revision > 0 ? "time" : undefined}>
      {revision > 0 ? (
        <Controls key={`${session.group} ${prefix}`} {...options} />
      ) : (
        <Button onClick={begin}>
          <span aria-hidden="true">↺</span> Go back in time
        </Button>
      )}
      <Problem error={problem} />
    </div>
  );
}

/** The time of a revision is read from its change. A token that is limited to prefixes does not see every change. */
function seesTimes({ rights }: Session): boolean {
  return rights.prefixes.length === 0;
}

function Controls(options: Options): VNode {
  const { session, prefix, revision, choose } = options;
  const range = useLoaded(() => readRange(session, prefix), "");
  const [moved, setMoved] = useState<number | null>(null);
  const isDated = revision > 1 && seesTimes(session);
  const time = useLoaded(async () => (isDated ? await readTimeOf(session, revision) : null), String(revision)).value;
  const shown = moved ?? revision;
  const { first = revision, last = revision } = range.value ?? {};
  const move = (to: number): void => {
    setMoved(null);
    choose(to);
    // Other clients go on writing, and the history goes on being compacted.
    range.reload();
  };
  return (
    <>
      <div class="heading">
        <p aria-live="polite">
          Revision {formatCount(shown)} of {formatCount(last)}
          <strong>{shown === revision && time instanceof Date && formatTime(time)}</strong>
        </p>
        <Button onClick={() => choose(0)}>Back to the present</Button>
      </div>
      <Problem error={range.error} retry={range.reload} />
      {range.value !== undefined && (
        <>
          {session.reads.consistency !== "stale" && <Deletions {...options} range={range.value} choose={move} />}
          <div class="steps">
            <Button disabled={revision <= first} onClick={() => move(Math.min(last, revision - 1))} of="revision">
              Earlier
            </Button>
            <input
              type="range"
              aria-label="Revision"
              min={first}
              max={last}
              value={shown}
              onInput={(event) => setMoved(Number(event.currentTarget.value))}
              onChange={(event) => move(Number(event.currentTarget.value))}
            />
            <Button disabled={revision >= last} onClick={() => move(Math.max(first, revision + 1))} of="revision">
              Later
            </Button>
          </div>
          <MomentField {...options} time={time ?? null} choose={move} />
        </>
      )}
    </>
  );
}

/** @param options.time of the revision that the page shows */
function MomentField({ session, prefix, revision, time, choose }: Options & { readonly time: Date | null }): VNode {
  const [typed, setTyped] = useState("");
  const work = useWork();
  const find = async (): Promise<void> => {
    const [moment, range] = [momentIn(typed), await readRange(session, prefix)];
    const span = `Enter a revision from ${formatCount(range.first)} to ${formatCount(range.last)}`;
    if ("revision" in moment) {
      if (moment.revision < range.first || moment.revision > range.last) throw new Error(`${span}.`);
      return choose(moment.revision);
    }
    if (!seesTimes(session)) throw new Error(`Your token does not see the times of all changes. ${span}.`);
    const timeMs = Date.parse(moment.time);
    if (time !== null && new Date(time).setMilliseconds(0) === timeMs) return choose(revision);
    // The page prints the time of a change without its milliseconds.
    const found = await findRevision(session, range, timeMs % 1000 === 0 ? timeMs + 999 : timeMs);
    if (found === null) throw new Error("The history begins after that time. Backups may have an earlier state.");
    return choose(found);
  };
  return (
    <>
      <form
        class="steps"
        onSubmit={(event) => {
          event.preventDefault();
          void work.run(find);
        }}
      >
        <input
          type="text"
          aria-label="Go to a revision or a time"
          placeholder="A revision or a time…"
          autocomplete="off"
          spellcheck={false}
          required
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
        <button class="button">{work.isBusy ? "Looking…" : "Go"}</button>
      </form>
      <Problem error={work.error} />
    </>
  );
}
