/** Selects the tests of a release that use what programs use: routes, the client, bindings, raftctl, classes and the manual. */

import { globSync } from "node:fs";

// Up to 0.7.0, test/world and test/e2e had no folders by subject. So the patterns name a file at any depth.
const included = [
  "test/{adapters,api,backup,binding,cli,client,config,e2e,etcd,local,miniflare}/**/*.test.ts",
  "test/{mount,plain,start}.test.ts",
  "test/world/**/{applications,calls,collections,limits,partitions,places,recent-reads,transactions}.test.ts",
  "test/workerd/{binding-methods,connect,effects,examples,habits,locks,movable,move,orms,replicated}.test.ts",
];

/** These check the build or the nodes of their own release, or deploys from still earlier ones, which today's tests cover. */
const excluded = [
  "test/client/size.test.ts",
  "test/e2e/**/{console,divergence,full-disk,memory,moving-rooms,rollback,upgrade}.test.ts",
];

export function publicTests(folder: string): string[] {
  return globSync(included, { cwd: folder, exclude: excluded }).toSorted();
}
