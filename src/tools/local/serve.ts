/**
 * Runs a local cluster in a terminal until Ctrl-C: the body of `npm start` and `raftctl dev`.
 *
 * If the Worker is the user's own, a change of its files rebuilds it, and restarts the cluster with the same data.
 */

import { mkdirSync, openSync, writeSync } from "node:fs";
import { dirname, relative, resolve } from "node:path";
import { controlPath } from "../emulator/control-path.ts";
import { isSettingError } from "../../support/settings/setting-error.ts";
import { readClusterStatus } from "./cluster-status.ts";
import { type Address, control, servesStore, storeAddress } from "./control.ts";
import { variablesOf } from "./emulate.ts";
import { type LocalCluster, runCluster } from "./local-cluster.ts";
import { parseRoleChange } from "./node-log.ts";
import { onOrphaned } from "./npm-parent.ts";
import { classesOf, hasStore, hostOf, type Project } from "./project.ts";
import { listenForKeys } from "./start-keys.ts";
import { describeNodes, messageOf, print, warnOfEvenVoters, warnOfSettings } from "./start-messages.ts";
import type { StartOptions } from "./start-options.ts";
import { claimStateFolder, forgetState } from "./state-folder.ts";
import { chooseMembers, storeMembers } from "./stored-members.ts";
import { whenChanged } from "./watch-files.ts";

/** How long a group may have no leader before its nodes are described. */
const patienceMs = 5000;

interface Mode {
  /** Whether the Worker is the user's: a change of its files then restarts the cluster, and its log is printed. */
  readonly isOwn?: boolean;
  /** Whether another program reads the keys of the terminal. */
  readonly sharesTerminal?: boolean;
  /** The URL path of the console's laboratory page, if the Worker serves that page. */
  readonly labPath?: string;
}

/**
 * Starts the cluster, and returns its address once it serves. Throws an `Error` with a message for the terminal.
 *
 * @param build bundles the project for each start
 */
export async function serve(
  options: StartOptions,
  build: () => Promise<Project>,
  { isOwn = false, sharesTerminal = false, labPath }: Mode = {},
): Promise<URL> {
  const { nodes, statePath, fresh, regions, network, demo } = options;
  endWithOthers();
  claimStateFolder(statePath);
  if (fresh) forgetState(statePath);
  const members = chooseMembers(statePath, nodes, regions || network);
  const log = openLog(resolve(statePath, "nodes.log"), isOwn);
  const onCrash = (): void => print("workerd has crashed, and was started again. nodes.log may have the cause.");
  const start = (built: Project, port: number): Promise<LocalCluster> => {
    const settings = { statePath, port, variables: variablesOf(built, options), onLog: log.write, onCrash };
    return runCluster(built, { ...settings, joinsDevServers: isOwn, ...(members && { members }) }).catch(
      (error: unknown) => {
        const isTaken = error instanceof Error && "code" in error && error.code === "ERR_ADDRESS_IN_USE";
        throw isTaken ? new Error(`port ${port} is taken: choose another with --port`) : error;
      },
    );
  };
  const project = await build();
  let cluster = await start(project, options.port);
  storeMembers(statePath, cluster.members);
  const isStore = project.isShipped === true || (await servesStore(cluster, classesOf(project)));
  if (isStore) await untilLed(cluster);
  if (isStore) await printWelcome(cluster, statePath, demo, labPath);
  else printAddress(cluster, statePath);
  const host = hostOf(project);
  if (!isStore && hasStore(host)) print(`  The store is on ${await storeAddress(cluster.host)}\n`);
  if (!isStore && !hasStore(host)) await printMount(cluster.host);
  for (const warning of warnOfSettings(host.worker.variables ?? {})) print(`  ${warning}\n`);
  if (network) printNetworkHelp(cluster.host, isStore ? "v1/kv/greeting" : "");
  const ids = cluster.members.map(({ id }) => id);
  if (hasStore(host) && !sharesTerminal) listenForKeys(() => cluster, ids);
  log.announceLeaders();
  if (!isOwn) return cluster.url;
  let isRunning = true;
  void whenChanged(
    project.files ?? [],
    async () => {
      // If the changed code does not compile, this throws before the cluster is stopped, so the last version keeps
      // running.
      const changed = await build();
      if (isRunning) await cluster.stop();
      isRunning = false;
      cluster = await start(changed, Number(cluster.url.port));
      isRunning = true;
      print("Restarted with the changed files.");
      return changed.files ?? [];
    },
    (error) => print(messageOf(error)),
  );
  return cluster.url;
}

/**
 * Waits until the cluster has a leader. There is no timeout, because a group that has lost its majority still serves
 * stale reads and can be recovered.
 */
async function untilLed(cluster: LocalCluster): Promise<void> {
  let printed = "";
  for (;;) {
    const isLed = await cluster.untilReady(patienceMs).then(
      () => true,
      (error: unknown) => {
        if (isSettingError(messageOf(error))) throw error;
        return false;
      },
    );
    if (isLed) return;
    const nodes = describeNodes(await readClusterStatus(cluster.url, cluster.headers)).join("\n  ");
    if (nodes !== printed) {
      print(`
  No leader on ${cluster.url.origin} yet:

  ${nodes}

  If a majority is lost for good, see "Lose a majority" in docs/operate/disaster-recovery.md.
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
export function endWithOthers(): void {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.once(signal, () => process.exit(0));
  onOrphaned(() => process.exit(0));
}

/** Writes lines to a file. Once the cluster has started, also prints changes of the leader and the application's own lines. */
function openLog(
  path: string,
  showsOwnLines: boolean,
): { readonly write: (line: string) => void; readonly announceLeaders: () => void } {
  mkdirSync(dirname(path), { recursive: true });
  const file = openSync(path, "a");
  let announcing = false;
  const write = (line: string): void => {
    writeSync(file, `${line}\n`);
    if (!announcing) return;
    if (showsOwnLines && !line.startsWith('{"event":')) print(line);
    const change = parseRoleChange(line);
    if (change?.role !== "leader") return;
    const group = change.group === "default" ? "" : `${change.group}: `;
    print(`${group}${change.node} leads in term ${change.term}`);
  };
  const announceLeaders = (): void => {
    announcing = true;
  };
  return { write, announceLeaders };
}

async function printWelcome(cluster: LocalCluster, statePath: string, demo: boolean, labPath?: string): Promise<void> {
  const status = await readClusterStatus(cluster.url, cluster.headers);
  const { leader, term } = status;
  const leadership = leader === null ? "no leader at the moment" : `${leader} leads in term ${term}`;
  const { href: base } = cluster.url;
  const lab = labPath === undefined ? "" : `\n  Raft, step by step: ${new URL(labPath, base).href}`;
  const count = cluster.members.length;
  print(`
  ${count} ${count === 1 ? "node" : "nodes"} on ${cluster.url.origin}, ${leadership}

  curl -X PUT ${base}v1/kv/greeting --data-binary 'hello'${credentialOf(cluster)}
  curl ${base}v1/kv/greeting${credentialOf(cluster)}
  curl ${base}v1/cluster${credentialOf(cluster)}

  ${demo ? `A tour of two minutes: ${base}#/live?tour=1` : `In a browser: ${base}`}${lab}

  Fire the cron trigger: curl -X POST ${new URL(`${controlPath}cron`, base).href}${credentialOf(cluster)}

  ${describeState(statePath)}
`);
  const warning = warnOfEvenVoters(status);
  if (warning !== null) print(`  ${warning}\n`);
}

/** A replicated object starts with its first call, so there is no leader to name yet. */
function printAddress({ url, members }: LocalCluster, statePath: string): void {
  const nodes = members.length === 1 ? "1 node" : `${members.length} nodes`;
  print(`\n  Your Worker is on ${url.origin}, with ${nodes} for each object\n\n  ${describeState(statePath)}\n`);
}

async function printMount(host: Address): Promise<void> {
  const path = await control(host, "GET", "mount");
  if (path !== "") print(`  See its objects: npx raftctl objects --url ${host.url.origin}${path}\n`);
}

function describeState(statePath: string): string {
  return `State is kept in ${brief(statePath)}, where nodes.log is what the nodes log. Ctrl-C stops.`;
}

function printNetworkHelp(cluster: Address, examplePath: string): void {
  const { href: base } = cluster.url;
  const { href: network } = new URL(`${controlPath}network`, base);
  print(`  The rules of Cloudflare's network are in force. Requests enter in weur, unless they name a region:

  curl ${base}${examplePath} -H 'X-Network-Region: apac'${credentialOf(cluster)}
  curl ${network}${credentialOf(cluster)}
  curl -X PUT ${network} -d '{"regions": {"weur": "sick"}}'${credentialOf(cluster)}
`);
}

/** The end of a printed command. It names the token, so that the secret stays out of the terminal. */
function credentialOf({ headers }: Address): string {
  return "authorization" in headers ? ' -H "Authorization: Bearer $API_TOKEN"' : "";
}

/** The path as a user would type it here. */
function brief(path: string): string {
  const fromHere = relative(process.cwd(), path);
  return fromHere.startsWith("..") ? path : fromHere;
}
