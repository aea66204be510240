/** Shows the keys of a folder in pages, with actions for all of them. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { plural } from "../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, Waiting } from "../parts.tsx";
import { coversKeys, describeRights, mayWrite } from "../rights.ts";
import { go } from "../route.ts";
import type { Session } from "../session.ts";
import { CopyDialog } from "./copy-dialog.tsx";
import { shownName } from "./names.ts";
import { type PastFolder, PutBackDialog } from "./put-back.tsx";
import { reservedPrefix } from "./reserved.ts";
import { KeyList } from "./selection.tsx";
import { copyFolder, countFolder, deleteFolder, listFolder, type Page } from "./store.ts";

export type Link = (to: { prefix?: string; key?: string; revision?: number; contains?: string }) => string;

interface FolderOptions {
  readonly session: Session;
  readonly prefix: string;
  readonly revision: number;
  readonly selected: string | null;
  readonly link: Link;
  readonly changed: () => void;
  /** Gets the folder as it was before its deletion. */
  readonly deleted: (folder: PastFolder) => void;
  /** Receives a summary of the restored keys. */
  readonly returned: (outcome: string) => void;
}

export function Folder(options: FolderOptions): VNode | null {
  const { session, prefix, link } = options;
  if (coversKeys(session.rights, prefix)) return <Keys {...options} />;
  const inside = session.rights.prefixes.filter((own) => own.startsWith(prefix));
  if (inside.length === 0) return <p class="empty">{describeRights(session.rights)}</p>;
  return (
    <ul class="keys">
      {inside.map((own) => (
        <li key={own}>
          <a class="folder" href={link({ prefix: own })}>
            {shownName(own)}
          </a>
        </li>
      ))}
    </ul>
  );
}

function Keys({ session, prefix, revision, selected, link, changed, deleted, returned }: FolderOptions): VNode | null {
  const [more, setMore] = useState<readonly Page[]>([]);
  const [dialog, setDialog] = useState<"copy" | "rename" | "delete" | "back" | null>(null);
  const [problem, setProblem] = useState<unknown>();
  const first = useLoaded(() => listFolder(session, prefix, null, revision), "first");
  if (first.value === undefined) {
    return first.error === undefined ? <Waiting rows={8} /> : <Problem error={first.error} retry={first.reload} />;
  }
  const pages = [first.value, ...more];
  const cursor = pages.at(-1)?.cursor ?? null;
  const folders = pages.flatMap((page) => page.folders);
  const items = pages.flatMap((page) => page.items);
  const showMore = async (): Promise<void> => {
    try {
      // All pages show the state of the first one.
      const next = await listFolder(session, prefix, cursor, revision || (first.value?.revision ?? 0));
      setMore([...more, next]);
      setProblem(undefined);
    } catch (error) {
      setProblem(error);
    }
  };
  if (folders.length + items.length === 0) {
    return <p class="empty">{prefix === "" ? "There are no keys yet." : "No key begins with this."}</p>;
  }
  return (
    <>
      <div class="heading count">
        {cursor === null && folders.length === 0 ? (
          <span class="muted">{plural(items.length, "key")}</span>
        ) : (
          <Count session={session} prefix={prefix} revision={revision} />
        )}
        {prefix !== "" && mayWrite(session.rights) && (
          <div class="actions">
            {revision > 0 ? (
              <Button onClick={() => setDialog("back")}>Put all back…</Button>
            ) : (
              <>
                <Button onClick={() => setDialog("copy")}>Copy all…</Button>
                <Button onClick={() => setDialog("rename")}>Rename all…</Button>
                <Button kind="risky" onClick={() => setDialog("delete")}>
                  Delete all…
                </Button>
              </>
            )}
          </div>
        )}
      </div>
      <KeyList
        session={session}
        prefix={prefix}
        items={items}
        revision={revision}
        current={selected}
        linkOf={(key) => link({ key })}
        isEditable={revision === 0 && mayWrite(session.rights)}
        changed={changed}
      >
        {folders.map((folder) => (
          <li key={folder}>
            <a class="folder" href={link({ prefix: folder })}>
              {shownName(folder.slice(prefix.length))}
              {folder === reservedPrefix && <span class="facts">limits and results of once</span>}
            </a>
          </li>
        ))}
      </KeyList>
      <Problem error={problem} />
      {cursor !== null && <Button onClick={showMore}>Show more</Button>}
      {dialog === "back" && (
        <PutBackDialog session={session} folder={{ prefix, revision }} close={() => setDialog(null)} done={returned} />
      )}
      {dialog === "delete" && (
        <DeleteFolder
          session={session}
          prefix={prefix}
          close={() => setDialog(null)}
          done={(last) => {
            changed();
            if (last !== null) deleted({ prefix, revision: last });
          }}
        />
      )}
      {(dialog === "copy" || dialog === "rename") && (
        <CopyDialog
          what="all of these keys"
          from={prefix}
          label="New prefix"
          moves={dialog === "rename"}
          copy={(to, report) => copyFolder(session, prefix, to, dialog === "rename", report)}
          close={() => setDialog(null)}
          done={(to) => {
            changed();
            go(link({ prefix: to }));
          }}
        >
          <p>
            All keys that begin with <code>{shownName(prefix)}</code>, with their types, metadata and TTLs, up to 250 at
            a time. It stops at a name that is taken.
          </p>
        </CopyDialog>
      )}
    </>
  );
}

/** Counts the keys of the subfolders too. That needs a leader. */
function Count({ session, prefix, revision }: Pick<FolderOptions, "session" | "prefix" | "revision">): VNode {
  const isStale = session.reads.consistency === "stale";
  const { value } = useLoaded(async () => (isStale ? undefined : await countFolder(session, prefix, revision)), prefix);
  return <span class="muted">{value !== undefined && `${plural(value, "key")} in all`}</span>;
}

interface DeleteOptions {
  readonly session: Session;
  readonly prefix: string;
  readonly close: () => void;
  readonly done: (lastRevision: number | null) => void;
}

function DeleteFolder({ session, prefix, close, done }: DeleteOptions): VNode | null {
  const count = useLoaded(() => countFolder(session, prefix), prefix);
  const perform = async (): Promise<void> => {
    done(await deleteFolder(session, prefix));
  };
  return (
    <Dialog title="Delete all of these keys?" action="Delete" kind="danger" perform={perform} close={close}>
      <p>
        {count.value === undefined ? "All keys" : plural(count.value, "key")} that begin{count.value === 1 ? "s" : ""}{" "}
        with <code>{shownName(prefix)}</code>, in one step. You can put them back until the history is compacted.
      </p>
    </Dialog>
  );
}
