/** A tenant of the story, which adds the result of each of its calls to the transcript. */

import assert from "node:assert/strict";
import type { RaftClient } from "../../../../src/client/index.ts";
import { authorRoot, escapedName, privateRoot } from "../../../../src/store/model/private-keys.ts";
import { features, pay, type Revisit, type User } from "./features.ts";
import type { Site } from "./site.ts";
import type { Transcript } from "./transcript.ts";

export interface Home {
  readonly group: string;
  readonly partitions?: number;
}

export interface Stage {
  readonly site: Site;
  readonly transcript: Transcript;
}

/** Errors have no stack in virtual time, so their messages say where they were thrown. */
export function failedIn(place: string): (error: unknown) => never {
  return (error) => {
    throw new Error(`in ${place}: ${error instanceof Error ? error.message : String(error)}`);
  };
}

export class Tenant {
  readonly name: string;
  readonly prefix: string;
  /** Those of its first token. */
  readonly prefixes: readonly string[];
  readonly past = { restores: 0, moves: 0, imports: 0 };
  home: Home;
  token = "";
  protected readonly secret: string;
  protected readonly stage: Stage;
  private readonly ledger: { readonly feature: string; readonly at: string; readonly revisit: Revisit }[] = [];

  constructor(name: string, prefixes: readonly string[], home: Home, stage: Stage) {
    [this.name, this.prefixes, this.home, this.stage] = [name, prefixes, home, stage];
    this.prefix = prefixes.length === 0 ? "" : `${name}/`;
    this.secret = `secret of ${name}`;
  }

  get raft(): RaftClient {
    const client = this.stage.site.connect({ ...this.home, token: this.token });
    return this.home.partitions === undefined ? client : client.partition(this.name);
  }

  async use(feature: string, act = features[feature] ?? assert.fail(feature)): Promise<void> {
    const at = `${this.prefix}${feature}${this.ledger.filter((entry) => entry.feature === feature).length + 1}/`;
    const revisit = await act(this.userAt(at), at).catch(failedIn(at));
    this.ledger.push({ feature, at, revisit });
  }

  /** Does something while a payment is under way. */
  async whilePaying(work: () => Promise<void>): Promise<void> {
    let done: Promise<void> | undefined;
    await this.use("once", (user, at) => pay(user, at, () => (done ??= work())));
  }

  /** Does work that a rollback will undo. Its next uses of the same features have the same keys and names. */
  async inVain(work: () => Promise<void>): Promise<void> {
    const { length } = this.ledger;
    await this.stage.transcript.without(work);
    this.ledger.length = length;
  }

  /** Returns to each use of a feature, and reads all its keys. A leak would be in both twins, so it asserts that there is none. */
  async audit(): Promise<void> {
    await Promise.all(this.ledger.map(({ revisit, at }) => revisit().catch(failedIn(`the return to ${at}`))));
    const { raft, prefixes, stage } = this;
    const own =
      prefixes.length === 0 ? [""] : prefixes.flatMap((prefix) => [prefix, privateRoot + escapedName(prefix)]);
    for (const prefix of own) {
      for await (const entry of raft.list({ prefix, pageSize: 1000 })) {
        const [secret = this.secret] = /secret of \w+/.exec(entry.text() ?? "") ?? [];
        assert.equal(secret, this.secret, `${this.name} can read ${entry.key}`);
        // Private keys hold times and random ids. The repeated calls above show what they mean.
        if (!entry.key.startsWith(privateRoot)) stage.transcript.add(`the keys of ${this.name}`, entry);
      }
    }
    const stranger =
      prefixes.length === 0
        ? stage.site.connect({ group: "orders", partitions: 2, token: this.token }).partition("north")
        : raft;
    for (const prefix of ["", authorRoot]) await assert.rejects(stranger.list({ prefix }), /forbidden/);
  }

  private userAt(at: string): User {
    const { name, prefix, secret, stage, past } = this;
    const see = (...seen: unknown[]): void => stage.transcript.add(`${name} at ${at}`, seen);
    const get =
      (_: unknown, method: string) =>
      (...given: unknown[]): unknown => {
        const result = (Reflect.get(this.raft, method) as (...all: unknown[]) => unknown)(...given);
        // A restore changes the revisions.
        const record = (outcome: unknown): void =>
          see(
            method,
            method === "limit" && !(outcome instanceof Error)
              ? { ...(outcome as object), revision: undefined }
              : outcome,
          );
        // A watch is no result. The feature that reads it records its messages.
        if (result instanceof Promise && method !== "watch") result.then(record, record);
        return result;
      };
    const raft = new Proxy<RaftClient>({} as RaftClient, { get });
    return { name, prefix, secret, stage, past, see, raft, unrecorded: () => this.raft };
  }
}
