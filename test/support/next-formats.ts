/** Turns on the writers of the formats that only the next release writes. */

import { nextFormats } from "../../src/support/bytes/next-formats.ts";

export function setNextFormats(isOn: boolean): void {
  if (isOn) Reflect.set(globalThis, nextFormats, true);
  else Reflect.deleteProperty(globalThis, nextFormats);
}

export async function withNextFormats<Result>(work: () => Result): Promise<Awaited<Result>> {
  setNextFormats(true);
  try {
    return await work();
  } finally {
    setNextFormats(false);
  }
}
