/**
 * Shows one key with its actions.
 *
 * This panel of the console's data view opens beside the list of keys. It shows the value, which it keeps up to date
 * with a watch, and opens the editor, the history and the dialogs that change the key. At an earlier revision, or for a
 * token that may only read, it offers no changes.
 */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { RaftError } from "../../client/index.ts";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, Waiting } from "../parts.tsx";
import { mayWrite } from "../rights.ts";
import type { Session } from "../session.ts";
import { CopyDialog } from "./copy-dialog.tsx";
import { Editor, hasDraft } from "./editor.tsx";
import { Follow } from "./follow.tsx";
import { History } from "./history.tsx";
import { Facts, Value } from "./item.tsx";
import { shownName } from "./names.ts";
import { PropertiesDialog } from "./properties-form.tsx";
import { copyItem, deleteItem, hasPath, type Item, overSeen, readItem, saveItem } from "./store.ts";
import { blobOf, textIn } from "./values.ts";

interface Options {
  readonly session: Session;
  readonly name: string;
  /** 0 for the present. */
  readonly revision: number;
  readonly changed: () => void;
  readonly close: () => void;
  /** Shows another key. */
  readonly show: (name: string) => void;
}

type Mode = "view" | "edit" | "history" | "copy" | "rename" | "replace" | "properties" | "delete";

export function EntryPanel({ session, name, revision, changed, close, show }: Options): VNode | null {
  const [mode, setMode] = useState<Mode>(revision === 0 && hasDraft(session, name) ? "edit" : "view");
  const entry = useLoaded(() => readItem(session, name, revision), "item");
  const { value: item, error, reload } = entry;
  const isCurrent = revision === 0 && session.reads.consistency !== "stale";
  const isEditable = revision === 0 && mayWrite(session.rights);
  const isMissing = error instanceof RaftError && error.code === "key_not_found";
  const actions = useRef<HTMLDivElement>(null);
  const wasEditing = useRef(false);
  useEffect(() => {
    if (wasEditing.current) actions.current?.querySelector("button")?.focus();
    wasEditing.current = mode === "edit";
  }, [mode]);
  const done = (): void => {
    setMode("view");
    changed();
    reload();
  };
  const dismiss = (): void => {
    setMode("view");
    reload();
  };
  return (
    <section class="entry" aria-label={`Key ${shownName(name)}`}>
      <div class="heading">
        <h2 class="key" tabIndex={-1}>
          {shownName(name)}
        </h2>
        <Button onClick={close} of="this key">
          Close
        </Button>
      </div>
      {isMissing ? (
        <p class="empty">There is no such key{revision > 0 && " at this revision"}. Its history may still be there.</p>
      ) : (
        <Problem error={error} retry={reload} />
      )}
      {item === undefined && error === undefined && <Waiting rows={5} />}
      {item !== undefined && mode === "edit" ? (
        <Editor session={session} item={item} done={done} cancel={() => setMode("view")} />
      ) : (
        item !== undefined && <Value item={item} />
      )}
      {(mode !== "edit" || item === undefined) && (
        <div ref={actions} class="actions start">
          {isEditable && item !== undefined && textIn(item.value ?? new Uint8Array(0)) !== undefined && (
            <Button kind="main" onClick={() => setMode("edit")}>
              Edit
            </Button>
          )}
          {hasPath(name) && (
            <Button onClick={() => setMode(mode === "history" ? "view" : "history")}>
              {mode === "history" ? "Hide history" : "History"}
            </Button>
          )}
          {item !== undefined && <Button onClick={() => download(item)}>Download</Button>}
          {isEditable && item !== undefined && <Button onClick={() => setMode("replace")}>Upload…</Button>}
        </div>
      )}
      {mode === "history" && (
        <History
          session={session}
          name={name}
          present={isMissing ? null : (item ?? null)}
          reverted={done}
          reload={reload}
        />
      )}
      {item !== undefined && mode !== "edit" && <Facts session={session} item={item} isCurrent={isCurrent} />}
      {isEditable && item !== undefined && mode !== "edit" && (
        <div class="actions start">
          <Button onClick={() => setMode("properties")}>Properties…</Button>
          <Button onClick={() => setMode("copy")}>Copy…</Button>
          <Button onClick={() => setMode("rename")}>Rename…</Button>
          <Button kind="risky" onClick={() => setMode("delete")}>
            Delete…
          </Button>
        </div>
      )}
      {isCurrent && <Follow session={session} kind="key" name={name} changed={reload} />}
      {item !== undefined && (mode === "copy" || mode === "rename") && (
        <CopyDialog
          what="this key"
          from={name}
          label="New name"
          moves={mode === "rename"}
          copy={(to) => copyItem(session, name, to, mode === "rename")}
          close={() => setMode("view")}
          done={(to) => {
            changed();
            show(to);
          }}
        />
      )}
      {item !== undefined && mode === "properties" && (
        <PropertiesDialog session={session} item={item} done={done} close={dismiss} />
      )}
      {item !== undefined && mode === "replace" && (
        <ReplaceDialog session={session} item={item} done={done} close={dismiss} />
      )}
      {item !== undefined && mode === "delete" && (
        <DeleteDialog
          session={session}
          item={item}
          done={() => {
            changed();
            close();
          }}
          close={dismiss}
        />
      )}
    </section>
  );
}

interface DialogOptions {
  readonly session: Session;
  /**
   * The current version of the key, which the watch keeps updating behind the dialog. The user has seen only the
   * version at which the dialog opened, so the write is conditional on that one.
   */
  readonly item: Item;
  readonly done: () => void;
  readonly close: () => void;
}

function DeleteDialog({ session, item, done, close }: DialogOptions): VNode | null {
  const [seen] = useState(item);
  const perform = async (): Promise<void> => {
    await overSeen(deleteItem(session, seen.name, seen.modRevision));
    done();
  };
  return (
    <Dialog title="Delete this key?" action="Delete" kind="danger" perform={perform} close={close}>
      <p>
        <code>{shownName(seen.name)}</code> stays in the history until that is compacted.
      </p>
    </Dialog>
  );
}

function ReplaceDialog({ session, item, done, close }: DialogOptions): VNode | null {
  const [seen] = useState(item);
  const [file, setFile] = useState<File | null>(null);
  const perform = async (): Promise<void> => {
    if (file === null) throw new Error("Choose a file.");
    const type = file.type === "" ? seen.contentType : file.type;
    await overSeen(saveItem(session, seen.name, new Uint8Array(await file.arrayBuffer()), type, seen));
    done();
  };
  return (
    <Dialog title="Replace the value with a file" action="Replace" perform={perform} close={close}>
      <label class="field">
        <span>File</span>
        <input type="file" onChange={(event) => setFile(event.currentTarget.files?.[0] ?? null)} />
      </label>
    </Dialog>
  );
}

/** Saves the value from memory, because a link to the API could not send the token. */
function download({ name, value, contentType }: Item): void {
  const address = URL.createObjectURL(blobOf(value ?? new Uint8Array(0), contentType));
  const link = document.createElement("a");
  link.href = address;
  link.download =
    shownName(name)
      .split("/")
      .findLast((part) => part !== "") ?? "value";
  link.click();
  setTimeout(() => URL.revokeObjectURL(address), 10_000);
}
