/** The rules of reads with a maximum age, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [reads, scenes] = ["client/recent-reads", "recent-reads"];

export const guards: Readonly<Record<string, Guard>> = {
  "cache counts the node's age": [reads, "Date.now() - ageAtNodeMs", "Date.now()", scenes, "1800 ms ago"],
  "cache follows generations": [reads, "!isReplaced && ", "", scenes, "drops its answers"],
  "cache follows deletions": [reads, "this.nodes.view(target).deletions, ", "", scenes, "drops its answers"],
  "cache compares a bookmark's generation": [
    reads,
    "position.generation >= minGeneration",
    "true",
    "bookmark",
    "a cached answer",
  ],
  "shared update passes its bookmark on": [
    "update-queue",
    "caller.update.api.follow(api)",
    "void caller",
    scenes,
    "own writes",
  ],
};
