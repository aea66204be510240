/** Leads from a finished restore to the keys of its target, where the data view says what has happened. */

import { go, linkTo } from "../route.ts";

let arrival: { readonly group: string; readonly text: string } | undefined;

/** @param state as the dialog has named it */
export function showRestored(group: string, state: string): void {
  arrival = { group, text: `Restored from the state of ${state}.` };
  go(linkTo("data", { group }));
}

/** Returns the message once. */
export function takeRestored(group: string): string | undefined {
  const text = arrival?.group === group ? arrival.text : undefined;
  arrival = undefined;
  return text;
}
