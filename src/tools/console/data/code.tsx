/** Shows text in the colours of JSON, for reading and for editing. */

import type { Ref, VNode } from "preact";
import { partsOfJson } from "./json.ts";

/** An element for each part of a longer text would make typing slow. */
const maxColouredLength = 30_000;

export function ColouredJson({ text }: { readonly text: string }): VNode {
  if (text.length > maxColouredLength) return <>{text}</>;
  return (
    <>
      {partsOfJson(text).map((part) =>
        part.kind === "plain" ? part.text : <span class={`json-${part.kind}`}>{part.text}</span>,
      )}
    </>
  );
}

interface Options {
  readonly field: Ref<HTMLTextAreaElement>;
  readonly text: string;
  readonly isJson: boolean;
  readonly isLocked: boolean;
  readonly onInput: (text: string) => void;
}

/** For JSON, a transparent field lies over a coloured copy of its text, which has the numbers of the lines. */
export function CodeField({ field, text, isJson, isLocked, onInput }: Options): VNode {
  const lines = text.split(/\r\n|\r|\n/);
  const isColoured = isJson && text.length <= maxColouredLength;
  return (
    <div class={isColoured ? "code-field" : ""}>
      <div>
        <textarea
          ref={field}
          aria-label="Value"
          rows={isColoured ? 6 : Math.min(24, Math.max(6, lines.length + 1))}
          spellcheck={false}
          readOnly={isLocked}
          value={text}
          onInput={(event) => onInput(event.currentTarget.value)}
        />
        {isColoured && (
          <pre aria-hidden="true">
            {lines.map((line, at) => (
              <span key={at} class="line">
                <ColouredJson text={line} />
              </span>
            ))}
          </pre>
        )}
      </div>
    </div>
  );
}
