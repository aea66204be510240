/** Loads the beginnings of the values in a list, for the rows that come into sight. */

import type { RefObject } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Session } from "../session.ts";
import { reservedKeyOf } from "./reserved.ts";
import { type Item, readBeginnings } from "./store.ts";
import { previewOf } from "./values.ts";

/**
 * Returns the previews by name. A row stays without one if its read fails: opening the key then shows the error.
 *
 * @param list its last rows are those of the items
 * @param revision 0 for the present one
 */
export function usePreviews(
  session: Session,
  list: RefObject<HTMLElement | null>,
  items: readonly Item[],
  revision: number,
): ReadonlyMap<string, string> {
  const [previews, setPreviews] = useState<ReadonlyMap<string, string>>(new Map());
  /** The revision of each name whose value was read. */
  const requested = useRef(new Map<string, number>()).current;
  useEffect(() => {
    const rows = [...(list.current?.children ?? [])].slice(-items.length);
    const itemsByRow = new Map(rows.map((row, at) => [row, items[at]]));
    const inSight = new Set<Item>();
    let isLoading = false;
    // One read at a time, so that fast scrolling skips the rows that have left the screen again.
    const load = async (): Promise<void> => {
      const missing = [...inSight].filter((item) => requested.get(item.name) !== item.modRevision);
      if (isLoading || missing.length === 0) return;
      isLoading = true;
      const { chosen, read } = readBeginnings(session, missing, revision);
      for (const item of chosen) requested.set(item.name, item.modRevision);
      const found = await read.catch(() => []);
      const added = found.map((item) => [item.name, previewOf(item, reservedKeyOf(item.name)?.summarize)] as const);
      setPreviews((before) => new Map([...before, ...added]));
      isLoading = false;
      await load();
    };
    const observer = new IntersectionObserver(
      (changes) => {
        for (const { target, isIntersecting } of changes) {
          const item = itemsByRow.get(target);
          if (item !== undefined) inSight[isIntersecting ? "add" : "delete"](item);
        }
        void load();
      },
      { rootMargin: "50%" },
    );
    for (const row of rows) observer.observe(row);
    return () => {
      observer.disconnect();
      inSight.clear();
    };
  }, [items]);
  return previews;
}
