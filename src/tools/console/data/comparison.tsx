/** Shows all that differs between two versions of a key: the value, the type, the TTL and the metadata. */

import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { equalBytes } from "../../../support/bytes/compare.ts";
import { formatBytes, plural } from "../../../support/format.ts";
import { diffLines, foldLines } from "./diff.ts";
import { textsToCompare } from "./json.ts";
import { shownMetadata } from "./properties.ts";
import { textIn } from "./values.ts";
import { type Content, describeTtl } from "./version.ts";

interface Options {
  /** Null if there is no such key. */
  readonly before: Content | null;
  readonly after: Content;
}

export function Comparison({ before, after }: Options): VNode {
  const [old, fresh] = [before === null ? "" : textIn(before.value), textIn(after.value)];
  const isSame = before !== null && equalBytes(before.value, after.value);
  const isText = old !== undefined && fresh !== undefined;
  const properties: readonly (readonly [string, boolean, (content: Content) => string])[] = [
    ["Value", !isSame && !isText, describeValue],
    ["Type", before?.contentType !== after.contentType, ({ contentType }) => contentType],
    ["TTL", before?.lease !== after.lease, describeTtl],
    ["Metadata", before?.metadataText !== after.metadataText, (one) => shownMetadata(one.metadataText) || "none"],
  ];
  const changed = properties.filter(([, differs]) => differs);
  return (
    <>
      {isSame && <p>{changed.length === 0 ? "Nothing differs." : "The value is the same."}</p>}
      {!isSame && isText && <Diff before={before === null ? null : old} after={fresh} />}
      {changed.length > 0 && (
        <dl class="facts changes">
          {changed.map(([name, , describe]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{before === null ? describe(after) : `${describe(before)} → ${describe(after)}`}</dd>
            </div>
          ))}
        </dl>
      )}
    </>
  );
}

function describeValue({ value }: Content): string {
  return `${formatBytes(value.length)} of ${textIn(value) === undefined ? "binary data" : "text"}`;
}

function Diff({ before, after }: { readonly before: string | null; readonly after: string }): VNode {
  const lines = useMemo(() => {
    const all = diffLines(...textsToCompare(before ?? "", after));
    return foldLines(before === null ? all.filter(({ sign }) => sign !== "-") : all);
  }, [before, after]);
  return (
    <pre class="diff" tabIndex={0} aria-label="Difference">
      {lines.map((line, at) =>
        typeof line === "number" ? (
          <span key={at} class="muted">{`  ⋯ ${plural(line, "unchanged line")}\n`}</span>
        ) : (
          <span key={at} class={line.sign === "+" ? "added" : line.sign === "-" ? "removed" : ""}>
            {`${line.sign} ${line.text}\n`}
          </span>
        ),
      )}
    </pre>
  );
}
