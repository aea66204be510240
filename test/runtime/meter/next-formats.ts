/** Turns on the writers of the stored forms that this release only reads. `--next` loads it before each Worker. */

import { nextFormats } from "../../../src/support/bytes/next-formats.ts";

Object.assign(globalThis, { [nextFormats]: true });
