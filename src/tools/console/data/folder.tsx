/**
 * Shows the keys of a folder in pages, with actions for all of them.
 *
 * If the token may not read the whole prefix, the list shows the token's own prefixes instead. A `revision` of 0 means
 * the present.
 */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { plural } from "../../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, Waiting } from "../parts.tsx";
import { coversKeys, describeRights, mayWrite, readablePrefixes } from "../rights.ts";
import type { Session } from "../session.ts";
import { CopyFolderDialog } from "./copy-dialog.tsx";
import { Follow } from "./follow.tsx";
import { folderOf, shownName } from "./names.ts";
import { usePages } from "./pages.ts";
import { type PastFolder, PutBackDialog } from "./put-back.tsx";
import { reservedPrefix } from "./reserved.ts";
import { KeyList } from "./selection.tsx";
import { countFolder, deleteFolder, listFolder, listMore, type FolderPage } from "./store.ts";

export type Link = (to: {
  prefix?: string;
  key?: string;
  revision?: number;
  contains?: string;
  reverse?: boolean;
}) => string;

interface FolderOptions {
  readonly session: Session;
  readonly prefix: string;
  readonly revision: number;
  readonly reverse: boolean;
  readonly selected: string | null;
  readonly link: Link;
  /** The number of changes that this page has made. */
  readonly changes: number;
  readonly changed: () => void;
  /** Called after the folder was deleted, with its prefix and a revision from before the deletion. */
  readonly deleted: (folder: PastFolder) => void;
  /** Called after keys of an earlier revision were put back, with a summary for the user. */
  readonly returned: (outcome: string) => void;
  /** Called after the folder was copied or renamed, with its new prefix and a summary. */
  readonly copied: (to: string, outcome: string) => void;
}

export function Folder(options: FolderOptions): VNode | null {
  const { session, prefix, link } = options;
  if (coversKeys(session.rights, prefix)) return <Keys {...options} />;
  const inside = readablePrefixes(session.rights, prefix);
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

/** Loads the keys of a folder. When a key changes, it reloads all pages that the user has opened. */
function Keys(options: FolderOptions): VNode | null {
  const { session, prefix, revision, reverse, changes } = options;
  const listing = { prefix, revision, reverse };
  const pages = usePages(
    () => listFolder(session, listing),
    (before) => (before.cursor === null ? null : listMore(session, listing, before)),
  );
  const { value: page, error, isLoading, reload, showMore } = pages;
  // A change only marks the list as outdated, and it is reloaded once the current load has ended. A reload at once
  // would discard that load, so a busy folder would never be shown again.
  const [isOutdated, setOutdated] = useState(false);
  const [dialog, setDialog] = useState<FolderDialog>(null);
  const firstChanges = useRef(changes).current;
  useEffect(() => setOutdated(changes !== firstChanges), [changes]);
  useEffect(() => {
    if (!isOutdated || isLoading || dialog !== null) return;
    setOutdated(false);
    reload();
  }, [isOutdated, isLoading, dialog]);
  if (page === undefined) return error === undefined ? <Waiting rows={8} /> : <Problem error={error} retry={reload} />;
  return (
    <>
      {revision === 0 && session.reads.consistency !== "stale" ? (
        <Follow
          key={changes}
          session={session}
          kind="folder"
          name={prefix}
          seen={page.revision}
          of={pages}
          changed={() => setOutdated(true)}
        />
      ) : (
        <Problem error={error} retry={reload} />
      )}
      <Contents {...options} page={page} dialog={dialog} setDialog={setDialog} />
      {page.cursor !== null && <Button onClick={showMore}>Show more</Button>}
    </>
  );
}

type FolderDialog = "copy" | "rename" | "delete" | "back" | null;

interface ContentsOptions extends FolderOptions {
  readonly page: FolderPage;
  readonly dialog: FolderDialog;
  readonly setDialog: (dialog: FolderDialog) => void;
}

function Contents(options: ContentsOptions): VNode {
  const { session, prefix, revision, reverse, selected, link, changed, deleted, returned, dialog, setDialog } = options;
  const { folders, items, cursor } = options.page;
  if (folders.length + items.length === 0) {
    return <p class="empty">{prefix === "" ? "There are no keys yet." : "No key begins with this."}</p>;
  }
  return (
    <>
      <div class="heading count">
        <span class="muted">
          {cursor === null && folders.length === 0 ? (
            plural(items.length, "key")
          ) : (
            <Count session={session} prefix={prefix} revision={revision} page={options.page} />
          )}
          {" · "}
          <a href={link({ reverse: !reverse, ...(selected !== null && { key: selected }) })}>
            {reverse ? "List from the start" : "List from the end"}
          </a>
        </span>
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
        key={options.changes}
        session={session}
        prefix={folderOf(prefix)}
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
              {shownName(folder.slice(folderOf(prefix).length))}
              {folder === reservedPrefix && <span class="facts">limits and results of once</span>}
            </a>
          </li>
        ))}
      </KeyList>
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
        <CopyFolderDialog
          session={session}
          from={prefix}
          moves={dialog === "rename"}
          close={() => setDialog(null)}
          done={options.copied}
        />
      )}
    </>
  );
}

/** A count reads each key, so a larger folder is not counted again at each change. */
const maxRecounted = 2000;

/** Counts the keys of the subfolders too. That needs a leader. */
function Count({
  session,
  prefix,
  revision,
  page,
}: Pick<ContentsOptions, "session" | "prefix" | "revision" | "page">): VNode {
  const isStale = session.reads.consistency === "stale";
  const count = async (): Promise<number | undefined> =>
    isStale ? undefined : await countFolder(session, prefix, revision);
  const { value, reload } = useLoaded(count, prefix);
  const first = useRef(page.revision);
  const isOutdated = page.revision !== first.current;
  const isCheap = (value ?? Infinity) <= maxRecounted;
  useEffect(() => (isOutdated && isCheap ? reload() : undefined), [page.revision, isCheap]);
  return (
    <span>{value !== undefined && `${isOutdated && !isCheap ? "about " : ""}${plural(value, "key")} in all`}</span>
  );
}

interface DeleteOptions {
  readonly session: Session;
  readonly prefix: string;
  readonly close: () => void;
  readonly done: (lastRevision: number | null) => void;
}

function DeleteFolder({ session, prefix, close, done }: DeleteOptions): VNode | null {
  const count = useLoaded(() => countFolder(session, prefix), prefix);
  const hasAskedAgain = useRef(false);
  const perform = async (): Promise<void> => {
    // A busy folder grows all the time, so this asks only once more.
    if (!hasAskedAgain.current && (await countFolder(session, prefix)) > (count.value ?? Infinity)) {
      hasAskedAgain.current = true;
      count.reload();
      throw new Error("Keys were added in the meantime. Press Delete again to delete them too, and any that follow.");
    }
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
