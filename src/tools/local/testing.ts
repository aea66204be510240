/** `durable-raft/testing`: runs a cluster in a test, and causes faults in it. */

/// <reference lib="esnext.disposable" preserve="true" />

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { connect, type ConnectOptions, type RaftClient } from "../../client/index.ts";
import { placementError, readMembers } from "../../support/settings/env.ts";
import { requireNode } from "../shared/node-version.ts";
import { buildProjects } from "./built.ts";
import { control, servesStore, storeAddress } from "./control.ts";
import { emulate, variablesOf } from "./emulate.ts";
import { type ClusterSettings, type LocalCluster, runCluster } from "./local-cluster.ts";
import { classesOf, findConfiguration, hasStore, hostOf, type Project, readShippedProject } from "./project.ts";
import { print, warnOfSettings } from "./start-messages.ts";
import { TestClock } from "./test-clock.ts";
import { UsedGroups } from "./used-groups.ts";

export { advance } from "./plugin-advance.ts";
export { reset } from "./plugin-reset.ts";

export interface TestClusterOptions {
  /**
   * The Wrangler configuration or `cloudflare.config.ts` of the Worker to run. Default: the one in the current folder.
   * With null, or if the project has no configuration, the cluster runs only the store, with the variables of a new
   * project, except that its history has no age.
   */
  readonly config?: string | null;
  /**
   * The configurations of other Workers that yours binds. `fetch` and `runCron` reach your own Worker. `connect`, and
   * faults such as `stopLeader`, reach the first Worker that has the store's nodes.
   */
  readonly workers?: readonly string[];
  /** The name of an `[env]` in the configuration, or a mode of `cf`. */
  readonly env?: string;
  /** Variables and secrets that extend or override those of the configuration. */
  readonly vars?: Readonly<Record<string, unknown>>;
  /** The `API_TOKEN` to require; by default the project's, or none. */
  readonly token?: string;
  /**
   * Simulates Cloudflare's network: the delays between regions, and its limits on calls. An election then takes
   * seconds.
   */
  readonly network?: boolean;
  /** The port of 127.0.0.1 to listen on; by default a free one. */
  readonly port?: number;
  /** Receives each line that the Worker and the nodes log. Without it, only `start_failed`, `timer_stuck` and `write_refused` are printed. */
  readonly onLog?: (line: string) => void;
}

/** Selects a Raft group. */
export interface GroupOptions {
  /**
   * A group of the store or of your state machine, or the name of a replicated object.
   *
   * The default depends on the groups that your Worker or a client has used since the start or `reset`. If exactly one
   * was used, the call selects it. If none was used, or several that include `default`, it selects `default`. Otherwise
   * it throws. If the project has the binding `RAFT_NODE`, only the groups of that binding count, unless you pass `binding`.
   */
  readonly group?: string;
  /**
   * The binding of a replicated class or a state machine, such as `CART`. The default is the binding in which the group is in
   * use, or else `RAFT_NODE` or the first class. If several classes use an object of this name, `stopLeader` stops a node in
   * each. If a state machine's binding and another one could be meant, the call throws.
   */
  readonly binding?: string;
}

export interface TestNode {
  readonly id: string;
  /** Its location hint, if it has one. */
  readonly region: string | null;
}

/** A Worker with all its nodes, in one workerd process. Its data is in a temporary folder. */
export interface TestCluster extends AsyncDisposable {
  /** The Worker's origin, such as `http://127.0.0.1:40123`. */
  readonly url: string;
  /** Returns a client of the store, even if your Worker serves no HTTP API. */
  connect(options?: ConnectOptions): RaftClient;
  /** Calls your Worker at a path. It adds the API token, unless the request has an `Authorization` header. */
  fetch(path: string, init?: RequestInit): Promise<Response>;
  /** Waits until the group has a leader, and returns it. Throws after 20 seconds. */
  leader(options?: GroupOptions): Promise<TestNode>;
  /**
   * Crashes the leader, and returns it. It keeps its data, and stays down until `heal`. The next request makes the
   * nodes elect a new leader at once.
   */
  stopLeader(options?: GroupOptions): Promise<TestNode>;
  /**
   * Makes the node with this id the leader, also after `stopLeader`, and returns when it leads. Throws if it is not a
   * voter, or is stopped or cut off.
   */
  chooseLeader(id: string, options?: GroupOptions): Promise<void>;
  /**
   * Replaces the state of each running node with a snapshot from another one, as if it had fallen far behind. Whatever
   * the snapshots miss is then missing from the answers. The leader is the same afterwards.
   */
  forceSnapshot(options?: GroupOptions): Promise<void>;
  /**
   * Disconnects the nodes in a region from all others and from the Worker, until `heal`. Throws if the region has no
   * node.
   *
   * If the leader is among them, the others start an election after three seconds. To change that time, add a table
   * `laptop` to `RAFT_TIMINGS`.
   */
  cutOff(region: string): Promise<void>;
  /** Ends all faults: it starts the stopped nodes, and reconnects all regions. */
  heal(): Promise<void>;
  /**
   * Moves the clock of your Worker and its groups forward, and returns when everything that became due has run. The
   * clock then keeps running, and stays ahead until `reset`. The code that moves it is only in the test's bundle.
   *
   * - Keys, tokens, results of `once`, rate limits and cached reads expire. So do leases and locks, because their
   *   holders get no time to renew them.
   * - Alarms, scheduled methods and effects of replicated objects run in order, each at its own time. After 1,000 such
   *   stops, the remaining time passes in one step.
   * - WebSocket clients stay connected, but are missing from `connected()` for up to 6 seconds.
   * - Cron triggers, `setTimeout` callbacks and the alarms of plain Durable Objects do not fire.
   * - Only your Worker and the one with the store see the new time. The test, other Workers and bindings keep the real
   *   time.
   *
   * @throws if a group has no leader for 20 seconds. So first end any fault that leaves a group without a majority.
   */
  advance(ms: number): Promise<void>;
  /** Returns what `Date.now()` returns in the Worker, which is ahead of the test's own clock after `advance`. */
  now(): number;
  /**
   * Awaits your Worker's `scheduled` handler, and throws if it fails. The handler gets `cron` as `controller.cron`, by
   * default `0 * * * *`.
   */
  runCron(cron?: string): Promise<void>;
  /**
   * Simulates a deploy, and returns when the Worker serves again. It ends all instances, calls, WebSockets and faults.
   * Storage, alarms and the address stay.
   *
   * With `changes`, the code is bundled again, from another `config` or with further `vars`. Both releases need the
   * same Worker and class names, because the data belongs to those names. `reset` returns to the release with which the
   * cluster started.
   */
  restart(changes?: Pick<TestClusterOptions, "config" | "vars">): Promise<void>;
  /** Deletes all data and ends all faults. The address stays, and clients keep working. */
  reset(): Promise<void>;
  /** Ends the cluster and deletes its data, as `await using` does. */
  stop(): Promise<void>;
}

/** The bundled Workers with their settings. */
interface Release {
  readonly options: TestClusterOptions;
  readonly project: Project;
  readonly settings: Omit<ClusterSettings, "statePath">;
}

interface Running extends LocalCluster {
  readonly release: Release;
  readonly storeUrl: string;
}

/**
 * How long a cluster may take to start. It is meant to end a start that hangs, and not one that is slow on a busy
 * machine.
 */
const readyMs = 120_000;

/**
 * Runs your Worker and its nodes in Miniflare, with empty data, and returns when the Worker serves. It needs Node 26
 * or later, and Wrangler or `cf` in the project.
 *
 * @example
 * ```js
 * import { startCluster } from "durable-raft/testing";
 *
 * await using cluster = await startCluster();
 * await cluster.stopLeader();
 * await cluster.connect().put("key", "value");
 * ```
 */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  requireNode(process.versions.node);
  const { config = findConfiguration(process.cwd()) ?? null } = options;
  const release = await build({ ...options, config });
  const statePath = mkdtempSync(join(tmpdir(), "durable-raft-test-"));
  try {
    return testCluster(await run(release, { statePath, port: options.port ?? 0 }), statePath);
  } catch (error) {
    rmSync(statePath, { recursive: true, force: true });
    throw error;
  }
}

/** The default for `onLog`. These lines name a slip in a state machine, which a failed assertion does not. */
function printSlips(line: string): void {
  if (/"event":"(?:start_failed|timer_stuck|write_refused)"/.test(line)) print(line);
}

/** Throws if the Worker does not compile, or if a deployment would refuse its members. */
async function build(options: TestClusterOptions): Promise<Release> {
  const { config = null, env, network = false, token, onLog = printSlips } = options;
  if (config === null && options.workers !== undefined) {
    throw new Error("`workers` needs the `config` of your own Worker");
  }
  const project = await (config === null
    ? emulate(readShippedProject(process.cwd()), { network, clock: true })
    : buildProjects({ file: resolve(config), workers: options.workers, environment: env }, { network, clock: true }));
  const host = hostOf(project);
  const variables = { ...variablesOf(project, { network, token }), ...options.vars };
  // The nodes get the members without the slips for which a deployment would create no group.
  for (const { worker } of [project, ...(project.others ?? [])]) {
    const misplaced = placementError({ ...worker.variables, ...options.vars });
    if (misplaced !== null) throw misplaced;
  }
  const configured = { ...host.worker.variables, ...options.vars };
  for (const warning of warnOfSettings(configured)) print(warning);
  const members = readMembers(configured);
  return { options, project, settings: { members, variables, onLog, isCalm: true } };
}

async function run(release: Release, place: ClusterSettings, project = release.project): Promise<Running> {
  const started = await runCluster(project, { ...release.settings, ...place });
  let stopped: Promise<void> | undefined;
  const running = { ...started, release, stop: () => (stopped ??= started.stop()) };
  try {
    if (!(await servesStore(started.host, classesOf(hostOf(release.project))))) {
      return { ...running, storeUrl: await storeAddress(started.host) };
    }
    await started.untilReady(readyMs);
    // The wait for a leader has read from `default`, which the test itself may never use. So that use is collected and
    // discarded.
    await new UsedGroups().collect(started.host);
    return { ...running, storeUrl: started.host.url.origin };
  } catch (error) {
    await running.stop();
    throw error;
  }
}

function testCluster(first: Running, statePath: string): TestCluster {
  let running = first;
  let clock = new TestClock();
  let used = new UsedGroups();
  const { url } = first;
  const place = { statePath, port: Number(url.port), hostPort: Number(first.host.url.port) };
  const findLeader = async (options: GroupOptions = {}) => {
    const { group, binding, isShared } = await used.choose(
      running.host,
      options,
      hasStore(hostOf(running.release.project)),
    );
    const query = `?${new URLSearchParams({ exact: "", ...(binding !== undefined && { binding }) }).toString()}`;
    const node = JSON.parse(await control(running.host, "GET", `leader/${group}${query}`)) as TestNode;
    const path = `nodes/${group}/${node.id}${queryOf("binding", isShared === true ? undefined : binding)}`;
    return { node, path, group, query };
  };
  const stop = async (): Promise<void> => {
    await running.stop();
    rmSync(statePath, { recursive: true, force: true });
  };
  return {
    url: url.origin,
    connect: (options) => {
      const token = running.host.headers["authorization"]?.slice("Bearer ".length);
      return connect({ url: running.storeUrl, ...(token !== undefined && { token }), ...options });
    },
    fetch: (path, init) => {
      const all = new Headers(running.headers);
      for (const [name, value] of new Headers(init?.headers)) all.set(name, value);
      return fetch(new URL(path, url), { ...init, headers: all });
    },
    leader: async (options) => (await findLeader(options)).node,
    stopLeader: async (options = {}) => {
      const { node, path } = await findLeader(options);
      await control(running.host, "POST", path, { fault: "stopped" });
      return node;
    },
    chooseLeader: async (id, options) => {
      if (typeof id !== "string") throw new TypeError('chooseLeader() takes the id of a node, such as "n2".');
      const { group, query } = await findLeader(options);
      await control(running.host, "PUT", `leader/${group}/${encodeURIComponent(id)}${query}`);
    },
    forceSnapshot: async (options) => {
      const { group, query } = await findLeader(options);
      await control(running.host, "POST", `snapshot/${group}${query}`);
    },
    cutOff: async (region) => void (await control(running.host, "POST", `regions/${encodeURIComponent(region)}`)),
    heal: async () => void (await control(running.host, "DELETE", "faults")),
    advance: (ms) => clock.advance(running, ms),
    now: () => clock.nowMs(),
    runCron: async (cron = "0 * * * *") => void (await control(running, "POST", `cron${queryOf("cron", cron)}`)),
    restart: async (changes) => {
      const { options } = running.release;
      const { config = options.config ?? null, vars } = changes ?? {};
      const release =
        changes === undefined
          ? running.release
          : await build({ ...options, config, vars: { ...options.vars, ...vars } });
      await clock.save(running);
      // A failed restart leaves no cluster running.
      await used.collect(running.host).catch(() => undefined);
      await running.stop();
      running = await run(release, place, clock.restoreIn(release.project));
    },
    reset: async () => {
      await stop();
      clock = new TestClock();
      used = new UsedGroups();
      mkdirSync(statePath, { mode: 0o700 });
      running = await run(first.release, place);
    },
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

function queryOf(name: string, value: string | undefined): string {
  return value === undefined ? "" : `?${name}=${encodeURIComponent(value)}`;
}
