/** Random histories with interrupted backups: each restored moment and each export equals a model. */

import { afterEach, assert, expect, test, vi } from "vitest";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { Random } from "../../simulation/core/random.ts";
import { extent } from "../../harness/extent.ts";
import { BackupClient, type Json } from "./backup-client.ts";
import { fakeBucket } from "./fake-bucket.ts";

afterEach(() => void vi.useRealTimers());

interface Lease {
  /** Null for the lifetime of one key. */
  readonly id: string | null;
  readonly ttlMs: number;
  expiresAtMs: number;
  /** The times of its grant and its renewals. */
  readonly startsMs: number[];
}

function newLease(id: string | null, ttlMs: number): Lease {
  return { id, ttlMs, expiresAtMs: Date.now() + ttlMs, startsMs: [Date.now()] };
}

interface Stored {
  readonly value: string;
  readonly lease: Lease | null;
}

/** The keys from a time on. */
interface State {
  readonly revision: number;
  readonly timeMs: number;
  readonly keys: ReadonlyMap<string, Stored>;
}

const names = ["a/1", "a/2", "a/3", "b/1", "b/2", "c"];
/** The cluster time has stood still for so long. */
const lagMs = 3_600_000;
/** All times are multiples of it. */
const tickMs = 10;

class History {
  readonly states: State[] = [];
  readonly client: BackupClient;
  isCompacted = false;
  private readonly random: Random;
  private readonly bucket = fakeBucket();
  private readonly keys = new Map<string, Stored>();
  private readonly leases = new Map<string, Lease>();

  constructor(random: Random) {
    this.random = random;
    this.client = new BackupClient(new FakeNamespace(["n1"]), {
      RAFT_BACKUPS: this.bucket,
      RAFT_BACKUP_PLAN: { copyEveryDays: random.pick([1, 0.001]) },
    });
    this.client.group.timeMs = Date.now() - lagMs;
    this.note();
  }

  async step(): Promise<void> {
    const { random } = this;
    await this.wait(tickMs * random.pick([1, 1, 70, 900, 4000]));
    const steps = [
      "put",
      "put",
      "put",
      "put",
      "remove",
      "grant",
      "renew",
      "renew",
      "renew",
      "revoke",
      "backUp",
    ] as const;
    await this[random.chance(0.02) ? "compact" : random.pick(steps)]();
    this.note();
  }

  async backUp(isInterrupted = this.random.chance(0.4)): Promise<void> {
    const put = this.bucket.put.bind(this.bucket);
    let left = isInterrupted ? this.random.below(3) : Number.POSITIVE_INFINITY;
    const spy = vi.spyOn(this.bucket, "put").mockImplementation(async (...call) => {
      if (left === 0) throw new Error("the platform ended this call");
      left -= 1;
      return await put(...call);
    });
    const answer = await this.client.post("/v1/backups");
    spy.mockRestore();
    if (isInterrupted && "error" in answer) return;
    assert.deepInclude(answer, { until_revision: this.client.group.revision, until_keys: this.keys.size });
  }

  async put(): Promise<void> {
    const { random } = this;
    const [key, value] = [random.pick(names), String(this.states.length)];
    const ttlMs = random.pick([2000, 60_000, 30 * 86_400_000]);
    const own = newLease(null, ttlMs);
    const lease = random.pick([null, own, own, ...this.leases.values()]);
    const query = lease === null ? "" : lease.id === null ? `?ttl=${ttlMs}ms` : `?lease=${lease.id}`;
    const headers = { "content-type": `text/x-${value}`, "x-raft-metadata": value };
    assert.isTrue((await this.client.put(`/v1/kv/${key}${query}`, value, headers)).ok);
    this.keys.set(key, { value, lease });
  }

  async remove(): Promise<void> {
    const prefix = this.random.pick([...names, "a/", "b/"]);
    await this.client.delete(`/v1/kv?prefix=${prefix}`);
    for (const key of this.keys.keys()) if (key.startsWith(prefix)) this.keys.delete(key);
  }

  /** Ids are used again. */
  async grant(): Promise<void> {
    const [id, ttlMs] = [this.random.pick(["7", "8"]), this.random.pick([50_000, 600_000])];
    if (this.leases.has(id)) return;
    await this.client.post(`/v1/leases?id=${id}&ttl=${ttlMs}ms`);
    this.leases.set(id, newLease(id, ttlMs));
  }

  async renew(): Promise<void> {
    const key = this.random.pick(names);
    const lease = this.keys.get(key)?.lease ?? this.leases.get("7");
    if (lease === undefined) return;
    const id = lease.id ?? (await this.client.get(`/v1/kv/${key}`)).headers.get("x-raft-lease");
    assert.notProperty(await this.client.post(`/v1/leases/${id}/keepalive`), "error");
    lease.expiresAtMs = Date.now() + lease.ttlMs;
    lease.startsMs.push(Date.now());
  }

  async revoke(): Promise<void> {
    const id = this.random.pick(["7", "8"]);
    await this.client.delete(`/v1/leases/${id}`);
    this.end((lease) => lease.id === id);
  }

  async compact(): Promise<void> {
    await this.client.send("POST", "/v1/compact", { body: JSON.stringify({ revision: this.client.group.revision }) });
    this.isCompacted = true;
  }

  /** Stops at each expiry, as a leader's timer does. */
  async wait(durationMs: number): Promise<void> {
    for (const endMs = Date.now() + durationMs; Date.now() < endMs;) {
      const leases = [...this.leases.values(), ...[...this.keys.values()].flatMap(({ lease }) => lease ?? [])];
      const nextMs = Math.min(endMs, ...leases.map(({ expiresAtMs }) => expiresAtMs));
      this.client.group.advance(nextMs - Date.now());
      vi.setSystemTime(nextMs);
      this.end(({ expiresAtMs }) => expiresAtMs <= nextMs);
      this.note();
    }
    // Fake nodes know the time of their last command.
    await this.client.delete("/v1/kv/none");
  }

  private end(hasEnded: (lease: Lease) => boolean): void {
    for (const [id, lease] of this.leases) if (hasEnded(lease)) this.leases.delete(id);
    for (const [key, { lease }] of this.keys) if (lease !== null && hasEnded(lease)) this.keys.delete(key);
  }

  private note(): void {
    const { revision } = this.client.group;
    if (this.states.at(-1)?.revision === revision) return;
    this.states.push({ revision, timeMs: Date.now(), keys: new Map(this.keys) });
  }
}

/** @param minMs the shortest lifetime that the entries can have */
function expectState(entries: readonly Json[], { keys }: State, timeMs: number, minMs: number): void {
  expect(entries.map(({ key }) => key)).toEqual([...keys.keys()].sort());
  for (const entry of entries) {
    const { value, lease } = keys.get(String(entry["key"]))!;
    expect(entry).toMatchObject({ value, content_type: `text/x-${value}`, metadata: Number(value) });
    expect(["ttl_ms" in entry, "lease" in entry]).toEqual([lease !== null, typeof lease?.id === "string"]);
    if (lease === null) continue;
    expect(entry["ttl_ms"]).toBeLessThanOrEqual(lease.ttlMs);
    const startMs = lease.startsMs.findLast((one) => one <= timeMs)!;
    const leftMs = Math.max(minMs, startMs + lease.ttlMs - timeMs);
    // A later renewal hides the earlier ones.
    if (startMs === lease.startsMs.at(-1)) assert.equal(entry["ttl_ms"], leftMs);
    else assert.isAtLeast(Number(entry["ttl_ms"]), leftMs);
  }
}

const seeds = Array.from({ length: extent({ share: 8, all: 24 }) }, (_, at) => at + 1);

test.each(seeds)(
  "each moment of a random history is restored as it was: seed %i",
  { timeout: 60_000 },
  async (seed) => {
    vi.useFakeTimers({ toFake: ["Date"], now: 1_800_000_000_000 });
    const random = new Random(seed);
    const history = new History(random);
    const { client, states } = history;
    await history.wait(tickMs);
    await history.backUp(false);
    for (let step = 0; step < 60; step += 1) await history.step();
    await history.wait(tickMs);
    await history.backUp(false);
    for (const state of random.shuffle(states.slice(1, -1)).slice(0, 10)) {
      const endMs = states[states.indexOf(state) + 1]!.timeMs;
      if (state.revision >= client.group.compactRevision) {
        expectState(await client.entries("default", `?revision=${state.revision}`), state, state.timeMs, 1);
      }
      const byTime = endMs > state.timeMs && random.chance(0.5);
      const wantedMs = state.timeMs + random.below(Math.max(1, endMs - state.timeMs));
      const moment = byTime ? `time=${new Date(wantedMs).toISOString()}` : `revision=${state.revision}`;
      // The target has the state that was restored before.
      const answer = await client.post(`/v1/groups/default/restore?into=copy&exact=true&allow_empty=true&${moment}`);
      // A compaction may have come before the backup.
      if (history.isCompacted && (answer["error"] as Json | undefined)?.["code"] === "not_found") continue;
      expect(answer).toMatchObject({ revision: state.revision, expired: 0, verified: true });
      const timeMs = Date.parse(String(answer["time"]));
      expect(byTime ? timeMs === wantedMs : state.timeMs <= timeMs && timeMs <= endMs).toBe(true);
      expectState(await client.entries("copy"), state, timeMs, 1000);
    }
  },
);
