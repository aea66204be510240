/** The parts that all views share. */

import type { ComponentChildren, TargetedInputEvent, VNode } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { messageOf } from "./session.ts";

/** Shows the error, if any. */
export function Problem({
  error,
  retry,
}: {
  readonly error: unknown;
  readonly retry?: (() => void) | undefined;
}): VNode | null {
  if (error === undefined || error === null) return null;
  return (
    <p class="notice bad" role="alert">
      {messageOf(error)} {retry !== undefined && <Button onClick={retry}>Try again</Button>}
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
  readonly perform?: () => Promise<unknown>;
  readonly close: () => void;
}

/** Confirms an action, and shows its error. */
export function Dialog({ title, children, action, kind = "main", perform, close }: ConfirmOptions): VNode | null {
  const dialog = useRef<HTMLDialogElement>(null);
  const [problem, setProblem] = useState<unknown>();
  const [isBusy, setBusy] = useState(false);
  const isGone = useRef(false);
  useEffect(() => {
    const element = dialog.current;
    const opener = document.activeElement;
    element?.showModal();
    return () => {
      // The element's `close` event fires later, when another dialog may be open. It must not close that one.
      isGone.current = true;
      // The dialog is closed first, because no element outside it can get the focus while it is open.
      element?.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    setProblem(undefined);
    try {
      await perform?.();
      close();
    } catch (error) {
      setProblem(error);
      setBusy(false);
    }
  };
  return (
    <dialog ref={dialog} onClose={() => isGone.current || close()} aria-labelledby="dialog-title">
      <form onSubmit={(event) => void submit(event)}>
        <h2 id="dialog-title">{title}</h2>
        {children}
        <Problem error={problem} />
        <div class="actions">
          <Button onClick={close}>{action === undefined ? "Close" : "Cancel"}</Button>
          {action !== undefined && (
            <button class={`button ${kind}`} disabled={isBusy}>
              {isBusy ? "Working…" : action}
            </button>
          )}
        </div>
      </form>
    </dialog>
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
