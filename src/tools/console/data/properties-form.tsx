/** Lets the user set the type, the lifetime and the metadata of a key. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Dialog, Field } from "../parts.tsx";
import type { Session } from "../session.ts";
import { propertiesIn, shownMetadata, type TypedProperties } from "./properties.ts";
import { overSeen, saveOver, type Version } from "./version.ts";

interface FieldsOptions {
  readonly typed: TypedProperties;
  readonly change: (typed: TypedProperties) => void;
  readonly typeHint?: string;
  readonly hasLease?: boolean;
}

export function PropertyFields({ typed, change, typeHint, hasLease = false }: FieldsOptions): VNode {
  const { contentType, lifetime, metadata } = typed;
  return (
    <>
      <Field
        label="Type"
        value={contentType}
        onInput={(text) => change({ ...typed, contentType: text })}
        hint={typeHint}
      />
      {hasLease && (
        <label class="check">
          <input
            type="checkbox"
            checked={lifetime === null}
            onChange={(event) => change({ ...typed, lifetime: event.currentTarget.checked ? null : "" })}
          />{" "}
          Keep the current TTL
        </label>
      )}
      {lifetime !== null && (
        <Field
          label="Expires after"
          value={lifetime}
          onInput={(text) => change({ ...typed, lifetime: text })}
          hint="30d, 12h, 10m or 90s from now. Empty: never."
        />
      )}
      <Field
        label="Metadata"
        value={metadata}
        onInput={(text) => change({ ...typed, metadata: text })}
        hint="Up to 1 KiB of JSON. Empty: none."
      />
    </>
  );
}

interface DialogOptions {
  readonly session: Session;
  readonly seen: Version;
  readonly done: () => void;
  readonly close: () => void;
}

export function PropertiesDialog({ session, seen, done, close }: DialogOptions): VNode {
  const hasLease = seen.lease !== null;
  const stored: TypedProperties = {
    contentType: seen.contentType,
    lifetime: hasLease ? null : "",
    metadata: shownMetadata(seen.metadataText),
  };
  const [typed, setTyped] = useState(stored);
  const perform = async (): Promise<void> => {
    await overSeen(saveOver(session, seen.name, seen.value, propertiesIn(typed, stored.metadata), seen));
    done();
  };
  const isUnsaved = JSON.stringify(typed) !== JSON.stringify(stored);
  return (
    <Dialog title="Properties of this key" action="Save" perform={perform} isUnsaved={isUnsaved} close={close}>
      <PropertyFields typed={typed} change={setTyped} hasLease={hasLease} />
    </Dialog>
  );
}
