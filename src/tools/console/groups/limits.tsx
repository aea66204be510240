/** Edits the storage limit and the history retention of a group. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { GroupSettings } from "../../../client/index.ts";
import { formatBytes } from "../../../support/format.ts";
import { limitIn } from "../input.ts";
import { useLoaded } from "../loading.ts";
import { Dialog, Field, Problem, Waiting } from "../parts.tsx";
import type { Session } from "../session.ts";

/** The field's label and hint, and how many of the API's units one of its own has. */
const fields = [
  ["max_bytes", "Megabytes per node", "Empty: what the deployment allows.", 1e6],
  [
    "keep_revisions",
    "Revisions in the history",
    "Older versions are deleted. If this and the hours are empty: the deployment's default.",
    1,
  ],
  ["keep_seconds", "Hours in the history", "", 3600],
] as const;

/** The server's `minStoreBytes` and `almostFullAt`. The console imports only the client. */
const minBytes = 1e6;
const almostFullAt = 0.89;

interface Options {
  readonly session: Session;
  readonly group: string;
  readonly done: () => void;
  readonly close: () => void;
}

export function GroupLimits({ session, group, done, close }: Options): VNode | null {
  const settings = useLoaded(() => session.admin.getGroup(group), group);
  const [typed, setTyped] = useState<Partial<Record<keyof GroupSettings, string>>>({});
  const [isWarned, setWarned] = useState(false);
  const { value } = settings;
  const perform = async (): Promise<void> => {
    if (value === undefined) return;
    const edits = fields.flatMap(([name, , , unit]) => {
      const text = typed[name];
      return text === undefined ? [] : [[name, limitIn(text, unit)]];
    });
    // A request that names one limit of the history removes the other.
    const history = { keep_revisions: value.keep_revisions, keep_seconds: value.keep_seconds };
    const hasHistory = edits.some(([name]) => name !== "max_bytes");
    const change = { ...(hasHistory && history), ...Object.fromEntries(edits) } as Partial<GroupSettings>;
    const present = await session.admin.getGroup(group);
    if (fields.some(([name]) => present[name] !== value[name])) {
      settings.reload();
      throw new Error("These limits were changed in the meantime. Check the fields, and save again.");
    }
    const [limit, bytes] = [change.max_bytes ?? Infinity, present.bytes ?? 0];
    if (limit < minBytes) throw new Error("The smallest storage limit is 1 megabyte.");
    if (bytes > limit * almostFullAt && !isWarned) {
      setWarned(true);
      throw new Error(
        `The group stores ${formatBytes(bytes)}. With a limit of ${formatBytes(limit)} it is full, and refuses writes that enlarge it.`,
      );
    }
    await session.admin.putGroup(group, change);
    done();
  };
  const action = isWarned ? "Save anyway" : "Save";
  return (
    <Dialog title={`Limits of ${group}`} {...(value && { action })} perform={perform} close={close}>
      <Problem error={settings.error} retry={settings.reload} />
      {value === undefined && settings.error === undefined && <Waiting />}
      {value !== undefined &&
        fields.map(([name, label, hint, unit]) => (
          <Field
            key={name}
            label={label}
            value={typed[name] ?? (value[name] === null ? "" : String(value[name] / unit))}
            onInput={(text) => {
              setTyped({ ...typed, [name]: text });
              setWarned(false);
            }}
            {...(hint !== "" && { hint })}
          />
        ))}
    </Dialog>
  );
}
