/** Shows the value of a key according to its type, and its properties, such as size, revision and TTL. */

import type { VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { formatBytes, formatDuration, formatTime, plural } from "../../../support/format.ts";
import { ColouredJson } from "./code.tsx";
import { shownMetadata } from "./properties.ts";
import type { Item } from "./store.ts";
import { blobOf, hexDump, indentJson, kindOf, textIn } from "./values.ts";
import { describeTtl, type Version } from "./version.ts";

export function Value({ item }: { readonly item: Item }): VNode | null {
  const value = item.value ?? new Uint8Array(0);
  const kind = useMemo(() => kindOf(item), [item]);
  const [asHex, setAsHex] = useState(false);
  if (value.length === 0) return <p class="empty">The value is empty.</p>;
  if (kind === "image" && !asHex) return <Picture value={value} type={item.contentType} />;
  const text = kind === "bytes" || asHex ? hexDump(value) : (textIn(value) ?? "");
  return (
    <>
      <pre class="value" tabIndex={0} aria-label="Value">
        {kind === "json" && !asHex ? <ColouredJson text={indentJson(text)} /> : text}
      </pre>
      {kind !== "bytes" && (
        <label class="check">
          <input type="checkbox" checked={asHex} onChange={(event) => setAsHex(event.currentTarget.checked)} /> as bytes
        </label>
      )}
    </>
  );
}

function Picture({ value, type }: { readonly value: Uint8Array; readonly type: string }): VNode | null {
  const [isBroken, setBroken] = useState(false);
  const address = useMemo(() => URL.createObjectURL(blobOf(value, type)), [value, type]);
  useEffect(() => () => URL.revokeObjectURL(address), [address]);
  if (isBroken) return <p class="empty">The type is {type}, but the browser cannot show this value as a picture.</p>;
  return <img class="picture" src={address} alt="The value as a picture" onError={() => setBroken(true)} />;
}

export function Facts({ item }: { readonly item: Version }): VNode | null {
  const { updatedAt, updatedBy, metadataText, lease, ttl } = item;
  // The node computes the remaining time from the latest cluster time that it knows, which can lag. So it is an upper
  // bound.
  const left = ttl?.leftMs === undefined ? "" : `at most ${formatDuration(ttl.leftMs)} left of `;
  const facts: readonly (readonly [string, string | null])[] = [
    ["Changed", updatedAt === null ? null : formatTime(updatedAt) + (updatedBy === null ? "" : ` by ${updatedBy}`)],
    ["Type", item.contentType],
    ["Size", formatBytes(item.valueBytes)],
    ["Revision", `${item.modRevision}, created at ${item.createRevision}, ${plural(item.version, "version")}`],
    ["TTL", left + describeTtl(item)],
    ["Metadata", metadataText === null ? null : shownMetadata(metadataText)],
    ["Lease", lease],
  ];
  return (
    <dl class="facts">
      {facts.map(([name, value]) =>
        value === null ? null : (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
      )}
    </dl>
  );
}
