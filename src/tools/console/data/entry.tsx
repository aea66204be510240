/**
 * Shows one key with its actions.
 *
 * A watch keeps the value up to date. At an earlier revision, the only action is to put the key back.
 */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { formatBytes } from "../../../support/format.ts";
import { Freshness } from "../freshness.tsx";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, Waiting } from "../parts.tsx";
import { mayWrite } from "../rights.ts";
import { go, linkTo } from "../route.ts";
import type { Session } from "../session.ts";
import { CopyKeyDialog } from "./copy-dialog.tsx";
import { Editor } from "./editor.tsx";
import { Follow } from "./follow.tsx";
import { History } from "./history.tsx";
import { Facts, Value } from "./item.tsx";
import { shownName } from "./names.ts";
import { PropertiesDialog } from "./properties-form.tsx";
import { RevertDialog } from "./revert.tsx";
import { hasPath } from "./store.ts";
import { blobOf, textIn } from "./values.ts";
import { deleteOver, overSeen, readVersion, type Version, writeOver } from "./version.ts";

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

/** The watch goes on updating the key behind a dialog. So an action keeps the version at which it began. */
interface Action {
  readonly kind: "edit" | "copy" | "rename" | "replace" | "properties" | "delete";
  readonly seen: Version;
}

export function EntryPanel({ session, name, revision, changed, close, show }: Options): VNode | null {
  const isStale = session.reads.consistency === "stale";
  const entry = useLoaded(() => readVersion(session, name, revision), String(isStale));
  const { value: item, error, reload } = entry;
  const [action, setAction] = useState<Action | null>(null);
  const [hasHistory, setHasHistory] = useState(false);
  const [compared, setCompared] = useState<number | null>(null);
  const isEditing = action?.kind === "edit";
  const actions = useRef<HTMLDivElement>(null);
  const wasEditing = useRef(false);
  useEffect(() => {
    if (wasEditing.current) actions.current?.querySelector("button")?.focus();
    wasEditing.current = isEditing;
  }, [isEditing]);
  const dismiss = (): void => {
    setAction(null);
    setCompared(null);
    reload();
  };
  const done = (): void => {
    changed();
    dismiss();
  };
  const shown = isEditing ? undefined : (item ?? undefined);
  const editable = revision === 0 && mayWrite(session.rights) ? shown : undefined;
  const begin = (kind: Action["kind"]) => (): void => editable && setAction({ kind, seen: editable });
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
      {item === undefined || revision > 0 ? (
        <Problem error={error} retry={reload} />
      ) : isStale ? (
        <Freshness of={entry} name="this key" />
      ) : (
        <Follow session={session} kind="key" name={name} seen={item?.storeRevision} of={entry} changed={reload} />
      )}
      {isEditing && (
        <Editor session={session} first={action.seen} present={item} reload={reload} done={done} close={dismiss} />
      )}
      {!isEditing && item === undefined && error === undefined && <Waiting rows={5} />}
      {!isEditing && item === null && (
        <p class="empty">There is no such key{revision > 0 && " at this revision"}. Its history may still be there.</p>
      )}
      {shown !== undefined && <Value item={shown} />}
      {!isEditing && (
        <div ref={actions} class="actions start">
          {editable !== undefined && textIn(editable.value) !== undefined && (
            <Button kind="main" onClick={begin("edit")}>
              Edit
            </Button>
          )}
          {revision > 0 && shown !== undefined && hasPath(name) && mayWrite(session.rights) && (
            <Button kind="main" onClick={() => setCompared(revision)}>
              Put this key back…
            </Button>
          )}
          {hasPath(name) && (
            <Button onClick={() => setHasHistory(!hasHistory)}>{hasHistory ? "Hide history" : "History"}</Button>
          )}
          {shown !== undefined && <Button onClick={() => download(shown)}>Download</Button>}
          {editable !== undefined && <Button onClick={begin("replace")}>Upload…</Button>}
        </div>
      )}
      {hasHistory && !isEditing && (
        <History
          session={session}
          name={name}
          current={revision === 0 ? item?.modRevision : undefined}
          compare={setCompared}
        />
      )}
      {shown !== undefined && <Facts item={shown} />}
      {editable !== undefined && (
        <div class="actions start">
          <Button onClick={begin("properties")}>Properties…</Button>
          <Button onClick={begin("copy")}>Copy…</Button>
          <Button onClick={begin("rename")}>Rename…</Button>
          <Button kind="risky" onClick={begin("delete")}>
            Delete…
          </Button>
        </div>
      )}
      {compared !== null && (
        <RevertDialog
          session={session}
          name={name}
          revision={compared}
          close={dismiss}
          done={() => {
            done();
            if (revision > 0) go(linkToPresent());
          }}
        />
      )}
      {(action?.kind === "copy" || action?.kind === "rename") && (
        <CopyKeyDialog
          session={session}
          from={name}
          moves={action.kind === "rename"}
          close={dismiss}
          done={(to) => {
            changed();
            show(to);
          }}
        />
      )}
      {action?.kind === "properties" && (
        <PropertiesDialog session={session} seen={action.seen} done={done} close={dismiss} />
      )}
      {action?.kind === "replace" && <ReplaceDialog session={session} seen={action.seen} done={done} close={dismiss} />}
      {action?.kind === "delete" && (
        <DeleteDialog
          session={session}
          seen={action.seen}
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

/** The address of this page without its revision. */
function linkToPresent(): string {
  const parameters = new URLSearchParams(location.hash.split("?")[1]);
  return linkTo("data", { ...Object.fromEntries(parameters), revision: undefined });
}

interface DialogOptions {
  readonly session: Session;
  readonly seen: Version;
  readonly done: () => void;
  readonly close: () => void;
}

function DeleteDialog({ session, seen, done, close }: DialogOptions): VNode | null {
  const perform = async (): Promise<void> => {
    await overSeen(deleteOver(session, seen));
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

function ReplaceDialog({ session, seen, done, close }: DialogOptions): VNode | null {
  const [file, setFile] = useState<File | null>(null);
  const [keepsType, setKeepsType] = useState(false);
  const otherType = file === null || ["", seen.contentType].includes(file.type) ? null : file.type;
  const perform = async (): Promise<void> => {
    if (file === null) throw new Error("Choose a file.");
    const contentType = keepsType || otherType === null ? seen.contentType : otherType;
    const value = new Uint8Array(await file.arrayBuffer());
    await overSeen(writeOver(session, seen.name, { ...seen, value, contentType }, seen));
    done();
  };
  return (
    <Dialog title="Replace the value with a file" action="Replace" perform={perform} close={close}>
      <label class="field">
        <span>File</span>
        <input type="file" onChange={(event) => setFile(event.currentTarget.files?.[0] ?? null)} />
      </label>
      {file !== null && (
        <p>
          The file's {formatBytes(file.size)} replace the value's {formatBytes(seen.valueBytes)}.{" "}
          {otherType !== null && !keepsType && `The type changes from ${seen.contentType} to ${otherType}. `}
          The TTL and the metadata stay.
        </p>
      )}
      {otherType !== null && (
        <label class="check">
          <input type="checkbox" checked={keepsType} onChange={(event) => setKeepsType(event.currentTarget.checked)} />{" "}
          Keep the type {seen.contentType}
        </label>
      )}
    </Dialog>
  );
}

/** Saves the value from memory, because a link to the API could not send the token. */
function download({ name, value, contentType }: Version): void {
  const address = URL.createObjectURL(blobOf(value, contentType));
  const link = document.createElement("a");
  link.href = address;
  link.download =
    shownName(name)
      .split("/")
      .findLast((part) => part !== "") ?? "value";
  link.click();
  setTimeout(() => URL.revokeObjectURL(address), 10_000);
}
