/** Shows the copies and renamings of folders that this browser has begun and not finished. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { plural } from "../../../support/format.ts";
import { Button } from "../parts.tsx";
import { useItems } from "../remembered.ts";
import type { Session } from "../session.ts";
import { CopyFolderDialog } from "./copy-dialog.tsx";
import { type BegunCopy, copiesOf } from "./copying.ts";
import { shownName } from "./names.ts";

interface Options {
  readonly session: Session;
  readonly done: (to: string, outcome: string) => void;
}

export function UnfinishedCopies({ session, done }: Options): VNode {
  const copies = copiesOf(session);
  const [resumed, setResumed] = useState<BegunCopy | null>(null);
  return (
    <div>
      {useItems(copies).map((copy) => (
        <div key={copy.id} class="notice unfinished">
          <p>
            <b>A {copy.moves ? "renaming" : "copy"} has not finished.</b> It has written {plural(copy.keys, "key")} from{" "}
            <code>{shownName(copy.from)}</code> to <code>{shownName(copy.to)}</code>.
          </p>
          <div class="actions">
            <Button onClick={() => copies.delete(copy.id)}>Keep it as it is</Button>
            <Button kind="main" onClick={() => setResumed(copy)} of={shownName(copy.to)}>
              Finish…
            </Button>
          </div>
        </div>
      ))}
      {resumed !== null && (
        <CopyFolderDialog
          {...{ session, resumed, done }}
          from={resumed.from}
          moves={resumed.moves}
          close={() => setResumed(null)}
        />
      )}
    </div>
  );
}
