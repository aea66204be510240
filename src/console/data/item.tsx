/** Shows the value of a key according to its type, and its properties, such as size, revision and TTL. */

import type { VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import type { Lease } from "../../client/index.ts";
import { formatBytes, formatDuration, formatTime, plural } from "../../support/format.ts";
import { useLoaded } from "../loading.ts";
import type { Session } from "../session.ts";
import { ColouredJson } from "./code.tsx";
import type { Item } from "./store.ts";
import { blobOf, hexDump, indentJson, kindOf, textIn } from "./values.ts";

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

interface FactsOptions {
  readonly session: Session;
  readonly item: Item;
  /** Whether the lease can be read: only in the present, and from a leader. */
  readonly isCurrent: boolean;
}

export function Facts({ session, item, isCurrent }: FactsOptions): VNode | null {
  const { updatedAt, updatedBy, metadata, lease } = item;
  const { value: terms } = useLoaded(async () => {
    if (lease === null || !isCurrent) return undefined;
    // The keys of the lease are not needed, and can be many.
    return (await (await session.admin.request(`leases/${lease}`)).json()) as Omit<Lease, "keys">;
  }, `${lease} ${item.modRevision}`);
  // The node computes the remaining time from the latest cluster time that it knows, which can lag. So it is an upper
  // bound.
  const left = terms && `at most ${formatDuration(terms.remaining_ms)} left of ${formatDuration(terms.granted_ttl_ms)}`;
  const facts: readonly (readonly [string, string | null])[] = [
    ["Changed", updatedAt === null ? null : formatTime(updatedAt) + (updatedBy === null ? "" : ` by ${updatedBy}`)],
    ["Type", item.contentType],
    ["Size", formatBytes(item.valueBytes)],
    ["Revision", `${item.modRevision}, created at ${item.createRevision}, ${plural(item.version, "version")}`],
    ["TTL", lease === null ? "none" : (left ?? "set")],
    ["Metadata", metadata === null ? null : JSON.stringify(metadata)],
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
