/** Lost responses: each call of each writing route fails in turn, and the state must be what the client is told. */

import { numbersPerMs } from "../../../../src/node/protocol/membership.ts";
import { expect, test, vi } from "vitest";
import { systemGroup } from "../../../../src/support/settings/env.ts";
import { internalPath, type SkipRequest } from "../../../../src/node/protocol/calls.ts";
import { parseJson } from "../../../../src/support/json/json.ts";
import { fakeBucket } from "../../backup/fake-bucket.ts";
import type { FakeGroup } from "../../../group/fake-group.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { type Call, faults } from "../../../group/faults.ts";
import { TestWorker } from "../../../group/test-worker.ts";
import { elapse, useVirtualTime } from "../../../group/virtual-time.ts";
import { isLong } from "../../../harness/extent.ts";
import { useBudget } from "../../../harness/use-budget.ts";
import { commonState, type Operation, operations, unsampled } from "../writing-routes.ts";

useVirtualTime();

/** The state after the failing call: all nodes are unreachable, all nodes serve, there is no leader, or it has no room. */
const sequels = ["silence", "service", "no leader", "refusal"] as const;
type Sequel = (typeof sequels)[number];

/** A short run has `service` and one other sequel for each operation. */
function sequelsOf(operation: Operation): readonly Sequel[] {
  const others = sequels.filter((sequel) => sequel !== "service");
  const position = operations.indexOf(operation) % others.length;
  return isLong ? sequels : ["service", ...others.slice(position, position + 1)];
}

/** A short run leaves out the call that neither arrives nor is followed by a fault. */
function arrivalsOf(sequel: Sequel): readonly boolean[] {
  return isLong || sequel !== "service" ? [true, false] : [true];
}

interface Failing {
  /** The number of the call, from 1. Calls for the status do not count. */
  readonly call: number;
  /** Whether the call takes effect before its response is lost. */
  readonly arrives: boolean;
  readonly sequel: Sequel;
}

/** Calls that change a group outside of its store. */
const administration: ReadonlySet<string> = new Set([
  internalPath.members,
  internalPath.transfer,
  internalPath.recover,
  internalPath.delete,
]);

class Trial {
  calls = 0;
  failing: Failing | null = null;
  private readonly nodes = new FakeNamespace(["n1"]);
  private readonly worker = new TestWorker(this.nodes, { RAFT_BACKUPS: fakeBucket() });
  private readonly groups = new Set<FakeGroup>();
  private readonly administered = new Set<string>();
  /** Of the token or session that `before` has created. */
  private id = "";

  /** A group is made when it is first called, because that takes most of the time. */
  constructor() {
    const groupOf = this.nodes.group.bind(this.nodes);
    this.nodes.group = (name) => {
      const group = groupOf(name);
      if (!this.groups.has(group)) this.adopt(group);
      return group;
    };
  }

  send({ method, path, body, headers = {} }: Operation, timeout = ""): Promise<Response> {
    const query = timeout === "" || path.startsWith("v3") ? "" : `${path.includes("?") ? "&" : "?"}timeout=${timeout}`;
    const address = `/${path.replace(/\{(?:token|session)\}/, this.id)}${query}`;
    return this.worker.send(method, address, { headers, ...(body !== undefined && { body }) });
  }

  async prepare({ before = [], isLeaderless, isStuck }: Operation): Promise<void> {
    for (const operation of [...commonState, ...before]) {
      const response = await this.send(operation);
      if (!response.ok) throw new Error(`${operation.path}: ${await response.text()}`);
      if (/^v1\/(?:tokens|sessions)$/.test(operation.path)) this.id = (await response.json<{ id: string }>()).id;
    }
    // So that a renewal changes the state.
    this.worker.group.timeMs += 1000;
    if (isStuck === true) this.worker.group.failed = { index: 9, term: 1, reason: "It throws." };
    if (isLeaderless === true) {
      const { group } = this.worker;
      group.leader = null;
      // Two of its three voters are lost.
      group.members = ["n1", "n2", "n3"].map((id) => ({ id, role: "voter", promoting: false }));
      for (const id of ["n2", "n3"]) group.faults.set(id, faults.throwing);
    }
    this.calls = 0;
  }

  heal(): void {
    this.failing = null;
    for (const group of this.groups) group.leader = "n1";
  }

  /** All that clients can find. Remembered results are left out: one may be that of a line without an effect. */
  state(): string {
    // A group is made when it is first called, even by a read. That is no effect, so a group without rows adds no line.
    const isKept = (row: string): boolean =>
      row !== "" && !/^\["kv_(?:meta|conversion|remembered|session_commands)"/.test(row);
    const kept = [...this.groups].flatMap((group) =>
      group
        .content()
        .split("\n")
        .filter(isKept)
        .map((row) => `${group.name} ${row}`),
    );
    return [...kept, ...this.administered, this.worker.group.compactRevision].join("\n");
  }

  /** How often each store has changed, which depends neither on random names nor on the time of a restore. */
  revisions(): string {
    return ["default", "copy", systemGroup]
      .map((name) => ([...this.groups].find((group) => group.name === name)?.revision ?? 1) % numbersPerMs)
      .join();
  }

  /** What must not depend on lost responses. If a key is put again, that is which keys exist, and since which revision. */
  async effect({ putsAgain }: Operation): Promise<string> {
    if (putsAgain !== true) return this.revisions();
    this.heal();
    const listed = await (await this.send({ method: "GET", path: "v1/kv" })).text();
    if (!listed.includes('"create_revision"')) throw new Error(`the keys were not listed: ${listed}`);
    return String(listed.match(/"(?:key|create_revision|lease)":[^,]*/g));
  }

  private adopt(group: FakeGroup): void {
    this.groups.add(group);
    group.members = group.ids.map((id) => ({ id, role: "voter", promoting: false }));
    const handle = group.handle.bind(group);
    const proceed = (call: Call): Response | Promise<Response> => {
      if (call.path === internalPath.skip) {
        if ((parseJson(call.body) as SkipRequest).step !== "ask") this.administered.add(call.path);
        return group.respond(call.node, '{"hasApplied":false}');
      }
      if (!administration.has(call.path)) return handle(call);
      // Like the raise of revisions in `kv_meta`, the mark of a restore precedes its writes, and changes no key.
      if (call.path === internalPath.members && "marks" in (parseJson(call.body) as object)) return handle(call);
      const isOfNode = call.path === internalPath.delete || call.path === internalPath.recover;
      if (isOfNode || call.node === group.leader) this.administered.add(`${call.group}/${call.node} ${call.path}`);
      return isOfNode ? group.respond(call.node, '{"groupId":"f00d"}') : handle(call);
    };
    group.handle = (call) => this.handle(group, call, () => proceed(call));
  }

  private async handle(group: FakeGroup, call: Call, proceed: () => Response | Promise<Response>): Promise<Response> {
    const { failing } = this;
    const isStatus = call.path === internalPath.status;
    if (!isStatus) this.calls += 1;
    if (failing === null || this.calls < failing.call) return await proceed();
    if (!isStatus && this.calls === failing.call) {
      if (failing.arrives) await proceed();
      return faults.throwing();
    }
    if (failing.sequel === "silence") return faults.throwing();
    if (failing.sequel === "no leader") group.leader = null;
    return failing.sequel === "refusal" && !isStatus ? group.refuse(call.node, "store_full") : await proceed();
  }
}

/** Refusals that keep a place in the queue. */
const refusalsOfPlaces = ["lock_held", "not_elected"];

interface Told {
  readonly error?: { readonly code?: string; readonly ambiguous?: boolean; readonly message?: string };
  readonly message?: string;
}

/** Whether the response says that the request took effect, that it did not and will not, or neither. */
async function verdictOf(response: Response, { path }: Operation): Promise<"done" | "denied" | "open"> {
  const lines = (await response.text())
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as Told);
  if (lines.every(({ error }) => error === undefined)) return response.status === 202 ? "open" : "done";
  const denies = ({ error, message = error?.message }: Told): boolean => {
    if (!path.startsWith("v3")) return error?.ambiguous === false && !refusalsOfPlaces.includes(error.code ?? "");
    // etcd's clients repeat a write after the other errors.
    return message?.includes("timed out") === false;
  };
  return lines.every(denies) ? "denied" : "open";
}

/** Returns what is wrong. */
async function tell(operation: Operation, failing: Failing, effect: string): Promise<readonly string[]> {
  const trial = new Trial();
  await trial.prepare(operation);
  const before = trial.state();
  trial.failing = failing;
  const response = await trial.send(operation, "400ms");
  const verdict = await verdictOf(response, operation);
  const wrong: string[] = [];
  if (trial.calls < failing.call && response.status === 429) wrong.push("is refused before its fault");
  if (verdict === "denied" && trial.state() !== before) wrong.push("denies an effect");
  const isComplete = verdict === "done" && operation.endsLater !== true;
  if (isComplete && (await trial.effect(operation)) !== effect) wrong.push(`reaches ${trial.revisions()}`);
  if (operation.headers?.["idempotency-key"] !== undefined) {
    trial.heal();
    const again = await verdictOf(await trial.send(operation), operation);
    if (again !== "done" || trial.revisions() !== effect) {
      wrong.push(`is ${again} at ${trial.revisions()} if repeated`);
    }
  }
  return wrong.map((what) => `${response.status} ${what} after ${JSON.stringify(failing)}`);
}

test("each route that can write has a sample", () => {
  expect(unsampled).toEqual([]);
});

test.each(operations)(
  "$method $path takes effect once, and never denies it",
  { timeout: 120_000 },
  async (operation) => {
    // All trials run at once, and each stands for an isolate of its own.
    vi.spyOn(useBudget(Number.MAX_SAFE_INTEGER), "spareBytes", "get").mockReturnValue(Number.MAX_SAFE_INTEGER);
    const whole = new Trial();
    await elapse(whole.prepare(operation));
    const { value: response } = await elapse(whole.send(operation, "400ms"));
    expect(await verdictOf(response, operation)).not.toBe("denied");
    const cases = Array.from({ length: whole.calls }, (_, at) =>
      sequelsOf(operation).flatMap((sequel) =>
        arrivalsOf(sequel).map((arrives) => ({ call: at + 1, arrives, sequel })),
      ),
    ).flat();
    expect(cases.length).toBeGreaterThan(0);
    const { value: effect } = await elapse(whole.effect(operation));
    const { value: wrong } = await elapse(Promise.all(cases.map((failing) => tell(operation, failing, effect))));
    expect(wrong.flat()).toEqual([]);
  },
);
