/** Selects the tests of a release that use what programs use: routes, the client, bindings, raftctl, classes and the manual. */

import { globSync } from "node:fs";

// Up to 0.7.0, test/world and test/e2e had no folders by subject. So the patterns name a file at any depth.
const included = [
  "test/{adapters,api,backup,binding,cli,client,config,e2e,etcd,local,miniflare}/**/*.test.ts",
  "test/{mount,plain,start}.test.ts",
  "test/world/**/{applications,calls,collections,limits,partitions,places,recent-reads,transactions}.test.ts",
  "test/workerd/{binding-methods,connect,examples,locks}.test.ts",

  // Replicated classes.
  "test/{replicated,world/replicated}/**/*.test.ts",
  "test/world/**/{broken-class,class-versions,full-object,held-sockets,idle-sockets,left-calls,many-objects}.test.ts",
  "test/world/**/{forward,maintenance,object-backups,slow-calls,steady-calls,wrapped-reads}.test.ts",
  "test/workerd/{class-world,cursors,effects,habits,ids,live,local-tools,movable,move}.test.ts",
  "test/workerd/{object-backups,orms,plain,plain-copy,replicated}.test.ts",
];

const excluded = [
  // These check the build or the nodes of their own release, or deploys from still earlier ones, which today's tests cover.
  "test/client/size.test.ts",
  "test/e2e/**/{console,divergence,full-disk,memory,moving-rooms,rollback,upgrade}.test.ts",
  "test/replicated/sockets/live-module.test.ts",

  // These run no class of a user. Each calls one internal module, whose names and arguments may change.
  "test/replicated/{calls,codec,sandbox,compat/relay,wrapped/compat}/*.test.ts",
  "test/replicated/held-arguments.test.ts",
  "test/replicated/effects/{allowed-hosts,effect-maker,effect-runner}.test.ts",
  "test/replicated/machine/{log-record,space-check}.test.ts",
  "test/replicated/sockets/{client-messages,presence,presence-reporter}.test.ts",
  "test/replicated/tables/{statement,stored-values}.test.ts",
  "test/replicated/transfer/bucket.test.ts",
];

export function publicTests(folder: string): string[] {
  return globSync(included, { cwd: folder, exclude: excluded }).toSorted();
}
