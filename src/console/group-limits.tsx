/** Edits the storage limit and the history retention of a group. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { GroupChange, GroupSettings } from "../client/index.ts";
import { limitIn } from "./input.ts";
import { useLoaded } from "./loading.ts";
import { Dialog, Field, Problem, Waiting } from "./parts.tsx";
import type { Session } from "./session.ts";

/** The field's label and hint, and how many of the API's units one of its own has. */
const fields = [
  ["max_bytes", "Megabytes per node", "Empty: what the deployment allows.", 1e6],
  ["keep_revisions", "Revisions in the history", "Or the hours below. Empty: the deployment's default.", 1],
  ["keep_seconds", "Hours in the history", "", 3600],
] as const;

interface Options {
  readonly session: Session;
  readonly group: string;
  readonly close: () => void;
}

export function GroupLimits({ session, group, close }: Options): VNode | null {
  const settings = useLoaded(() => session.admin.getGroup(group), group);
  const [typed, setTyped] = useState<Partial<Record<keyof GroupSettings, string>>>({});
  const perform = async (): Promise<void> => {
    const changes = fields.flatMap(([name, , , unit]) => {
      const text = typed[name]?.trim();
      return text === undefined ? [] : [[name, limitIn(text, unit)]];
    });
    await session.admin.putGroup(group, Object.fromEntries(changes) as GroupChange);
  };
  const { value } = settings;
  return (
    <Dialog title={`Limits of ${group}`} {...(value && { action: "Save" })} perform={perform} close={close}>
      <Problem error={settings.error} retry={settings.reload} />
      {value === undefined && settings.error === undefined && <Waiting />}
      {value !== undefined &&
        fields.map(([name, label, hint, unit]) => (
          <Field
            key={name}
            label={label}
            value={typed[name] ?? (value[name] === null ? "" : String(value[name] / unit))}
            onInput={(text) => setTyped({ ...typed, [name]: text })}
            {...(hint !== "" && { hint })}
          />
        ))}
    </Dialog>
  );
}
