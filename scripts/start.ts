/** `npm start`: runs a local cluster until Ctrl-C. */

import { mkdirSync, openSync, writeSync } from "node:fs";
import { dirname, relative, resolve } from "node:path";
import { listenForKeys } from "./lib/start-keys.ts";
import { readClusterStatus } from "./lib/cluster-status.ts";
import { readDeployment } from "./lib/deployment.ts";
import type { LocalCluster } from "./lib/local-cluster.ts";
import { parseRoleChange } from "./lib/node-log.ts";
import { describeNodes, warnOfEvenVoters } from "./lib/start-messages.ts";
import { parseStartOptions, type StartOptions, startUsage } from "./lib/start-options.ts";
import { claimStateFolder, forgetState } from "./lib/state-folder.ts";
import { chooseMembers, storeMembers } from "./lib/stored-members.ts";

/** How long a group may have no leader before its nodes are described. */
const patienceMs = 5000;

const options = attempt(() => parseStartOptions(process.argv.slice(2)), 2);
if (options.help) {
  console.log(startUsage);
} else {
  endWithOthers();
  await run(options).catch((error: unknown) => fail(describe(error, options), 1));
}

async function run({ nodes, port, statePath, fresh, regions, network, demo }: StartOptions): Promise<void> {
  claimStateFolder(statePath);
  if (fresh) forgetState(statePath);
  const members = attempt(() => chooseMembers(statePath, nodes, regions || network), 2);
  const log = openLog(resolve(statePath, "nodes.log"));
  const { token } = readDeployment();
  // Miniflare takes a second to load, and a wrong option does not need it.
  const { startLocalCluster } = await import("./lib/local-cluster.ts");
  const cluster = await startLocalCluster({
    entry: network ? "scripts/network/worker.ts" : "scripts/live/worker.ts",
    objects: { PLAIN_OBJECT: "PlainObject" },
    withConsole: true,
    variables: {
      ...(token !== undefined && { API_TOKEN: token }),
      // Between regions, the timing for one machine would depose healthy leaders.
      ...((regions || network) && { RAFT_PROFILE: "world", LIVE_REGIONS: !network }),
    },
    statePath,
    port,
    onLog: log.write,
    ...(members && { members }),
  });
  storeMembers(statePath, cluster.members);
  await untilLed(cluster);
  await printWelcome(cluster, statePath, demo);
  if (network) printNetworkHelp(cluster);
  listenForKeys(cluster);
  log.announceLeaders();
}

/** Waits without end, because a group that has lost its majority still serves stale reads and can be recovered. */
async function untilLed(cluster: LocalCluster): Promise<void> {
  let printed = "";
  for (;;) {
    const isLed = await cluster.untilReady(patienceMs).then(
      () => true,
      () => false,
    );
    if (isLed) return;
    const nodes = describeNodes(await readClusterStatus(cluster.url, cluster.headers)).join("\n  ");
    if (nodes !== printed) {
      console.log(`
  No leader on ${cluster.url.origin} yet:

  ${nodes}

  If a majority is lost for good, see "Lose a majority" in docs/operations.md.
`);
    }
    printed = nodes;
  }
}

/**
 * Ends on signals, and when npm ends, because a hangup or SIGKILL of npm alone would leave this process running.
 * Miniflare stops workerd in its handler of "exit", which is synchronous. Its own signal handlers run too late to set
 * another exit code.
 */
function endWithOthers(): void {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.once(signal, () => process.exit(0));
  if (process.env["npm_lifecycle_event"] === undefined) return;
  const parent = process.ppid;
  setInterval(() => {
    if (process.ppid !== parent) process.exit(0);
  }, 250).unref();
}

/** Writes lines to a file. Also prints changes of the leader once the cluster has started. */
function openLog(path: string): { readonly write: (line: string) => void; readonly announceLeaders: () => void } {
  mkdirSync(dirname(path), { recursive: true });
  const file = openSync(path, "a");
  let announcing = false;
  const write = (line: string): void => {
    writeSync(file, `${line}\n`);
    const change = announcing ? parseRoleChange(line) : undefined;
    if (change?.role !== "leader") return;
    const group = change.group === "default" ? "" : `${change.group}: `;
    console.log(`${group}${change.node} leads in term ${change.term}`);
  };
  const announceLeaders = (): void => {
    announcing = true;
  };
  return { write, announceLeaders };
}

async function printWelcome(cluster: LocalCluster, statePath: string, demo: boolean): Promise<void> {
  const status = await readClusterStatus(cluster.url, cluster.headers);
  const { leader, term } = status;
  const leadership = leader === null ? "no leader at the moment" : `${leader} leads in term ${term}`;
  const { href: base } = cluster.url;
  const count = cluster.members.length;
  console.log(`
  ${count} ${count === 1 ? "node" : "nodes"} on ${cluster.url.origin}, ${leadership}

  curl -X PUT ${base}v1/kv/greeting --data-binary 'hello'${credentialOf(cluster)}
  curl ${base}v1/kv/greeting${credentialOf(cluster)}
  curl ${base}v1/cluster${credentialOf(cluster)}

  ${demo ? `A tour of two minutes: ${base}#/live?tour=1` : `In a browser: ${base}`}

  State is kept in ${brief(statePath)}, where nodes.log is what the nodes log. Ctrl-C stops.
`);
  const warning = warnOfEvenVoters(status);
  if (warning !== null) console.log(`  ${warning}\n`);
}

function printNetworkHelp(cluster: LocalCluster): void {
  const { href: base } = cluster.url;
  console.log(`  The rules of Cloudflare's network are in force. Requests enter in weur, unless they name a region:

  curl ${base}v1/kv/greeting -H 'X-Network-Region: apac'${credentialOf(cluster)}
  curl ${base}live/network${credentialOf(cluster)}
  curl -X PUT ${base}live/network -d '{"regions": {"weur": "sick"}}'${credentialOf(cluster)}
`);
}

/** The end of a printed command. It names the token, so that the secret stays out of the terminal. */
function credentialOf({ headers }: LocalCluster): string {
  return "authorization" in headers ? ' -H "Authorization: Bearer $API_TOKEN"' : "";
}

/** The path as a user would type it here. */
function brief(path: string): string {
  const fromHere = relative(process.cwd(), path);
  return fromHere.startsWith("..") ? path : fromHere;
}

function describe(error: unknown, { port }: StartOptions): string {
  if (!(error instanceof Error)) return String(error);
  if ("code" in error && error.code === "ERR_ADDRESS_IN_USE") {
    return `port ${port} is taken: choose another with --port`;
  }
  return error.message;
}

function attempt<Result>(action: () => Result, exitCode: number): Result {
  try {
    return action();
  } catch (error) {
    return fail(error instanceof Error ? error.message : String(error), exitCode);
  }
}

function fail(message: string, exitCode: number): never {
  console.error(`npm start: ${message}`);
  process.exit(exitCode);
}
