/** Shows the restores that have not finished, with the buttons that finish or abandon them. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { shownName } from "../data/names.ts";
import { Button, Dialog } from "../parts.tsx";
import { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { showRestored } from "./arrival.ts";
import { describeWritten, Restoration, targetsOf } from "./restoration.ts";
import { describeState, knownAs, momentOf, type State } from "./states.ts";
import { readUnfinished, type Unfinished } from "./target.ts";

/** Returns the unfinished restores into the group, and those from it that this browser has begun. */
export async function readAllUnfinished(session: Session): Promise<Unfinished[]> {
  const targets = targetsOf(session);
  const intoOthers = targets.items.map(async ({ id }) => {
    const restores = await readUnfinished(session, id).catch(() => undefined);
    if (restores?.length === 0) targets.delete(id);
    return restores ?? [];
  });
  return (await Promise.all([readUnfinished(session, session.group), ...intoOthers])).flat();
}

interface Options {
  readonly session: Session;
  readonly restore: Unfinished;
  /** The states that the page shows elsewhere. */
  readonly known: readonly State[];
  readonly changed: () => void;
}

export function UnfinishedNotice({ session, restore: given, known, changed }: Options): VNode {
  const restore = { ...given, time: knownAs(given, given.from === session.group ? known : []).time };
  const { into, from, written } = restore;
  const [dialog, setDialog] = useState<"finish" | "abandon" | null>(null);
  const close = (): void => {
    setDialog(null);
    changed();
  };
  const abandon = (): Promise<unknown> => new Session(session.token, into).admin.abandonRestores();
  return (
    <div class="notice unfinished">
      <p>
        <b>A restore into {into} has not finished.</b> <Description restore={restore} />{" "}
        {written !== null && describeWritten(written)}{" "}
        {from === null && "Its source is unknown. To finish it, restore that state again from the source's backups."}
      </p>
      <div class="actions">
        <Button onClick={() => setDialog("abandon")}>Keep it as it is…</Button>
        {from !== null && (
          <Button kind="main" onClick={() => setDialog("finish")} of={`the restore into ${into}`}>
            Finish…
          </Button>
        )}
      </div>
      {dialog === "finish" && from !== null && <FinishDialog {...{ session, restore, from, close }} />}
      {dialog === "abandon" && (
        <Dialog title={`Keep ${into} as it is?`} action="Keep it" perform={abandon} close={close}>
          <p>It may lack keys, or have a mixture of two states. No restore into it will be listed as unfinished.</p>
        </Dialog>
      )}
    </div>
  );
}

function Description({ restore }: { readonly restore: Unfinished }): VNode {
  const { from, options } = restore;
  const { only, prefix, exact, former } = options ?? {};
  return (
    <>
      It restores{" "}
      {only !== undefined && (
        <>
          the keys that begin with <code>{shownName(only)}</code> in{" "}
        </>
      )}
      the state of {describeState(restore)}
      {from !== null && ` from ${former === true ? "the deleted group " : ""}${from}`}
      {prefix !== undefined && (
        <>
          {" "}
          under the prefix <code>{shownName(prefix)}</code>
        </>
      )}
      {exact === true &&
        `, and deletes ${(prefix ?? only) === undefined ? "the keys" : "such keys"} that this state does not have`}
      .
    </>
  );
}

interface FinishOptions extends Pick<Options, "session" | "restore"> {
  readonly from: string;
  readonly close: () => void;
}

function FinishDialog({ session, restore, from, close }: FinishOptions): VNode {
  const { into, options } = restore;
  const current = useRef<Restoration>(undefined);
  const isRestored = useRef(false);
  const perform = async (work: Work): Promise<void> => {
    if (current.current?.isComplete !== false) {
      const request = { into, moment: momentOf(restore), options: options ?? {} };
      current.current = new Restoration(new Session(session.token, from, session.rights), request, [restore], "Finish");
    }
    await current.current.run(work);
    isRestored.current = true;
  };
  return (
    <Dialog
      title={`Finish the restore into ${into}`}
      action="Finish"
      perform={perform}
      toFinish="Press Finish to continue, now or later."
      close={() => {
        close();
        if (isRestored.current) showRestored(into, describeState(restore));
      }}
    >
      <p>
        <Description restore={restore} />
      </p>
      <p class="muted">This can undo writes that were made since it stopped. If it is still running elsewhere, wait.</p>
    </Dialog>
  );
}
