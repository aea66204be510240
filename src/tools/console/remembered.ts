/** Keeps small records of begun work in the browser, so that the page can offer to finish it after a reload. */

import { useLayoutEffect, useState } from "preact/hooks";
import { type Session, storeUrl } from "./session.ts";

const changes = new EventTarget();

/** A list for each user and group. Records with the same `id` replace each other. */
export class Remembered<Item extends { readonly id: string }> {
  private readonly key: string;

  constructor({ group, rights }: Session, kind: "copies" | "restores") {
    this.key = `durable-raft-${kind} ${JSON.stringify([storeUrl(), rights.name, group])}`;
  }

  get items(): readonly Item[] {
    return JSON.parse(localStorage.getItem(this.key) ?? "[]") as Item[];
  }

  put(item: Item): void {
    this.store([...this.items.filter(({ id }) => id !== item.id), item]);
  }

  delete(ended: string): void {
    this.store(this.items.filter(({ id }) => id !== ended));
  }

  private store(items: readonly Item[]): void {
    if (items.length === 0) localStorage.removeItem(this.key);
    else localStorage.setItem(this.key, JSON.stringify(items));
    changes.dispatchEvent(new Event("change"));
  }
}

/** Returns the items, and follows their changes in this tab and in others. */
export function useItems<Item extends { readonly id: string }>(list: Remembered<Item>): readonly Item[] {
  const [, setChanges] = useState(0);
  useLayoutEffect(() => {
    const end = new AbortController();
    const changed = (): void => setChanges((before) => before + 1);
    changes.addEventListener("change", changed, { signal: end.signal });
    addEventListener("storage", changed, { signal: end.signal });
    return () => end.abort();
  }, []);
  return list.items;
}
