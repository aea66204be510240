/** Creates a key from text or from a file. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Dialog, Field } from "../parts.tsx";
import type { Session } from "../session.ts";
import { isJsonType, findJsonSyntaxError } from "./json.ts";
import { PropertyFields } from "./properties-form.tsx";
import { propertiesIn, type TypedProperties } from "./properties.ts";
import { isJson } from "./values.ts";
import { overSeen, saveOver } from "./version.ts";

interface Options {
  readonly session: Session;
  readonly prefix: string;
  readonly done: (name: string) => void;
  readonly close: () => void;
}

export function NewKey({ session, prefix, done, close }: Options): VNode | null {
  const [name, setName] = useState(prefix);
  const [text, setText] = useState("");
  const [file, setFile] = useState<File | null>(null);
  const [typed, setTyped] = useState<TypedProperties>({ contentType: "", lifetime: "", metadata: "" });
  const textType = isJson(text) ? "application/json" : "text/plain; charset=utf-8";
  const guessed = file === null ? textType : file.type || "application/octet-stream";
  const contentType = typed.contentType.trim() || guessed;
  const syntaxError = file === null && isJsonType(contentType) ? findJsonSyntaxError(text) : null;
  const perform = async (): Promise<void> => {
    const properties = propertiesIn({ ...typed, contentType });
    const value = file === null ? text : new Uint8Array(await file.arrayBuffer());
    await overSeen(
      saveOver(session, name, value, properties, null),
      "A key with this name exists. Enter another name.",
    );
    done(name);
  };
  const choose = (chosen: File | null): void => {
    setFile(chosen);
    if (chosen !== null && (name === prefix || name === "")) setName(prefix + chosen.name);
  };
  const isUnsaved = text !== "" || typed.metadata !== "";
  return (
    <Dialog title="New key" action="Create" perform={perform} isUnsaved={isUnsaved} close={close}>
      <Field label="Key" value={name} onInput={setName} required hint="A slash makes a folder." />
      {file === null && (
        <label class="field">
          <span>Value</span>
          <textarea rows={6} spellcheck={false} value={text} onInput={(event) => setText(event.currentTarget.value)} />
        </label>
      )}
      {syntaxError !== null && (
        <p class="notice bad" role="status">
          This is not valid JSON. {syntaxError}.
        </p>
      )}
      <label class="field">
        <span>…or a file</span>
        <input type="file" onChange={(event) => choose(event.currentTarget.files?.[0] ?? null)} />
      </label>
      <details>
        <summary>Type, TTL and metadata</summary>
        <PropertyFields typed={typed} change={setTyped} typeHint={`Empty: ${guessed}`} />
      </details>
    </Dialog>
  );
}
