/** Many rooms, with the steps that their callers and their operator take. */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { BackupCatalog } from "../../../../src/group/backups/catalog.ts";
import { replicas } from "../../../../src/index.ts";
import { groupOf } from "../../../../src/classes/calls/object-names.ts";
import { decodeValue } from "../../../../src/classes/codec/values.ts";
import { valuesTable } from "../../../../src/classes/tables/stored-values.ts";
import { decodeExport } from "../../../../src/classes/transfer/export-format.ts";
import { contentOf } from "../../../../src/classes/transfer/table-import.ts";
import type { TransferPage } from "../../../../src/classes/transfer/table-pages.ts";
import { scheduled } from "../../../../src/deployment/scheduled.ts";
import { epochMs } from "../../system/timeline.ts";
import { maps } from "../map.ts";
import { RoomsWorld, type RoomsEnv, type Version } from "./rooms-world.ts";
import { type Content, Ledger } from "./room.ts";

export interface Room {
  readonly id: DurableObjectId;
  readonly group: string;
  readonly alarmMs: number | null;
  readonly ledger: Ledger;
}

const initialLines = 20;
const writesPerCaller = 2;
const nextYearMs = epochMs + 365 * 86_400_000;
/** A rollout takes this long for any number of rooms, so a larger fleet also has more traffic. */
const rolloutMs = 600_000;
const outage = { fromMs: 240_000, forMs: 120_000 };
/** About the time of a move. Calls, restarts and the outage are drawn within it, so that they meet each of its steps. */
const raceMs = 2000;
const operatorLanes = 25;

/** Each step throws if a promise is broken. */
export class Fleet extends RoomsWorld {
  readonly rooms: Room[] = [];
  /** The calls of the rollouts. Only a restart, or an outage of the plain object's own region, explains a failure. */
  readonly calls = { acknowledged: 0, failedInOutage: 0, failedAtRestart: 0, unexplained: [] as string[] };

  /** A tenth of the rooms have unique ids, three tenths have names whose groups are hashes, and a third have an alarm. */
  async populate(count: number): Promise<void> {
    const old = await this.request("plain", (env) => Promise.resolve(env.OLD_ROOM));
    for (let at = 0; at < count; at += 1) {
      const name = at % 10 < 3 ? `room:${at}` : `room-${at}`;
      const id = at % 10 === 3 ? old.idFromString(hash("sha256", name)) : old.idFromName(name);
      const alarmMs = at % 3 === 0 ? nextYearMs + at : null;
      this.rooms.push({ id, group: await groupOf(id.name ?? String(id)), alarmMs, ledger: new Ledger(name) });
    }
    await inLanes(this.rooms, async (room) => {
      const { id, alarmMs } = room;
      await this.say(room, "plain", initialLines);
      if (alarmMs !== null) await this.request("plain", (env) => env.OLD_ROOM.get(id).remindAt(alarmMs));
    });
  }

  async say({ id, ledger }: Room, version: Version, count = 1): Promise<void> {
    const lines = Array.from({ length: count }, () => ledger.newLine());
    const receipt = await this.request(version, async (env) =>
      version === "plain"
        ? await env.OLD_ROOM.get(id).say(...lines)
        : await moving(env)
            .get(id)
            .say(...lines),
    );
    assert.equal(receipt.id, String(id), "ctx.id has changed");
    ledger.acknowledge(lines, receipt.position);
  }

  /** Deploys a version room by room, through an outage. So many of the rooms have a caller of each version at that time. */
  async rollOut(from: Version, to: Version, busyPercent: number): Promise<void> {
    const visits = this.random.shuffle(this.rooms).map(async (room, at) => {
      await this.sleep((at * rolloutMs) / this.rooms.length);
      const objects = [this.plainObjectOf(String(room.id)), ...this.nodesOf(room.group)];
      const isBusy = (at * busyPercent) % 100 < busyPercent;
      const restarts = at % 3 === 0;
      // The platform can restart an object that already has the new version, which interrupts its move.
      if (!restarts || at % 2 === 0) for (const name of objects) this.deployOn(name, to);
      await Promise.all([
        ...(restarts ? objects : []).map((name) => this.race().then(() => this.deployOn(name, to))),
        ...(isBusy ? [from, to] : []).map((version) => this.visit(room, version, restarts)),
      ]);
    });
    await Promise.all([...visits, this.loseRegion()]);
  }

  /** The manual's loop over all rooms. */
  sweep(version: "in" | "back"): Promise<void> {
    return inLanes(this.rooms, async ({ id }) => {
      const side = await this.request(version, (env) =>
        id.name === undefined ? moving(env).move(id, { isUnique: true }) : moving(env).move(id.name),
      );
      assert.equal(side, version === "in" ? "replicated" : "plain");
    });
  }

  triggerIn(version: Version): Promise<void> {
    return this.request(version, async (env) => await scheduled({} as never, env, {} as never), "eu");
  }

  /** Fires the cron trigger until no room is waiting for its backup. Returns the number of triggers. */
  async backUp(version: Version): Promise<number> {
    for (let triggers = 1; ; triggers += 1) {
      await this.triggerIn(version);
      if ((await this.withCatalog((catalog) => catalog.notices(1))).length === 0) return triggers;
      assert(triggers < 2 + this.rooms.length / 500, "the backups don't catch up");
    }
  }

  /** Checks the newest backup of each room, and that the catalog lists exactly these rooms. */
  async checkBackups(): Promise<void> {
    const listed = await this.withCatalog((catalog) => catalog.entries(Infinity));
    const entries = new Map(listed.map(([, entry]) => [entry.name, entry]));
    assert.equal(listed.length, this.rooms.length, "the catalog lists each room once");
    await inLanes(this.rooms, async ({ id, group, ledger }) => {
      const backup = entries.get(id.name ?? String(id))?.lastBackup ?? assert.fail(`${group} has no backup`);
      const stored = await this.withCatalog((catalog) => this.bucket.get(catalog.backupKey(group, backup)));
      ledger.check(await contentOfExport(new Uint8Array(await stored!.arrayBuffer())), "its backup");
    });
  }

  /** Deploys the Worker without the library, and reads each room. */
  checkPlain(): Promise<void> {
    return inLanes(this.rooms, async ({ id, group, alarmMs, ledger }) => {
      this.deployOn(this.plainObjectOf(String(id)), "plain");
      const content = await this.request("plain", async (env) => await env.OLD_ROOM.get(id).content());
      ledger.check(content, "the plain object");
      assert.equal(content.alarmMs, alarmMs, `the alarm of ${group} has changed`);
    });
  }

  /** The calls and alarms that all objects of these rooms have had. */
  requestsOf(rooms: readonly Room[]): number {
    return rooms
      .flatMap(({ id, group }) => [this.plainObjectOf(String(id)), ...this.nodesOf(group)])
      .reduce((sum, name) => sum + this.object(name).requests, 0);
  }

  withCatalog<Result>(work: (catalog: BackupCatalog) => Promise<Result>): Promise<Result> {
    return this.request("in", (env) => work(BackupCatalog.of(this.bucket, env.SAFE_ROOM as never)));
  }

  private async visit(room: Room, version: Version, restarts: boolean): Promise<void> {
    const { calls, network } = this;
    const isCutOff = (): boolean => network.faults.has(this.placeOf(this.plainObjectOf(String(room.id))));
    for (let write = 0; write < writesPerCaller; write += 1) {
      await this.race();
      const wasDown = isCutOff();
      try {
        await this.say(room, version);
        calls.acknowledged += 1;
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error;
        if (wasDown || isCutOff()) calls.failedInOutage += 1;
        else if (restarts) calls.failedAtRestart += 1;
        else {
          calls.unexplained.push(`${room.group}, from "${version}" at ${Math.round(this.nowMs)} ms: ${String(error)}`);
        }
      }
    }
  }

  private async loseRegion(): Promise<void> {
    await this.sleep(outage.fromMs);
    await this.race();
    this.network.faults.set(maps.A[(this.settings.seed + 2) % 3]!, "down");
    await this.sleep(outage.forMs);
    this.network.faults.clear();
  }

  private race(): Promise<void> {
    return this.sleep(this.random.next() * raceMs);
  }
}

const moving = (env: RoomsEnv) => replicas(env.SAFE_ROOM, env).movingFrom(env.OLD_ROOM);

export async function inLanes(rooms: readonly Room[], work: (room: Room) => Promise<void>): Promise<void> {
  const waiting = rooms.values();
  const lane = async (): Promise<void> => {
    for (const room of waiting) await work(room);
  };
  await Promise.all(Array.from({ length: operatorLanes }, lane));
}

async function contentOfExport(bytes: Uint8Array): Promise<Content> {
  const pages: TransferPage[] = [];
  for await (const page of decodeExport(bytes, () => {})) pages.push(page);
  const column = (table: string, name: string): unknown[] =>
    pages
      .filter((page) => page.table === table)
      .flatMap((page) => contentOf(page).rows.map((row) => row[page.columns.indexOf(name)]));
  const [count] = column(valuesTable, "value").map((value) => decodeValue(new Uint8Array(value as ArrayBuffer)));
  return { lines: column("lines", "text") as string[], count: count as number | undefined };
}
