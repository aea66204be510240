/** A new project's store with its callers: an application, a tenant with a quota, a client of etcd and the manual's job queue. */

import { queueOf } from "../../../../../docs/examples/jobs/queue.ts";
import { connect, type RaftClient } from "../../../../../src/client/index.ts";
import type { Client } from "../../../system/client.ts";
import type { Reply, World } from "../../world.ts";

type Fields = Readonly<Record<string, unknown>>;

/** Adds a job, claims it and deletes it. */
export async function runJob(raft: RaftClient): Promise<void> {
  const queue = queueOf(raft);
  await raft.transaction((tx) => queue.enqueue(tx, "mail"));
  const claim = await queue.claimNext();
  if (typeof claim === "string") throw new Error(`the queue is ${claim}`);
  await raft.delete(claim.key);
}

/** The live keys of `items/`. Use leaves deleted keys before, between and behind them. */
export const items = ["items/b", "items/d", "items/f"] as const;

export class Store {
  readonly project: World;
  readonly raft: RaftClient;
  /** It may write below `tenant/`. */
  readonly tenant: RaftClient;
  private readonly caller: Client;
  private names = 0;

  private constructor(project: World, tenantToken: string) {
    this.project = project;
    this.caller = project.caller("weur");
    this.raft = connect({ ...this.caller.connection(), token: "root" });
    this.tenant = connect({ ...this.caller.connection(), token: tenantToken });
  }

  static async open(project: World): Promise<Store> {
    const body = JSON.stringify({ name: "tenant", role: "writer", prefixes: ["tenant/"], quotas: { keys: 1_000_000 } });
    const { token } = succeeded(await project.ask("weur", "POST", "tokens", { body }));
    const store = new Store(project, String(token));
    await store.putAll(items);
    return store;
  }

  /** Returns a text that no earlier call has returned. It does not end in a digit, so idempotency keys don't share a row. */
  newName(): string {
    this.names += 1;
    return `${String(this.names).padStart(7, "0")}x`;
  }

  async putAll(keys: readonly string[], options: { readonly ttlMs?: number } = {}, raft = this.raft): Promise<void> {
    const parts = Array.from({ length: Math.ceil(keys.length / 100) }, (_, at) => keys.slice(100 * at, 100 * at + 100));
    await inLanes(parts, 10, (part) =>
      raft.txn({ success: part.map((key) => ({ put: { key, value: "1", ...options } })) }),
    );
  }

  async etcd(method: string, request: object): Promise<Fields> {
    const body = JSON.stringify(request);
    return succeeded(await this.project.ask(this.caller, "POST", `groups/default/v3/${method}`, { body }));
  }

  async withEtcdLease(work: (lease: string) => Promise<unknown>): Promise<void> {
    const { ID } = await this.etcd("lease/grant", { TTL: 60 });
    await work(String(ID));
    await this.etcd("lease/revoke", { ID });
  }

  /** Lets the group leave memory twice, which moves its recent keys from memory to its tables. */
  async rest(): Promise<void> {
    for (let round = 0; round < 2; round += 1) {
      await this.raft.get("wake");
      await this.project.sleep(200_000);
    }
  }
}

/** Works on so many inputs at a time. */
export async function inLanes<Input>(
  inputs: readonly Input[],
  lanes: number,
  work: (input: Input) => Promise<unknown>,
): Promise<void> {
  for (let at = 0; at < inputs.length; at += lanes) await Promise.all(inputs.slice(at, at + lanes).map(work));
}

function succeeded({ status, text }: Reply): Fields {
  if (status < 200 || status >= 300) throw new Error(`${status} ${text}`);
  return JSON.parse(text) as Fields;
}
