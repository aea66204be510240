/** Puts back the keys that a folder had at a revision, after showing which of them would change. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { formatCount, plural } from "../../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, WorkProgress, Waiting } from "../parts.tsx";
import type { Session } from "../session.ts";
import { useWork, type Work } from "../work.ts";
import { Comparison } from "./comparison.tsx";
import { LaterWrites } from "./deletions.tsx";
import { useArrival } from "./focus.ts";
import { shownName } from "./names.ts";
import {
  copyBack,
  type Difference,
  isConditional,
  type PastFolder,
  putBackAsShown,
  readDifferences,
  summaryOf,
} from "./put-back-plan.ts";
import { type PastKey, readVersions } from "./revert.tsx";

export type { PastFolder };

interface Options {
  readonly session: Session;
  readonly folder: PastFolder;
  /** Receives a summary of the restored keys. */
  readonly done: (outcome: string) => void;
}

export function PutBackDialog({ session, folder, done, close }: Options & { readonly close: () => void }): VNode {
  const [replaces, setReplaces] = useState(false);
  const [attempts, setAttempts] = useState(0);
  const [closing] = useState(() => new AbortController());
  useEffect(() => () => closing.abort(), []);
  const plan = useLoaded(() => readDifferences(session, folder, closing.signal), String(attempts));
  const differences = plan.value ?? [];
  const deleted = differences.filter(({ modRevision }) => modRevision === null);
  const existing = differences.filter(({ modRevision }) => modRevision !== null);
  const perform = async (work: Work): Promise<void> => {
    try {
      done(await putBackAsShown(session, folder, differences, replaces, work));
    } catch (error) {
      setAttempts(attempts + 1);
      throw error;
    }
  };
  const list = { session, revision: folder.revision };
  return (
    <Dialog
      title="Put back all of these keys?"
      {...((replaces ? differences : deleted).length > 0 && { action: "Put back" })}
      perform={perform}
      toFinish="Press Put back to continue."
      close={close}
    >
      <p>
        The keys that begin with <code>{shownName(folder.prefix)}</code> get the value, type, metadata and remaining TTL
        that they had at revision {formatCount(folder.revision)}. Keys that were created since then stay.
      </p>
      <LaterWrites session={session} folder={folder} signal={closing.signal} />
      <Problem error={plan.error} retry={plan.reload} />
      {plan.value === undefined && plan.error === undefined && <Waiting />}
      {plan.value?.length === 0 && <p>None of them has changed since, so there is nothing to put back.</p>}
      <Differences {...list} keys={deleted} title={`${plural(deleted.length, "deleted key")} will return`} />
      <Differences
        {...list}
        keys={existing}
        title={`${plural(existing.length, "changed key")} will ${replaces ? "be replaced" : "stay"}`}
      />
      {existing.length > 0 && (
        <label class="check">
          <input type="checkbox" checked={replaces} onChange={(event) => setReplaces(event.currentTarget.checked)} />{" "}
          Also replace keys that exist now
        </label>
      )}
      {replaces && !isConditional(existing) && (
        <p class="notice">
          The folder is checked for changes before the first write, and then all of its earlier keys are written again.
          A change that is made during that time may be replaced.
        </p>
      )}
    </Dialog>
  );
}

const pageKeys = 20;

interface DifferencesOptions extends Omit<PastKey, "name"> {
  readonly title: string;
  readonly keys: readonly Difference[];
}

function Differences({ session, revision, title, keys }: DifferencesOptions): VNode | null {
  const [length, setLength] = useState(pageKeys);
  const [open, setOpen] = useState<string | null>(null);
  if (keys.length === 0) return null;
  const expiring = keys.filter(({ hadTtl }) => hadTtl).length;
  return (
    <section class="differences">
      <p>
        <strong>{title}.</strong> {expiring > 0 && `${formatCount(expiring)} had a TTL, and would expire again.`}
      </p>
      {keys.slice(0, length).map(({ name, hadTtl }) => (
        <details
          key={name}
          open={open === name}
          onToggle={({ currentTarget }) =>
            (currentTarget.open || open === name) && setOpen(currentTarget.open ? name : null)
          }
        >
          <summary>
            {shownName(name)} {hadTtl && <small class="muted">had a TTL</small>}
          </summary>
          {open === name && <KeyComparison session={session} name={name} revision={revision} />}
        </details>
      ))}
      {keys.length > length && (
        <Button onClick={() => setLength(length * 5)}>
          Show more of the other {formatCount(keys.length - length)}
        </Button>
      )}
    </section>
  );
}

function KeyComparison(key: PastKey): VNode {
  const { value, error, reload } = useLoaded(() => readVersions(key), key.name);
  if (value !== undefined) return <Comparison before={value.present} after={value.earlier} />;
  return error === undefined ? <Waiting rows={1} /> : <Problem error={error} retry={reload} />;
}

/** The notice that is shown after a folder was deleted, with a button that puts its keys back. It replaces no key. */
export function UndoNotice({ session, folder, done }: Options): VNode | null {
  const work = useWork();
  const undo = async (): Promise<void> => {
    await work.run(async (given) => done(summaryOf(await copyBack(session, folder, false, given))));
  };
  return (
    <>
      <p ref={useArrival()} class="notice" role="status" tabIndex={-1}>
        The keys that begin with <code>{shownName(folder.prefix)}</code> were deleted.{" "}
        {work.isBusy ? <Button onClick={work.stop}>Stop</Button> : <Button onClick={undo}>Put them back</Button>}
      </p>
      <WorkProgress work={work} toFinish="Press Put them back to continue." />
    </>
  );
}
