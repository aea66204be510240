/** Shows the history of a key, and reverts the key to any revision. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatBytes, formatTime } from "../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, Waiting } from "../parts.tsx";
import { mayWrite } from "../rights.ts";
import type { Session } from "../session.ts";
import { Diff } from "./editor.tsx";
import { type Change, type Item, overSeen, readHistory, readItem, revertItem } from "./store.ts";
import { textIn } from "./values.ts";

interface Options {
  readonly session: Session;
  readonly name: string;
  /** Null if the key does not exist now. */
  readonly present: Item | null;
  readonly reverted: () => void;
  /** Reads the present key again. */
  readonly reload: () => void;
}

export function History({ session, name, present, reverted, reload }: Options): VNode | null {
  const [more, setMore] = useState<readonly Change[]>([]);
  const [next, setNext] = useState<string | null | undefined>();
  const [chosen, setChosen] = useState<Change | null>(null);
  const first = useLoaded(() => readHistory(session, name, null), name);
  if (first.value === undefined) {
    return first.error === undefined ? <Waiting /> : <Problem error={first.error} retry={first.reload} />;
  }
  const changes = [...first.value.changes, ...more];
  const cursor = next === undefined ? first.value.cursor : next;
  const showMore = async (): Promise<void> => {
    const page = await readHistory(session, name, cursor);
    setMore([...more, ...page.changes]);
    setNext(page.cursor);
  };
  if (changes.length === 0) return <p class="empty">The history of this key has been compacted.</p>;
  return (
    <>
      <ol class="history">
        {changes.map((change) => (
          <li key={change.modRevision}>
            <span>
              {change.updatedAt === null ? `Revision ${change.modRevision}` : formatTime(change.updatedAt)}
              {change.updatedBy !== null && <> by {change.updatedBy}</>}
              <small>
                {change.type === "delete" ? "deleted" : formatBytes(change.valueBytes)} · revision {change.modRevision}
              </small>
            </span>
            {change.type === "put" && change.modRevision !== present?.modRevision && (
              <Button onClick={() => setChosen(change)} of={`with revision ${change.modRevision}`}>
                Compare
              </Button>
            )}
          </li>
        ))}
      </ol>
      {cursor !== null && <Button onClick={showMore}>Show earlier ones</Button>}
      {chosen !== null && (
        <Revert
          session={session}
          name={name}
          change={chosen}
          present={present}
          close={() => {
            setChosen(null);
            reload();
          }}
          done={reverted}
        />
      )}
    </>
  );
}

interface RevertOptions {
  readonly session: Session;
  readonly name: string;
  readonly change: Change;
  readonly present: Item | null;
  readonly close: () => void;
  readonly done: () => void;
}

function Revert({ session, name, change, present, close, done }: RevertOptions): VNode | null {
  const isEditable = mayWrite(session.rights);
  const [seen] = useState(present);
  const earlier = useLoaded(() => readItem(session, name, change.modRevision), String(change.modRevision));
  const perform = async (): Promise<void> => {
    await overSeen(revertItem(session, name, change.modRevision, seen));
    done();
  };
  const texts = [seen?.value ?? new Uint8Array(0), earlier.value?.value ?? new Uint8Array(0)].map(textIn);
  const [now, then] = texts;
  return (
    <Dialog
      title={isEditable ? `Back to revision ${change.modRevision}?` : `Revision ${change.modRevision}`}
      {...(isEditable && { action: "Put it back" })}
      perform={perform}
      close={close}
    >
      <Problem error={earlier.error} />
      {earlier.value === undefined && earlier.error === undefined && <Waiting />}
      {earlier.value !== undefined &&
        (now === undefined || then === undefined ? (
          <p>The values are not text, so their difference can't be shown.</p>
        ) : (
          <Diff before={now} after={then} />
        ))}
    </Dialog>
  );
}
