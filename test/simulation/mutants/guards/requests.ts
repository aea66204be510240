/** The rules that all requests of the client follow, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [keys, limits] = ["numbered-keys", "platform-limits"];

export const guards: Readonly<Record<string, Guard>> = {
  "one series of keys": ["numbered-keys", "return allSeries.", "return new Map().", keys, "each request"],
  "number outside the hash": ["access/guard", "runKey.exec(name)", "null", keys, "named token"],
  "lasting refusal": ["client/base/errors", "!isLasting", "true", limits, "refused retry"],
  "stream outlasts a quota": ["resume", "hasBegun = true", "", limits, "has begun"],
};
