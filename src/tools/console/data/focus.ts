/** Moves the keyboard's focus to what an action has opened. `keepFocus` covers the actions that only remove something. */

import type { RefObject } from "preact";
import { useEffect, useRef } from "preact/hooks";

/** Returns the reference for a notice that takes the focus when it appears. */
export function useArrival(): RefObject<HTMLParagraphElement | null> {
  const notice = useRef<HTMLParagraphElement>(null);
  useEffect(() => notice.current?.focus(), []);
  return notice;
}

/**
 * Moves to the key that is opened, which follows the whole list, and back to its link when it is closed.
 *
 * @param name the open key
 * @param linkOf returns the address of a key in the list
 */
export function useKeyFocus(name: string | null, linkOf: (name: string) => string): void {
  const opened = useRef<string | null>(null);
  useEffect(() => {
    const before = opened.current;
    opened.current = name;
    if (name !== null) document.querySelector<HTMLElement>(".entry h2")?.focus();
    else if (before !== null) {
      const links = Array.from(document.querySelectorAll<HTMLElement>(".keys a"));
      links.find((link) => link.getAttribute("href") === linkOf(before))?.focus();
    }
  }, [name]);
}
