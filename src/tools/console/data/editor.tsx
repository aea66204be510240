/**
 * Edits a value as text, and saves it only over the version that the text is based on.
 *
 * If another client has changed or deleted the key meanwhile, the editor shows the difference. The user can then
 * overwrite that change, take it, or go on editing. Only taking it changes the base, so the next Save asks again.
 */

import type { Ref, VNode } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { useUnsaved } from "../leaving.ts";
import { Button, Problem } from "../parts.tsx";
import type { Session } from "../session.ts";
import { CodeField } from "./code.tsx";
import { Comparison } from "./comparison.tsx";
import { isOneLine, textToEdit, textToStore } from "./edited-text.ts";
import { isJsonType, findJsonSyntaxError } from "./json.ts";
import { indentJson, isJson, textIn } from "./values.ts";
import { type Content, isConflict, readVersion, type Version, writeOver } from "./version.ts";

interface Options {
  readonly session: Session;
  /** The version at which editing begins. Its value is text. */
  readonly first: Version;
  /** The latest version that the page has read. Null if the key was deleted. */
  readonly present: Version | null | undefined;
  readonly reload: () => void;
  readonly done: () => void;
  readonly close: () => void;
}

interface Conflict {
  /** Null if the key was deleted. */
  readonly theirs: Version | null;
  readonly mine: Content;
}

function shownText({ value }: Version): string {
  return textToEdit(textIn(value) ?? "");
}

/** The user has edited only the value, so the other properties are those of the version that is replaced. */
function contentOver(over: Version | null, base: Version, text: string, keepsLayout: boolean): Content {
  const value = new TextEncoder().encode(textToStore(text, textIn(base.value) ?? "", keepsLayout));
  if (over === null) return { ...base, value, lease: base.ttl === null ? null : base.lease };
  // The type of binary data would be wrong for a text.
  return { ...over, value, contentType: (textIn(over.value) === undefined ? base : over).contentType };
}

export function Editor({ session, first, present, reload, done, close }: Options): VNode | null {
  const [base, setBase] = useState(first);
  const untouched = useMemo(() => shownText(base), [base]);
  const [text, setText] = useState(untouched);
  const [conflict, setConflict] = useState<Conflict | null>(null);
  const [problem, setProblem] = useState<unknown>();
  const [isBusy, setBusy] = useState(false);
  const mayDiscard = useUnsaved(text !== untouched);
  const isCode = isJsonType(base.contentType) || isJson(untouched);
  const syntaxError = isCode ? findJsonSyntaxError(text) : null;
  const wasOneLine = useMemo(() => isOneLine(textIn(base.value) ?? ""), [base]);
  const [layoutChoice, setLayoutChoice] = useState<boolean>();
  // On one line, an edit of the layout alone would change nothing.
  const keepsLayout =
    layoutChoice ?? (wasOneLine && text !== untouched && syntaxError === null && indentJson(text) === untouched);

  const field = useRef<HTMLTextAreaElement>(null);
  const question = useRef<HTMLDivElement>(null);
  useEffect(() => (conflict === null ? field : question).current?.focus(), [conflict]);

  const ask = async (): Promise<void> => {
    reload();
    const theirs = await readVersion(session, base.name).catch((error: unknown) => {
      const message = "Nothing was saved, because the key has changed. Its new version could not be read. Save again.";
      throw new Error(message, { cause: error });
    });
    setConflict({ theirs, mine: contentOver(theirs, base, text, keepsLayout) });
  };
  const save = async (over: Version | null): Promise<void> => {
    setBusy(true);
    setProblem(undefined);
    setConflict(null);
    try {
      await writeOver(session, base.name, contentOver(over, base, text, keepsLayout), over);
      done();
    } catch (error) {
      if (isConflict(error)) await ask().catch(setProblem);
      else setProblem(error);
    }
    setBusy(false);
  };
  const take = (theirs: Version | null): void => {
    if (theirs === null || textIn(theirs.value) === undefined) return close();
    setBase(theirs);
    setText(shownText(theirs));
    return setConflict(null);
  };
  const cancel = (): void => (!isBusy && mayDiscard() ? close() : undefined);
  return (
    <form
      class="editor"
      onSubmit={(event) => {
        event.preventDefault();
        void save(base);
      }}
      onKeyDown={(event) => event.key === "Escape" && !event.isComposing && cancel()}
    >
      <CodeField field={field} text={text} isJson={isCode} isLocked={isBusy || conflict !== null} onInput={setText} />
      {isCode && (
        <p class={syntaxError === null ? "verdict muted" : "verdict notice bad"} role="status">
          {syntaxError === null ? "Valid JSON." : `This is not valid JSON. ${syntaxError}.`}
        </p>
      )}
      {wasOneLine && syntaxError === null && (
        <label class="check">
          <input
            type="checkbox"
            checked={!keepsLayout}
            disabled={isBusy || conflict !== null}
            onChange={(event) => setLayoutChoice(!event.currentTarget.checked)}
          />{" "}
          Store it on one line, as it was
        </label>
      )}
      <Problem error={problem} />
      {conflict !== null ? (
        <Question
          element={question}
          conflict={conflict}
          hadTtl={base.lease !== null}
          replace={() => save(conflict.theirs)}
          take={() => take(conflict.theirs)}
          resume={() => setConflict(null)}
        />
      ) : (
        <>
          <div class="actions start">
            <button class="button main" disabled={isBusy}>
              {isBusy ? "Saving…" : syntaxError === null ? "Save" : "Save anyway"}
            </button>
            {isCode && (
              <Button disabled={isBusy || syntaxError !== null} onClick={() => setText(indentJson(text))}>
                Indent
              </Button>
            )}
            <Button disabled={isBusy} onClick={cancel}>
              Cancel
            </Button>
          </div>
          {!isBusy && present !== undefined && <TheirChange base={base} present={present} />}
        </>
      )}
    </form>
  );
}

/** Stays in sight while the user edits, who may want to carry the change over. */
function TheirChange({ base, present }: { readonly base: Version; readonly present: Version | null }): VNode | null {
  if (present !== null && present.modRevision <= base.modRevision) return null;
  return (
    <div class="conflict" role="status">
      <p>This key was {present === null ? "deleted" : "changed"} after you began to edit. Save will ask what to do.</p>
      {present !== null && <Comparison before={base} after={present} />}
    </div>
  );
}

interface QuestionOptions {
  readonly element: Ref<HTMLDivElement>;
  readonly conflict: Conflict;
  readonly hadTtl: boolean;
  readonly replace: () => unknown;
  readonly take: () => void;
  readonly resume: () => void;
}

function Question({ element, conflict: { theirs, mine }, hadTtl, replace, take, resume }: QuestionOptions): VNode {
  const author = theirs?.updatedBy ?? null;
  return (
    <div ref={element} class="conflict" role="alert" tabIndex={-1}>
      {theirs === null ? (
        <p>
          <strong>This key {hadTtl ? "has expired or was deleted" : "was deleted"}.</strong> You can create it again
          {hadTtl && (mine.lease === null ? ", but without its TTL, which is unknown" : ", with its whole TTL")}:
        </p>
      ) : (
        <p>
          <strong>Someone else has changed this key</strong>
          {author !== null && `: ${author}`}. Your version, compared with the stored one:
        </p>
      )}
      <Comparison before={theirs} after={mine} />
      <div class="actions start">
        <Button kind="danger" onClick={replace}>
          {theirs === null ? "Create it again" : "Replace theirs with mine"}
        </Button>
        <Button onClick={take}>{theirs === null ? "Discard mine" : "Take theirs"}</Button>
        <Button onClick={resume}>Keep editing</Button>
      </div>
    </div>
  );
}
