/** A slider through the store's revisions. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatCount, formatTime } from "../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Problem } from "../parts.tsx";
import type { Session } from "../session.ts";
import { readTimeOf } from "./store.ts";

interface Options {
  readonly session: Session;
  readonly prefix: string;
  /** 0 for the present. */
  readonly revision: number;
  readonly choose: (revision: number) => void;
}

export function TimeSlider({ session, prefix, revision, choose }: Options): VNode | null {
  const [isOpen, setOpen] = useState(revision > 0);
  if (!isOpen && revision === 0) {
    return (
      <Button onClick={() => setOpen(true)}>
        <span aria-hidden="true">↺</span> Go back in time
      </Button>
    );
  }
  const close = (): void => {
    setOpen(false);
    choose(0);
  };
  return <Slider session={session} prefix={prefix} revision={revision} choose={choose} close={close} />;
}

function Slider({ session, prefix, revision, choose, close }: Options & { readonly close: () => void }): VNode | null {
  const range = useLoaded(() => readRange(session, prefix), session.group);
  const [moved, setMoved] = useState<number | null>(null);
  const at = revision === 0 ? (range.value?.last ?? 0) : revision;
  // The time of a revision is read from its change. A token that is limited to prefixes does not see every change, so
  // it gets no time.
  const isDated = at > 1 && session.rights.prefixes.length === 0;
  const time = useLoaded(async () => (isDated ? await readTimeOf(session, at) : null), String(at)).value;
  if (range.value === undefined) return <Problem error={range.error} retry={range.reload} />;
  const { first, last } = range.value;
  const shown = moved ?? (revision === 0 ? last : revision);
  return (
    <div class="time">
      <label>
        <span>
          Revision {formatCount(shown)} of {formatCount(last)}
        </span>
        <strong>{shown === at && time instanceof Date && formatTime(time)}</strong>
        <input
          type="range"
          min={first}
          max={last}
          value={shown}
          onInput={(event) => setMoved(Number(event.currentTarget.value))}
          onChange={(event) => {
            setMoved(null);
            choose(Number(event.currentTarget.value));
          }}
        />
      </label>
      <Button onClick={close}>Back to the present</Button>
    </div>
  );
}

/**
 * Returns the range of revisions that can be read. To find the first, it asks for revision 1. If that was compacted,
 * the store's error names the oldest revision that is left.
 */
async function readRange(session: Session, prefix: string): Promise<{ readonly first: number; readonly last: number }> {
  const one = { prefix, limit: 1, keysOnly: true, ...session.reads };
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
