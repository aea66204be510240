/** Keeps the keyboard focus while a key opens and closes. */

import { useEffect, useRef } from "preact/hooks";

/**
 * Returns to the link of the key that was closed. On a phone an open key hides its link, so its heading gets the focus.
 *
 * @param name the open key
 * @param linkOf returns the address of a key in the list
 */
export function useKeyFocus(name: string | null, linkOf: (name: string) => string): void {
  const opened = useRef(name);
  useEffect(() => {
    const before = opened.current;
    opened.current = name;
    if (name === null && before !== null) {
      const links = Array.from(document.querySelectorAll<HTMLElement>(".keys a"));
      links.find((link) => link.getAttribute("href") === linkOf(before))?.focus();
    } else if (name !== before && document.activeElement?.getClientRects().length === 0) {
      document.querySelector<HTMLElement>(".entry h2")?.focus();
    }
  }, [name]);
}
