/** Ways in which a wrapped class has differed from a plain object, and which the random stories of twins must find. */

import type { Guard } from "../support/guard-mutants.ts";

const stories = ["e2e/random-stories", "format .?0.5"] as const;

export const folder = "replicated";

export const guards: Readonly<Record<string, Guard>> = {
  "listener reaches the next instance": ["class-host", "life && ownContext(ctx, life)", "life && ctx", ...stories],
  "deposed leader returns its result": [
    "wrapped/life",
    "make: () => resolve(), refuse }",
    "make: () => resolve(), refuse, isUpload: true }",
    ...stories,
  ],
};
