/** The dialog that copies or renames a key, or all keys of a folder. */

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { plural } from "../../support/format.ts";
import { Dialog, Field } from "../parts.tsx";

interface CopyOptions {
  /** What is copied, in the title. */
  readonly what: string;
  /** The present name, or the beginning of all names. */
  readonly from: string;
  /** The label of the field for the new one. */
  readonly label: string;
  /** Whether the copied keys are deleted. */
  readonly moves: boolean;
  readonly copy: (to: string, report: (keys: number) => void) => Promise<void>;
  readonly done: (to: string) => void;
  readonly close: () => void;
  readonly children?: ComponentChildren;
}

export function CopyDialog({ what, from, label, moves, copy, done, close, children }: CopyOptions): VNode | null {
  const [to, setTo] = useState(from);
  const [copied, setCopied] = useState<number | null>(null);
  const perform = async (): Promise<void> => {
    if (to === from) throw new Error("Choose another name.");
    await copy(to, setCopied);
    done(to);
  };
  const action = moves ? "Rename" : "Copy";
  return (
    <Dialog title={`${action} ${what}`} action={action} perform={perform} close={close}>
      {children}
      <Field label={label} value={to} onInput={setTo} required />
      {copied !== null && <p role="status">{plural(copied, "key")} so far</p>}
    </Dialog>
  );
}
