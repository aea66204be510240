/** The link to the laboratory, where it is served. */

import type { VNode } from "preact";

/** Only the static site has the laboratory, and its build adds this element. The page of `consoleFiles` has neither. */
const address = document.querySelector<HTMLLinkElement>("link#lab")?.href;

export function LabLink(): VNode | null {
  if (address === undefined) return null;
  return (
    <p>
      <a href={address}>The laboratory</a> runs the same Raft code in your browser, one message at a time. It does not
      touch this group.
    </p>
  );
}
