/**
 * Adds the routes of a local cluster to a Worker: those of the console's live page, and those of tests.
 *
 * The routes are below `/_durable-raft/`. Any other request goes to the application.
 */

import { isFromFirstAdmin } from "../../../store/http/auth/auth.ts";
import { unauthorized } from "../../../store/http/auth/caller.ts";
import { errorResponse } from "../../../store/http/respond.ts";
import { ClusterClient } from "../../../group/client/cluster-client.ts";
import { groupTarget } from "../../../group/base/target.ts";
import {
  type Env,
  isGroupName,
  localObjectBinding,
  inJurisdiction,
  readMembers,
  systemGroup,
} from "../../../support/settings/env.ts";
import { mountedPaths } from "../../../deployment/mount.ts";
import { objectName } from "../../../node/protocol/calls.ts";
import { parseJson } from "../../../support/json/json.ts";
import { monitorObject } from "../../../node/protocol/monitor.ts";
import { groupEnvironment } from "../../../group/client/binding-clients.ts";
import { isIndexGroup } from "../../../classes/calls/id-index.ts";
import { groupOf } from "../../../classes/calls/object-names.ts";
import { controlPath, type UsedGroup } from "../control-path.ts";
import { type Handlers, handlersOf, isNodeClass, isReplicated, nodeBindings, type Subject } from "../emulation.ts";
import { seenLogs } from "./logs.ts";
import { crashAddress } from "./node.ts";
import { regionDelays } from "./regions.ts";
import { type Fault, stage } from "./stage.ts";
import { Steering } from "./steering.ts";

export interface LiveEnv extends Env {
  readonly [localObjectBinding]: DurableObjectNamespace;
  /** Whether calls take as long as between the regions of the nodes. */
  readonly LIVE_REGIONS?: boolean;
}

interface Call {
  readonly request: Request;
  readonly env: LiveEnv;
  readonly context: ExecutionContext;
  readonly subject: Subject;
  /** The decoded segments of the path that follow the name of the route. */
  readonly operands: readonly string[];
}

/** The routes, by their method and the first segment of their path. All other paths belong to the Worker. */
export const routes = new Map<string, (call: Call) => Response | Promise<Response>>([
  ["GET messages", messages],
  ["POST nodes", setFault],
  ["PUT plain", ({ request, env }) => env[localObjectBinding].getByName("plain").fetch(request)],
  ["POST plain", togglePlainObject],
  ["GET mount", () => new Response([...mountedPaths][0] ?? "")],
  ["GET leader", findLeader],
  ["PUT leader", (call) => steerGroup(call, (group) => group.chooseLeader(call.operands[1] ?? ""))],
  ["POST snapshot", (call) => steerGroup(call, (group) => group.forceSnapshot())],
  ["POST used-groups", takeUsedGroups],
  ["POST regions", cutOff],
  ["DELETE faults", heal],
  ["POST cron", runCron],
]);

/** Long enough for several elections with the timing of a deployment. */
const leaderTimeoutMs = 20_000;
const faults: readonly string[] = ["stopped", "cut", "slow"] satisfies Fault[];

export function liveWorker(subject: Subject): Handlers<LiveEnv> {
  const worker = handlersOf(subject.worker);
  const events = Object.entries(worker).filter(([name]) => ["scheduled", "queue", "email", "tail"].includes(name));
  return {
    ...Object.fromEntries(events),
    async fetch(request, env, context) {
      if (env.LIVE_REGIONS === true) stage.delayMs = regionDelays(env.RAFT_MEMBERS);
      const [name = "", ...segments] = controlPathOf(request) ?? [];
      const route = routes.get(`${request.method} ${name}`);
      if (route === undefined) return await worker.fetch(request, env, context);
      if (!isFromFirstAdmin(request, env)) return errorResponse(unauthorized(), undefined);
      try {
        return await route({ request, env, context, subject, operands: segments.map(decodeURIComponent) });
      } catch (error) {
        return new Response(`${error instanceof Error ? error.message : String(error)}\n`, { status: 500 });
      }
    },
  };
}

/**
 * Returns the segments of a path below `controlPath`, or undefined for other requests.
 * A console that is mounted below a path calls the routes below that path.
 */
function controlPathOf(request: Request): readonly string[] | undefined {
  const { pathname } = new URL(request.url);
  for (const mount of [...mountedPaths, ""]) {
    const base = mount + controlPath;
    if (pathname.startsWith(base)) return pathname.slice(base.length).split("/");
  }
  return undefined;
}

/**
 * Returns the environment for calls to the groups of the binding that `?binding=` names. The default is the first
 * binding of nodes.
 */
function groupEnvironmentOf({ request, env, subject }: Call): Env {
  const bindings = nodeBindings(subject);
  const binding = new URL(request.url).searchParams.get("binding") ?? bindings[0];
  if (binding === undefined) throw new Error("The Worker has no binding of Raft nodes.");
  if (!bindings.includes(binding)) throw new Error(`${binding} is not a binding of nodes. Use ${bindings.join(", ")}.`);
  return groupEnvironment(Reflect.get(env, binding) as DurableObjectNamespace, env);
}

const done = (): Response => new Response(null, { status: 204 });

function messages({ request, operands: [group = ""] }: Call): Response {
  const after = Number(new URL(request.url).searchParams.get("after") ?? 0);
  const isOfGroup = (object: string): boolean => object.startsWith(`${group}/`);
  const name = (object: string): string => object.slice(group.length + 1);
  const byNode = <Value>(all: Iterable<readonly [string, Value]>): Record<string, Value> =>
    Object.fromEntries(
      [...all].filter(([object]) => isOfGroup(object)).map(([object, value]) => [name(object), value]),
    );
  const found = stage.after(after);
  const shown = found.filter(({ from }) => isOfGroup(from));
  return Response.json({
    last: found.at(-1)?.number ?? after,
    messages: shown.map((message) => ({ ...message, from: name(message.from), to: name(message.to) })),
    faults: byNode(stage.allFaults()),
    logs: byNode(seenLogs),
    plainObjectStopped: stage.isPlainObjectStopped,
    network: stage.networkFaults(),
  });
}

/** The body is `{"fault": "stopped"}`, or null to end it. */
async function setFault(call: Call): Promise<Response> {
  const { request, operands } = call;
  const [name = "", node = ""] = operands;
  const object = objectName(isGroupName(name) ? name : await groupOf(name), node);
  const { fault = null } = (parseJson(new Uint8Array(await request.arrayBuffer())) ?? {}) as { fault?: string | null };
  if (fault !== null && !faults.includes(fault)) return new Response("Unknown fault.", { status: 400 });
  const { RAFT_NODE: nodes } = inJurisdiction(groupEnvironmentOf(call));
  const id = nodes.idFromName(object).toString();
  const isOfOneClass = fault === "stopped" && new URL(request.url).searchParams.has("binding");
  stage.setFault(id, null);
  stage.setFault(isOfOneClass ? id : object, fault as Fault | null);
  // This call makes the object abort itself, so it always fails.
  if (fault === "stopped") {
    const stub = nodes.getByName(object);
    await stub.fetch(crashAddress).catch(() => undefined);
  }
  return done();
}

function togglePlainObject(): Response {
  stage.isPlainObjectStopped = !stage.isPlainObjectStopped;
  return done();
}

/** Returns the groups that the application has used since the last call, without the library's own. */
function takeUsedGroups({ env, subject }: Call): Response {
  const used = [...stage.usedObjects].filter(([, { group }]) => group !== systemGroup && !isIndexGroup(group));
  stage.usedObjects.clear();
  const groups = nodeBindings(subject).flatMap((binding): UsedGroup[] => {
    const nodes = inJurisdiction(groupEnvironment(Reflect.get(env, binding) as DurableObjectNamespace, env)).RAFT_NODE;
    const found = used.filter(([id, { group, node }]) => String(nodes.idFromName(objectName(group, node))) === id);
    return found.map(([, { group }]) => ({ binding, group, isObject: isReplicated(subject.classes[binding]) }));
  });
  return Response.json(groups);
}

/** Wakes the group, and waits until it has a leader. With `?exact`, the name may already be the hash of an object's name. */
async function findLeader(call: Call): Promise<Response> {
  const [name = ""] = call.operands;
  const group = new URL(call.request.url).searchParams.has("exact") ? name : await groupOf(name);
  const candidates = nodeBindings(call.subject);
  const hasMachine = candidates.some((one) => one !== "RAFT_NODE" && isNodeClass(call.subject.classes[one]));
  if (hasMachine && candidates.length > 1 && !new URL(call.request.url).searchParams.has("binding")) {
    throw new Error(
      `The group ${name} is not in use. Say which of ${candidates.join(", ")} you mean, with { binding: "…" }.`,
    );
  }
  const target = groupTarget(groupEnvironmentOf(call), group, leaderTimeoutMs);
  stage.leaderSearches += 1;
  const found = new ClusterClient().leaderStatus(target).finally(() => (stage.leaderSearches -= 1));
  const { id, members } = (await found).status;
  return Response.json({ id, region: members.find((member) => member.id === id)?.locationHint ?? null });
}

async function steerGroup(call: Call, work: (group: Steering) => Promise<void>): Promise<Response> {
  const group = new Steering(groupTarget(groupEnvironmentOf(call), call.operands[0] ?? "", leaderTimeoutMs));
  stage.leaderSearches += 1;
  await work(group).finally(() => (stage.leaderSearches -= 1));
  return done();
}

/** Refuses a region without nodes, because a test would pass without having caused a fault. */
function cutOff(call: Call): Response {
  const [region = ""] = call.operands;
  const members = readMembers(groupEnvironmentOf(call));
  for (const { id, locationHint } of members) stage.locate(id, locationHint);
  // `stage` learns an object's region from the calls of nodes, and no node may have called the deployment's monitor
  // object yet. That object is in the region of the first member.
  stage.locate(monitorObject.node, members[0]?.locationHint);
  const { usedRegions } = stage;
  if (!usedRegions.includes(region)) {
    return new Response(`No node is in ${region}. The nodes are in: ${usedRegions.join(", ")}.\n`, { status: 400 });
  }
  stage.cutOff(region);
  return done();
}

function heal(): Response {
  stage.heal();
  return done();
}

/** Runs the handler of the named cron trigger to its end, or of each configured one, with the work that it passes to `waitUntil`. */
async function runCron({ request, env, context, subject }: Call): Promise<Response> {
  const worker = handlersOf(subject.worker);
  if (worker.scheduled === undefined) return new Response("The Worker has no handler scheduled().\n", { status: 404 });
  const named = new URL(request.url).searchParams.getAll("cron");
  const crons = [named, subject.crons ?? []].find(({ length }) => length > 0) ?? ["0 * * * *"];
  const pending: Promise<unknown>[] = [];
  const waitUntil = context.waitUntil.bind(context);
  context.waitUntil = (work) => {
    pending.push(work);
    waitUntil(work);
  };
  for (const cron of crons) {
    await worker.scheduled({ cron, scheduledTime: Date.now(), noRetry: () => {} }, env, context);
  }
  await Promise.all(pending);
  return new Response(
    crons.length === 1 ? "The cron trigger has run.\n" : `These cron triggers have run: ${crons.join(", ")}\n`,
  );
}
