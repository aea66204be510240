/** The rules that all requests of the client follow, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [keys, limits] = ["world/store/numbered-keys", "client/transport/platform-limits"];

export const guards: Readonly<Record<string, Guard>> = {
  "one series of keys": [
    "client/transport/numbered-keys",
    "return allSeries.",
    "return new Map().",
    keys,
    "each request",
  ],
  "number outside the hash": ["store/service/access/guard", "runKey.exec(name)", "null", keys, "named token"],
  "lasting refusal": ["client/base/errors", "!isLasting", "true", limits, "refused retry"],
  "stream outlasts a quota": ["client/transport/resume", "hasBegun = true", "", limits, "has begun"],
};
