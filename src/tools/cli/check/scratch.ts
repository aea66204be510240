/**
 * The scratch group of a check: its clients, its creation and its deletion.
 *
 * `raftctl check` writes keys and restarts nodes in a real deployment. So that the application's data is not affected,
 * it works in a temporary group with a unique name, and deletes that group and its backups at the end, even after
 * Ctrl-C.
 */

import { connect, type Fetch, RaftAdmin, type RaftClient, RaftError } from "../../../client/index.ts";
import { scratchGroupPrefix } from "../../../store/model/scratch-group.ts";
import { pause } from "../../../support/time/time.ts";
import { messageOf } from "../exit.ts";
import { failed, type Outcome, passed } from "./verdict.ts";

export interface CheckedDeployment {
  readonly url: string;
  readonly token: string | undefined;
  /** Adds the service token of Cloudflare Access, if there is one. */
  readonly fetch: Fetch;
  /** Adds no credential. */
  readonly plainFetch: Fetch;
  /** Whether a WebSocket to a group opens. Missing if this process can't open any. */
  readonly opensSocket?: (group: string, signal: AbortSignal) => Promise<boolean>;
}

/**
 * The timeout of a client's call. It is longer than two elections take in a group whose timeouts are set for nodes on
 * several continents.
 */
const callTimeoutMs = 15_000;
export const maxCleanupMs = 15_000;
const maxAttempts = 3;
/**
 * The errors that `retry` does not retry. The request has had no effect, and a repetition would fail in the same way.
 */
const finalCodes = new Set(["unauthorized", "forbidden", "not_found", "misconfigured"]);

export class Scratch {
  readonly deployment: CheckedDeployment;
  /** Aborts on Ctrl-C, or when the time of the check is up. It ends all work but the cleanup. */
  readonly signal: AbortSignal;
  /**
   * Aborts when the time is up, but not on Ctrl-C. It is for calls that store something, such as a group or a backup.
   * If Ctrl-C abandoned such a call, the server could complete it after the cleanup, and its data would remain.
   */
  readonly deadline: AbortSignal;
  readonly group: string;
  readonly admin: RaftAdmin;
  requests = 0;
  /** The groups that this check has tried to create, and that the cleanup must therefore delete. */
  private readonly created = new Set<string>();

  constructor(deployment: CheckedDeployment, group: string, interrupt: AbortSignal, deadline: AbortSignal) {
    this.deployment = deployment;
    this.signal = AbortSignal.any([interrupt, deadline]);
    this.deadline = deadline;
    this.group = group;
    this.admin = new RaftAdmin(this.client());
  }

  get isLocal(): boolean {
    return /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/.test(new URL(this.deployment.url).hostname);
  }

  client(group = this.group): RaftClient {
    const { url, token } = this.deployment;
    const fetch: Fetch = (input, init) => {
      this.requests += 1;
      return this.deployment.fetch(input, init);
    };
    return connect({ url, token, group, fetch, timeoutMs: callTimeoutMs });
  }

  /** Waits for `durationMs`. If `signal` aborts, it stops early and throws the signal's reason. */
  async wait(durationMs: number): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0 && !this.signal.aborted; leftMs -= 250) await pause(Math.min(250, leftMs));
    this.signal.throwIfAborted();
  }

  /**
   * Makes a call up to `maxAttempts` times. `RaftAdmin` does not retry by itself, and one failed call does not show
   * that a deployment is broken.
   */
  async retry<Result>(call: () => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await call();
      } catch (error) {
        const isFinal = error instanceof RaftError && finalCodes.has(error.code);
        if (attempt === maxAttempts || isFinal) throw error;
        await this.wait(500);
      }
    }
  }

  async callNode<Result>(node: string, action: "probe" | "restart"): Promise<Result> {
    const path = `cluster/members/${encodeURIComponent(node)}/${action}`;
    const response = await this.retry(() => this.admin.request(path, { method: "POST", signal: this.signal }));
    return (await response.json()) as Result;
  }

  /** Deletes the backups of a scratch group, if it has any. */
  async deleteBackups(group: string, signal: AbortSignal): Promise<void> {
    const response = await new RaftAdmin(this.client(group)).request("scratch-backups", { method: "DELETE", signal });
    await response.text();
  }

  async create(group = this.group): Promise<void> {
    this.signal.throwIfAborted();
    this.created.add(group);
    try {
      // The group keeps a long history, so that the watch of a round does not depend on how much history the deployment
      // keeps by default.
      await this.retry(() => this.admin.putGroup(group, { keep_revisions: 100_000 }, { signal: this.deadline }));
    } catch (error) {
      if (error instanceof RaftError && finalCodes.has(error.code)) this.created.delete(group);
      throw error;
    }
  }

  /**
   * Deletes the groups that the check has created, with their backups. It never throws: the outcome says what may
   * remain.
   */
  async delete(): Promise<Outcome> {
    const signal = AbortSignal.timeout(maxCleanupMs);
    const groups = [...this.created];
    const reasons = await Promise.all(groups.map((group) => this.deleteOne(group, signal)));
    const left = groups.filter((_, at) => reasons[at] !== undefined);
    if (left.length === 0) return passed(groups.length === 0 ? "Nothing was created." : "All scratch data is deleted.");
    const commands = left.map((group) => `\`raftctl group delete ${group} --yes\``).join(" and ");
    const advice = `Run ${commands}, and delete the folders of that name from the bucket.`;
    return failed(`Scratch data may remain: ${reasons.find((reason) => reason !== undefined) ?? ""}`, advice);
  }

  /**
   * Retries until the group and its backups are deleted, and then returns undefined. If `signal` aborts first, it
   * returns the reason why data may remain.
   */
  private async deleteOne(group: string, signal: AbortSignal): Promise<string | undefined> {
    const admin = new RaftAdmin(this.client(group));
    for (let reason = ""; ; await pause(500)) {
      if (signal.aborted) return reason;
      try {
        const { remaining } = await admin.deleteGroup(group, { signal, timeoutMs: maxCleanupMs / 3 });
        // The backups are deleted last, because the cron trigger may back the group up for as long as it exists.
        await this.deleteBackups(group, signal);
        if (remaining.length === 0) return undefined;
        reason = `${remaining.join(", ")} did not respond.`;
      } catch (error) {
        if (error instanceof RaftError && error.code === "group_not_found") return undefined;
        if (reason === "" || !(error instanceof RaftError && error.code === "aborted")) reason = messageOf(error);
      }
    }
  }
}

/** Such as `raftctl-check-20261227-0105-4f2a9c1e`. */
export function newScratchName(): string {
  const time = new Date(Date.now()).toISOString().slice(0, 16).replaceAll(/[-:]/g, "").replace("T", "-");
  return `${scratchGroupPrefix}${time}-${crypto.randomUUID().slice(0, 8)}`;
}
