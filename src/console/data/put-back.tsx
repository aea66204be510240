/** Puts back the keys that a folder had at a revision. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatCount, plural } from "../../support/format.ts";
import { Button, Dialog, Problem } from "../parts.tsx";
import type { Session } from "../session.ts";
import { shownName } from "./names.ts";
import { putFolderBack } from "./store.ts";

/** A folder at a revision. */
export interface PastFolder {
  readonly prefix: string;
  readonly revision: number;
}

interface Options {
  readonly session: Session;
  readonly folder: PastFolder;
  /** Receives a summary of the restored keys. */
  readonly done: (outcome: string) => void;
}

async function putBack(
  { session, folder, done }: Options,
  replaces: boolean,
  report: (keys: number) => void,
): Promise<void> {
  const { keys, skipped, expired } = await putFolderBack(session, folder.prefix, folder.revision, replaces, report);
  const messages = [
    `Put back ${plural(keys, "key")}.`,
    ...(skipped === 0 ? [] : [`Kept the current value of ${plural(skipped, "key")}.`]),
    ...(expired === 0 ? [] : [`Skipped ${plural(expired, "key")} with an unknown TTL.`]),
  ];
  done(messages.join(" "));
}

export function PutBackDialog(options: Options & { readonly close: () => void }): VNode | null {
  const { folder, close } = options;
  const [replaces, setReplaces] = useState(false);
  const [count, setCount] = useState<number | null>(null);
  const perform = (): Promise<void> => putBack(options, replaces, setCount);
  return (
    <Dialog title="Put back all of these keys?" action="Put back" perform={perform} close={close}>
      <p>
        The keys that begin with <code>{shownName(folder.prefix)}</code> return as they were at revision{" "}
        {formatCount(folder.revision)}, with the time that they had left. Keys that were created since then stay.
      </p>
      <label class="check">
        <input type="checkbox" checked={replaces} onChange={(event) => setReplaces(event.currentTarget.checked)} /> Also
        replace keys that exist now
      </label>
      {count !== null && <p role="status">{plural(count, "key")} so far</p>}
    </Dialog>
  );
}

/** The notice that is shown after a folder was deleted, with a button that puts its keys back. */
export function UndoNotice(options: Options): VNode | null {
  const [count, setCount] = useState<number | null>(null);
  const [problem, setProblem] = useState<unknown>();
  const undo = async (): Promise<void> => {
    setProblem(undefined);
    setCount(0);
    await putBack(options, false, setCount).catch(setProblem);
    setCount(null);
  };
  return (
    <>
      <p class="notice" role="status">
        The keys that begin with <code>{shownName(options.folder.prefix)}</code> were deleted.{" "}
        <Button onClick={undo} disabled={count !== null}>
          {count === null ? "Put them back" : `${plural(count, "key")} so far…`}
        </Button>
      </p>
      <Problem error={problem} />
    </>
  );
}
