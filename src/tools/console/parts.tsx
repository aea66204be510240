/** The parts that all views share. */

import { type ComponentChildren, createContext, type TargetedInputEvent, type VNode } from "preact";
import { useContext, useEffect, useId, useRef, useState } from "preact/hooks";
import { hasCode } from "../../client/base/errors.ts";
import { useUnsaved } from "./leaving.ts";
import { messageOf } from "./problems.ts";
import { type Runner, useWork, type Work } from "./work.ts";

/** Asks for a new token. Null where a token can't be renewed. */
export const SignInAgain = createContext<(() => void) | null>(null);

export function Problem({
  error,
  retry,
}: {
  readonly error: unknown;
  readonly retry?: (() => void) | undefined;
}): VNode | null {
  const signIn = useContext(SignInAgain);
  if (error === undefined || error === null) return null;
  return (
    <p class="notice bad" role="alert">
      {messageOf(error)}{" "}
      {signIn !== null && hasCode(error, "unauthorized") && <Button onClick={signIn}>Sign in again…</Button>}{" "}
      {retry !== undefined && <Button onClick={retry}>Try again</Button>}
    </p>
  );
}

interface ButtonOptions {
  readonly children: ComponentChildren;
  readonly onClick: () => unknown;
  /**
   * The button's style. Use `risky` for a button that opens a dialog, and `danger` for the dialog's button that
   * confirms the action.
   */
  readonly kind?: "plain" | "main" | "risky" | "danger";
  readonly disabled?: boolean;
  /** The target of the action for screen readers, if the label does not name it. */
  readonly of?: string;
}

export function Button({ children, onClick, kind = "plain", disabled = false, of }: ButtonOptions): VNode | null {
  return (
    <button
      type="button"
      class={`button ${kind}`}
      disabled={disabled}

      onClick={() => void onClick()}
    >
      {children}
      {of !== undefined && <span class="unseen"> {of}</span>}
    </button>
  );
}

interface ConfirmOptions {
  readonly title: string;
  readonly children: ComponentChildren;
  /** The label of the button that confirms the action. Without it, the dialog only shows information. */
  readonly action?: string;
  readonly kind?: "main" | "danger";
  /** Performs the action. If it throws, the dialog shows the error. Otherwise the dialog closes. */
  readonly perform?: (work: Work) => Promise<unknown>;
  /**
   * Says how to finish the action after Cancel has stopped it. Without it, the action can't be stopped, and the dialog
   * says so.
   */
  readonly toFinish?: string;
  /** Whether closing the dialog would discard an edit. */
  readonly isUnsaved?: boolean;
  readonly close: () => void;
}

/** Confirms an action, and stays open for as long as it runs. */
export function Dialog(options: ConfirmOptions): VNode | null {
  const { title, children, action, kind = "main", perform, toFinish, isUnsaved = false, close } = options;
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const work = useWork();
  const { phase, isBusy } = work;
  const mayDiscard = useUnsaved(isUnsaved && !isBusy && phase !== "late");
  useEffect(() => {
    const element = dialog.current;
    const opener = document.activeElement;
    element?.showModal();
    return () => {
      // The dialog is closed first, because no element outside it can get the focus while it is open.
      element?.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  // A long dialog would hide its outcome below the fold.
  useEffect(() => {
    if (phase !== "idle") dialog.current?.scrollTo(0, dialog.current.scrollHeight);
  }, [phase]);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (await work.run(async (given) => perform?.(given))) close();
  };
  const cancel = (): void => {
    if (isBusy) {
      if (toFinish !== undefined) work.stop();
    } else if (mayDiscard()) close();
  };
  const escape = (event: Event): void => {
    event.preventDefault();
    cancel();
  };
  // Browsers close a dialog at the second Escape, even if the event is prevented.
  const reopen = (): void => (dialog.current?.isConnected === true ? dialog.current.showModal() : undefined);
  const isOffered = action !== undefined && phase !== "late";
  return (
    <dialog
      ref={dialog}
      onCancel={(event) => event.target === dialog.current && escape(event)}
      onClose={reopen}
      aria-labelledby={titleId}
    >
      <form onSubmit={(event) => void submit(event)}>
        <h2 id={titleId}>{title}</h2>
        <fieldset class="contents" disabled={isBusy}>
          {children}
        </fieldset>
        <WorkProgress work={work} toFinish={toFinish} />
        <div class="actions">
          {isOffered && toFinish === undefined && <small class="muted">Once begun, this can't be stopped.</small>}
          <Button onClick={cancel} disabled={isBusy && (toFinish === undefined || phase === "stopping")}>
            {isOffered && phase !== "stopped" ? "Cancel" : "Close"}
          </Button>
          {isOffered && (
            <button class={`button ${kind}`} disabled={isBusy}>
              {phase === "stopping" ? "Stopping…" : isBusy ? "Working…" : action}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

/** Shows how far work has got, and why it has ended early. */
export function WorkProgress({
  work,
  toFinish,
}: {
  readonly work: Runner;
  readonly toFinish?: string | undefined;
}): VNode {
  const { phase, progress, error } = work;
  const sentences =
    phase === "late"
      ? ["The action was complete before it could be stopped."]
      : phase === "stopped"
        ? ["Stopped.", progress, toFinish]
        : [progress];
  const text = sentences.filter((sentence) => sentence !== undefined).join(" ");
  return (
    <>
      {text !== "" && (
        <p class="notice" role="status">
          {text}
        </p>
      )}
      <Problem error={error} />
    </>
  );
}

interface FieldOptions {
  readonly label: string;
  readonly value: string;
  readonly onInput: (value: string) => void;
  readonly hint?: ComponentChildren;
  readonly isSecret?: boolean;
  readonly required?: boolean;
}

export function Field({ label, value, onInput, hint, isSecret = false, required = false }: FieldOptions): VNode {
  const hintId = useId();
  const options = {
    "aria-describedby": hint === undefined ? undefined : hintId,
    value,
    required,
    autocomplete: "off",
    spellcheck: false,
    onInput: (event: TargetedInputEvent<HTMLInputElement>) => onInput(event.currentTarget.value),
  };
  return (
    <div class="field">
      <label>
        <span>{label}</span>
        {isSecret ? <input type="password" {...options} /> : <input type="text" {...options} />}
      </label>
      {hint !== undefined && <small id={hintId}>{hint}</small>}
    </div>
  );
}

interface ChoiceOptions<Value> {
  readonly label: string;
  /** If it is undefined, the form can't be sent until the user has chosen. */
  readonly value: Value | undefined;
  readonly options: readonly (readonly [value: Value, label: string])[];
  readonly onChange: (value: Value) => void;
}

export function Choice<Value extends string>({ label, value, options, onChange }: ChoiceOptions<Value>): VNode {
  const name = useId();
  return (
    <fieldset class="choice">
      <legend>{label}</legend>
      {options.map(([one, text]) => (
        <label key={one}>
          <input type="radio" name={name} required checked={one === value} onChange={() => onChange(one)} /> {text}
        </label>
      ))}
    </fieldset>
  );
}

interface FilterOptions {
  readonly label: string;
  readonly value: string;
  readonly onInput: (value: string) => void;
}

export function Filter({ label, value, onInput }: FilterOptions): VNode {
  return (
    <input
      class="filter"
      type="search"
      aria-label={label}
      placeholder={`${label}…`}
      autocomplete="off"
      spellcheck={false}
      value={value}
      onInput={(event) => onInput(event.currentTarget.value)}
    />
  );
}

/** After this time, `Waiting` adds a hint on why the content may be late. */
const longMs = 4000;
const leaderHint = "The Cluster page shows whether the group has a leader.";

/** Reserves space for content that is loading, so that the layout does not shift. */
export function Waiting({
  rows = 3,
  hint = leaderHint,
}: {
  readonly rows?: number;
  readonly hint?: string;
}): VNode | null {
  const [isLong, setLong] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setLong(true), longMs);
    return () => clearTimeout(timer);
  }, []);
  return (
    <div class="waiting" role="status" aria-label="Loading">
      {Array.from({ length: rows }, (_, at) => (
        <span key={at} />
      ))}
      {isLong && <p class="muted">This is taking a while. {hint}</p>}
    </div>
  );
}
