/** A tenant of the crowd, which has keys of every form, orders that it may repeat, and readers. */

import type { PutOptions, RaftError } from "../../../../src/client/index.ts";
import { Random } from "../../core/random.ts";
import { day } from "../world.ts";
import { beginPaging, Follower } from "./readers.ts";
import { type Home, type Stage, Tenant } from "./tenant.ts";

/** The longest life of a code. */
export const codeMs = 6000;
const passMs = 100 * day;

const forms: readonly (readonly [value: string | Uint8Array, options: PutOptions])[] = [
  ["", {}],
  [Uint8Array.of(0, 255, 10, 128), { contentType: "image/png" }],
  ['{"a": "=1+1, \\"é\\"\\n"}', { contentType: "application/json", metadata: { tags: ["x", 1, null] } }],
  ["plain", { metadata: "only metadata" }],
  ["007", {}],
];

export class Customer extends Tenant {
  /** One watches while the operator acts, and the other is some changes behind. */
  readonly live: Follower;
  readonly behind: Follower;
  private readonly random: Random;
  /** The orders and deposits that it repeats at its next audit. */
  private repetitions: (() => Promise<unknown>)[] = [];
  private readOn: (() => Promise<void>) | undefined;
  private passEndsMs = 0;
  private edits = 0;
  private audits = 0;

  constructor(name: string, prefixes: readonly string[], home: Home, stage: Stage, seed: number) {
    super(name, prefixes, home, stage);
    this.random = new Random(seed, name);
    this.live = new Follower("the live watcher", this, stage);
    this.behind = new Follower("the late watcher", this, stage);
  }

  /** It never changes them, so a restore brings back what a mistake has deleted here. */
  get heirlooms(): string {
    return `${this.prefix}heirlooms/`;
  }

  async settle(): Promise<void> {
    const puts = ["heirlooms/", "shelf/"].flatMap((folder) =>
      forms.map(([value, options], at) => ({ put: { key: `${this.prefix}${folder}${at} ü%`, value, ...options } })),
    );
    this.passEndsMs = Date.now() + passMs;
    const pass = { put: { key: `${this.prefix}pass`, value: this.secret, ttlMs: passMs } };
    await this.raft.txn({ success: [...puts, pass, { put: { key: `${this.prefix}balance`, value: "100" } }] });
    for (const follower of [this.live, this.behind]) await follower.audit(`${this.prefix}pass`);
  }

  /** Creates a key and overwrites another. Unless it only adds, it also deletes the key that the last edit has created. */
  async edit({ onlyAdds = false } = {}): Promise<void> {
    const [value, options] = this.random.pick(forms);
    const keyOf = (edit: number): string => `${this.prefix}shelf/new ${edit}`;
    this.edits += 1;
    await this.raft.put(`${this.prefix}shelf/${this.edits % forms.length} ü%`, value, options);
    if (!onlyAdds) await this.raft.delete(keyOf(this.edits - 1));
    await this.raft.put(keyOf(this.edits), this.secret);
  }

  /** Makes changes that the twin never makes, because a rollback will undo them. */
  async blunder(): Promise<void> {
    await this.raft.put(`${this.prefix}shelf/0 ü%`, "a blunder", { contentType: "text/x-blunder", ttlMs: day });
    await this.raft.put(`${this.prefix}shelf/blunder`, "");
    await this.raft.setTtl(`${this.prefix}pass`, Infinity);
    await this.raft.delete(`${this.heirlooms}1 ü%`);
  }

  /** Leaves all its readers in the middle of their work, and some keys that are about to expire. */
  async getBusy(): Promise<void> {
    this.readOn = await beginPaging(this, this.stage, `${this.prefix}shelf/`);
    await this.live.resume();
    await this.edit();
    await this.deposit()();
    const ttls = [1500, 2000 + this.random.below(codeMs - 2000), codeMs];
    await this.raft.txn({
      success: ttls.map((ttlMs) => ({ put: { key: `${this.prefix}codes/${ttlMs}`, value: "", ttlMs } })),
    });
  }

  /** Returns a call that places a new order. The audit repeats it, so it takes effect once, whether it is made before that or not. */
  order(): () => Promise<unknown> {
    const idempotencyKey = `${this.prefix}order ${this.audits}.${this.repetitions.length}`;
    const place = () =>
      this.raft.transaction(
        async (tx) => {
          await tx.put(idempotencyKey, this.secret);
          return await tx.increment(`${this.prefix}orders`);
        },
        { idempotencyKey, idempotencyTtlMs: Infinity },
      );
    this.repetitions.push(place);
    return place;
  }

  /** The same for a single write. Its group forgets that after a day. "Running work stays behind", so a move ends the repetitions. */
  deposit(): () => Promise<unknown> {
    const name = `deposit ${this.name} ${this.audits}.${this.repetitions.length}`;
    const [{ moves }, sinceMs] = [this.past, Date.now()];
    const add = async (idempotencyKey: string) =>
      (await this.raft.increment(`${this.prefix}balance`, 30, { idempotencyKey })).value;
    // "A restore undoes later work".
    const addAgain = (error: unknown) => {
      if ((error as RaftError).code !== "result_forgotten") throw error;
      return add(`${name} again`);
    };
    this.repetitions.push(async () => {
      if (moves === this.past.moves && Date.now() < sinceMs + day / 2) return String(await add(name).catch(addAgain));
      return "ended";
    });
    return () => add(name);
  }

  override async audit(): Promise<void> {
    const { transcript } = this.stage;
    await this.readOn?.();
    for (const [at, repeat] of this.repetitions.entries()) {
      transcript.add(`the repetitions of ${this.name}`, [at, await repeat()]);
    }
    [this.repetitions, this.readOn] = [[], undefined];
    const leastMs = this.passEndsMs - Date.now() - 5000;
    const leftMs = (await this.raft.getTtl(`${this.prefix}pass`)) ?? 0;
    transcript.add(`the pass of ${this.name}`, { isEarly: leftMs < leastMs, isLate: leftMs > passMs + 5000 });
    await super.audit();
    const lastKey = `${this.prefix}audit ${(this.audits += 1)}`;
    await this.raft.put(lastKey, "");
    await Promise.all([this.live.audit(lastKey), this.behind.audit(lastKey)]);
  }
}
