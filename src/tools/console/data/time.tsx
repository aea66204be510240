/** A slider through the store's revisions. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatCount, formatTime } from "../../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Problem } from "../parts.tsx";
import type { Session } from "../session.ts";
import { bytesOfName } from "./names.ts";
import { readTimeOf } from "./store.ts";

interface Options {
  readonly session: Session;
  /** A prefix that the token may read. */
  readonly prefix: string;
  /** 0 for the present. */
  readonly revision: number;
  readonly choose: (revision: number) => void;
}

/**
 * The slider exists only while the view shows a fixed revision. Beside the present, its end would fall behind with each
 * write, and one step back would skip all of those.
 */
export function TimeSlider(options: Options): VNode | null {
  const { session, prefix, revision, choose } = options;
  const [problem, setProblem] = useState<unknown>();
  if (revision > 0) return <Slider key={session.group} {...options} />;
  const begin = async (): Promise<void> => {
    setProblem(undefined);
    await readRange(session, prefix).then(({ last }) => choose(last), setProblem);
  };
  return (
    <>
      <Button onClick={begin}>
        <span aria-hidden="true">↺</span> Go back in time
      </Button>
      <Problem error={problem} />
    </>
  );
}

function Slider({ session, prefix, revision, choose }: Options): VNode | null {
  const range = useLoaded(() => readRange(session, prefix), "");
  const [moved, setMoved] = useState<number | null>(null);
  // The time of a revision is read from its change. A token that is limited to prefixes does not see every change, so
  // it gets no time.
  const isDated = revision > 1 && session.rights.prefixes.length === 0;
  const time = useLoaded(async () => (isDated ? await readTimeOf(session, revision) : null), String(revision)).value;
  const back = <Button onClick={() => choose(0)}>Back to the present</Button>;
  if (range.value === undefined) {
    return (
      <div class="time">
        <Problem error={range.error} retry={range.reload} />
        {back}
      </div>
    );
  }
  const { first, last } = range.value;
  const shown = moved ?? revision;
  return (
    <div class="time">
      <label>
        <span>
          Revision {formatCount(shown)} of {formatCount(last)}
        </span>
        <strong>{shown === revision && time instanceof Date && formatTime(time)}</strong>
        <input
          type="range"
          min={first}
          max={last}
          value={shown}
          onInput={(event) => setMoved(Number(event.currentTarget.value))}
          onChange={(event) => {
            setMoved(null);
            choose(Number(event.currentTarget.value));
            // Other clients go on writing, and the history goes on being compacted.
            range.reload();
          }}
        />
      </label>
      {back}
    </div>
  );
}

/**
 * Returns the range of revisions that can be read. To find the first, it asks for revision 1. If that was compacted,
 * the store's error names the oldest revision that is left.
 */
async function readRange(session: Session, prefix: string): Promise<{ readonly first: number; readonly last: number }> {
  const one = { prefix: bytesOfName(prefix), limit: 1, keysOnly: true, ...session.reads };
  const { revision: last } = await session.client.list(one);
  try {
    await session.client.list({ ...one, revision: 1 });
    return { first: 1, last };
  } catch (error) {
    const { facts } = error as { readonly facts?: Readonly<Record<string, unknown>> };
    const first = facts?.["compact_revision"];
    if (typeof first === "number") return { first, last };
    throw error;
  }
}
