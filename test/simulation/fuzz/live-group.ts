/** A simulated group of three voters that records which requests change its state. */

import { AsyncLocalStorage } from "node:async_hooks";
import { createHash } from "node:crypto";
import { deployedProtocol } from "../../../src/support/settings/timing.ts";
import { createApp } from "../../../src/deployment/app.ts";
import { decodeParts } from "../../../src/support/bytes/parts.ts";
import { unlessMalformed } from "../../../src/support/bytes/records.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { internalOrigin, internalPath } from "../../../src/node/protocol/calls.ts";
import { commandIdBytes } from "../../../src/node/contract/versions.ts";
import type { CommittedCommand } from "../../../src/node/state-machine.ts";
import { Deadline, pause } from "../../../src/support/time/time.ts";
import { newProjectVariables } from "../../harness/new-project.ts";
import { storeHash } from "../../harness/store-hash.ts";
import { drawSettings } from "../system/settings.ts";
import { SimulatedSystem } from "../system/simulated-system.ts";
import { TraceHash } from "../system/trace-hash.ts";
import { watchedNode } from "./watched-machine.ts";

const members = ["n1", "n2", "n3"].map((id) => ({ id, role: "voter" }) as const);
const timing = { ...deployedProtocol, heartbeatMs: 100, electionMinMs: 400, electionMaxMs: 800, idleAfterMs: 30_000 };
const network = { latencyMs: 1, jitterMs: 0.1, slowShare: 0 };
const settleMs = 10_000;

/** Unlike those of the simulation, these refuse invalid headers and statuses, as the platform does. */
const strictHttp = { Headers, Request, Response };

export class LiveGroup {
  readonly system = new SimulatedSystem({ ...drawSettings(1), members, grown: [], timing, network }, new TraceHash());
  /** Lets time pass until the group is closed. Rejects when a node ends itself. */
  private readonly running: Promise<never>;
  private isClosed = false;
  private readonly app = createApp();
  private readonly env: Env;
  /** The number of the request that causes the current work, even after its response. */
  private readonly cause = new AsyncLocalStorage<number>();
  /** The request that proposed each command last. */
  private readonly proposers = new Map<string, number>();
  /** The index of the last command that was attributed to a request. */
  private lookedAtIndex = 0;
  /** The requests whose commands changed the state. */
  private readonly effective = new Set<number>();

  constructor() {
    Object.assign(globalThis, strictHttp);
    const { deployment } = this.system;
    Object.assign(deployment.variables, newProjectVariables, { RAFT_MEMBERS: members });
    deployment.nodeClass = watchedNode((command) => this.noteEffect(command));
    const env = deployment.envOf("worker");
    const getByName = (name: string) => ({
      fetch: (url: string, init: RequestInit) => {
        void this.noteProposal(url, init);
        return env.RAFT_NODE.getByName(name).fetch(url, init);
      },
    });
    this.env = { ...env, RAFT_NODE: { getByName } as unknown as DurableObjectNamespace };
    this.running = this.passTime();
    this.running.catch(() => undefined);
  }

  /** Does the work of the request with this number. Throws if a node has ended itself. */
  run<Result>(number: number, work: () => Promise<Result>): Promise<Result> {
    return Promise.race([this.running, this.cause.run(number, work)]);
  }

  /** Sends a request to the Worker. */
  async fetch(request: Request): Promise<Response> {
    return await this.app.fetch(request, this.env);
  }

  /** Calls a node as the Worker does. */
  call(id: string, path: string, init: RequestInit): Promise<Response> {
    return this.env.RAFT_NODE.getByName(`default/${id}`).fetch(internalOrigin + path, init);
  }

  get leader(): string {
    return this.system.leader ?? "n1";
  }

  /** Returns whether the request with this number has changed the state so far. */
  hasEffect(number: number): boolean {
    return this.effective.has(number);
  }

  /** Writes a value, reads it back, and waits until all members have the same state. */
  async assertServing(): Promise<void> {
    const value = crypto.randomUUID();
    const url = "http://localhost/v1/kv/fuzz-probe";
    await this.run(0, async () => {
      const headers = { "idempotency-key": value };
      const put = await this.fetch(new Request(url, { method: "PUT", body: value, headers }));
      if (!put.ok) throw new Error(`a write returned ${put.status}: ${await put.text()}`);
      const read = await (await this.fetch(new Request(url))).text();
      if (read !== value) throw new Error(`a read returned ${read} instead of the last value`);
    });
    for (const deadline = new Deadline(settleMs); new Set(this.states()).size > 1;) {
      if (deadline.remainingMs < 0) throw new Error(`the members' states differ: ${this.states().join(" ")}`);
      await this.run(0, () => pause(timing.heartbeatMs));
    }
  }

  close(): void {
    this.isClosed = true;
    this.system.close();
  }

  private async passTime(): Promise<never> {
    while (!this.isClosed) await this.system.until(() => this.isClosed, 1);
    throw new Error("the group is closed");
  }

  /**
   * Attributes a command to its request when the first node applies it. Later, another request may have proposed the
   * same bytes.
   */
  private noteEffect({ index, command }: CommittedCommand): void {
    if (index <= this.lookedAtIndex) return;
    this.lookedAtIndex = index;
    // A leader may have added an id to the command.
    const forms = [command, command.subarray(0, -commandIdBytes)].map((bytes) => this.proposers.get(keyOf(bytes)));
    this.effective.add(forms.find((number) => number !== undefined) ?? 0);
  }

  private async noteProposal(url: string, init: RequestInit): Promise<void> {
    const path = url.slice(internalOrigin.length);
    if (path !== internalPath.propose && path !== internalPath.proposeAll) return;
    const body = await new Request(url, init).bytes().catch(() => new Uint8Array(0));
    const commands = path === internalPath.propose ? [body] : (unlessMalformed(() => decodeParts(body)) ?? []);
    for (const command of commands) this.proposers.set(keyOf(command), this.cause.getStore() ?? 0);
  }

  /** The applied index of each member and a hash of its state. */
  private states(): string[] {
    return this.system.ids.flatMap((id) => {
      const { node, sql } = this.system.deployment.object(id);
      return node?.membership.status === "member" ? `${node.driver.raft.log.appliedIndex}:${storeHash(sql)}` : [];
    });
  }
}

function keyOf(command: Uint8Array): string {
  return createHash("sha1").update(command).digest("base64");
}
