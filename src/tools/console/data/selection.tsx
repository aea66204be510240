/** Lists keys with a box to select each, and deletes the selected ones. */

import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { formatBytes, formatTime, plural } from "../../../support/format.ts";
import { Button, Dialog } from "../parts.tsx";
import type { Session } from "../session.ts";
import { shownName } from "./names.ts";
import { usePreviews } from "./previews.ts";
import { reservedKeyOf } from "./reserved.ts";
import { deleteItems, type Item, maxSelected } from "./store.ts";

interface Options {
  readonly session: Session;
  /** The beginning that all names share. */
  readonly prefix: string;
  readonly items: readonly Item[];
  /** The revision that the list shows, or 0 for the present. */
  readonly revision: number;
  /** The name of the key that is open beside the list. */
  readonly current: string | null;
  readonly linkOf: (name: string) => string;
  readonly isEditable: boolean;
  readonly changed: () => void;
  /** The rows above the keys. */
  readonly children?: ComponentChildren;
}

export function KeyList(options: Options): VNode {
  const { session, prefix, items, revision, current, linkOf, isEditable, changed, children } = options;
  const list = useRef<HTMLUListElement>(null);
  const previews = usePreviews(session, list, items, revision);
  const [chosen, setChosen] = useState<readonly Item[]>([]);
  const [isAsking, setAsking] = useState(false);
  // A selection keeps the version that the user has seen, also when the list is loaded again.
  const isChosen = (item: Item): boolean => chosen.some(({ name }) => name === item.name);
  const toggle = (item: Item): void =>
    setChosen(isChosen(item) ? chosen.filter(({ name }) => name !== item.name) : [...chosen, item]);
  return (
    <>
      <ul ref={list} class={isEditable && items.length > 0 ? "keys selectable" : "keys"}>
        {children}
        {items.map((item) => (
          <li key={item.name}>
            {isEditable && (
              <input
                type="checkbox"
                aria-label={`Select ${shownName(item.name)}`}
                checked={isChosen(item)}
                disabled={chosen.length >= maxSelected && !isChosen(item)}
                onChange={() => toggle(item)}
              />
            )}
            <a href={linkOf(item.name)} aria-current={item.name === current ? "true" : undefined}>
              <Name name={item.name} prefix={prefix} />
              <span class="facts">{factsOf(item)}</span>
              <span class="preview">{previews.get(item.name)}</span>
            </a>
          </li>
        ))}
      </ul>
      {chosen.length > 0 && (
        <div class="selection actions">
          <span role="status">
            {plural(chosen.length, "key")} selected{chosen.length >= maxSelected && ", which is the maximum"}
          </span>
          <Button onClick={() => setChosen([])}>Select none</Button>
          <Button kind="risky" onClick={() => setAsking(true)}>
            Delete selected…
          </Button>
        </div>
      )}
      {isAsking && (
        <Dialog
          title={`Delete ${plural(chosen.length, "key")}?`}
          action="Delete"
          kind="danger"
          perform={() => deleteItems(session, chosen).then(changed)}
          close={() => {
            setAsking(false);
          }}
        >
          <pre class="value" tabIndex={0} aria-label="Selected keys">
            {chosen.map(({ name }) => shownName(name)).join("\n")}
          </pre>
          <p class="muted">They stay in the history until that is compacted.</p>
        </Dialog>
      )}
    </>
  );
}

function Name({ name, prefix }: { readonly name: string; readonly prefix: string }): VNode {
  const reserved = reservedKeyOf(name);
  if (reserved === undefined) {
    return <span class="name">{shownName(name.slice(prefix.length)) || <em>(the prefix itself)</em>}</span>;
  }
  return (
    <span class="name">
      {shownName(reserved.name)} <span class="kind">{reserved.kind}</span>
    </span>
  );
}

function factsOf({ valueBytes, updatedAt, lease }: Item): string {
  const facts = [...(lease === null ? [] : ["has a TTL"]), formatBytes(valueBytes)];
  return [...facts, ...(updatedAt === null ? [] : [`changed ${formatTime(updatedAt)}`])].join(" · ");
}
