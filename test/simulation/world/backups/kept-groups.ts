/** The three kinds of group behind one interface, each holding a set of texts, for the tests of what a bucket keeps. */

import { gunzipSync } from "node:zlib";
import { exactlyOnce, raftGroup, type StateMachine } from "../../../../src/index.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import { FakeBucket } from "../../../store/backup/fake-bucket.ts";
import { decode, encode, nodeClassOf } from "../machines/scene.ts";
import { inProject, play, type World } from "../world.ts";
import { Room, Rooms } from "./backed-up-rooms.ts";

export interface Kept {
  readonly world: World;
  readonly bucket: FakeBucket;
  /** Creates the group, also after its deletion. */
  create(name: string): Promise<unknown>;
  add(name: string, text: string): Promise<unknown>;
  remove(name: string, text: string): Promise<unknown>;
  delete(name: string): Promise<unknown>;
  read(name: string): Promise<readonly string[]>;
  /** Returns its error, or null. */
  trigger(): Promise<string | null>;
  /** Returns to the last backup. */
  restore(name: string): Promise<{ readonly status: number }>;
}

export const kinds = ["store", "class", "machine"] as const;

export class Guests extends Room {
  strike(text: string): void {
    this.sql.exec("DELETE FROM lines WHERE text = ?", text);
  }
}

function guestList(sql: Sql): StateMachine {
  sql.exec("CREATE TABLE IF NOT EXISTS lines (text TEXT PRIMARY KEY)");
  const statements = { "+": "INSERT INTO lines VALUES (?)", "-": "DELETE FROM lines WHERE text = ?" };
  return {
    tables: ["lines"],
    apply: (commands) =>
      commands.map(({ command }) => {
        const text = decode(command);
        sql.exec(statements[text[0] as "+" | "-"], text.slice(1));
        return encode("");
      }),
    query: () => encode(JSON.stringify(Array.from(sql.exec("SELECT text FROM lines"), ({ text }) => text))),
  };
}

class GuestLists extends Rooms {
  /** A node here has no `ctx.exports`, so it finds its peers by `RAFT_NODE`. */
  override envOf(from: string): Env {
    const env = super.envOf(from);
    return from.includes("/") ? { ...env, RAFT_NODE: Reflect.get(env, "ROOM") as Env["RAFT_NODE"] } : env;
  }
}

/** Plays a scene in a project with a bucket, whose plan has these fields and no list. */
export function withKept(
  kind: (typeof kinds)[number],
  plan: object,
  scene: (kept: Kept) => Promise<void>,
): Promise<void> {
  const vars = { RAFT_BACKUP_PLAN: plan };
  if (kind === "class") return play(new Rooms(Guests, { vars }), (world) => scene(objectsOf(world)));
  if (kind === "machine") {
    return play(
      new GuestLists(
        nodeClassOf((sql) => exactlyOnce(sql, guestList(sql))),
        { vars },
      ),
      (world) => scene(machinesOf(world)),
    );
  }
  const bucket = new FakeBucket();
  return inProject({ vars: { ...vars, RAFT_BACKUPS: bucket.binding } }, (world) => scene(groupsOf(world, bucket)));
}

function groupsOf(world: World, bucket: FakeBucket): Kept {
  const ask = async (method: string, path: string, sent = {}) => {
    const reply = await world.ask("weur", method, `groups/${path}`, sent);
    if (reply.status >= 300) throw new Error(`${method} ${path}: ${reply.text}`);
    return reply;
  };
  return {
    world,
    bucket,
    create: (name) => ask("PUT", `${name}?recreate=true`),
    add: (name, text) => ask("PUT", `${name}/kv/${text}`, { body: text }),
    remove: (name, text) => ask("DELETE", `${name}/kv/${text}`),
    delete: (name) => ask("DELETE", `${name}?confirm=${name}`),
    read: async (name) => (await ask("GET", `${name}/kv`)).text.match(/(?<="key":")[^"]+/g) ?? [],
    trigger: () => world.trigger(),
    restore: (name) => ask("POST", `${name}/restore?into=${name}&exact=true&allow_empty=true`),
  };
}

function common(world: Rooms): Pick<Kept, "world" | "bucket" | "trigger" | "restore"> {
  return {
    world,
    bucket: world.r2.fake,
    trigger: () => world.backUp().then(() => null, String),
    restore: (name) => world.restore(`name=${name}`),
  };
}

export function objectsOf(world: Rooms): Kept {
  return {
    ...common(world),
    create: (name) => world.room(name, (room) => room.$admin.create()),
    add: (name, text) => world.say(text, name),
    async remove(name, text) {
      await world.room(name, (room) => (room as unknown as { strike(text: string): Promise<void> }).strike(text));
      await world.sleep(2000);
    },
    delete: (name) => world.room(name, (room) => room.$admin.delete()),
    read: async (name) => (await world.lines(name)).map(String),
  };
}

function machinesOf(world: Rooms): Kept {
  const groupOf = (env: Env, name: string) => raftGroup(Reflect.get(env, "ROOM") as never, name, { env });
  const propose = async (name: string, command: string): Promise<void> => {
    await world.inWorker((env) => groupOf(env, name).propose(encode(command)));
    await world.sleep(2000);
  };
  return {
    ...common(world),
    create: (name) => world.inWorker((env) => groupOf(env, name).$admin.create()),
    add: (name, text) => propose(name, `+${text}`),
    remove: (name, text) => propose(name, `-${text}`),
    delete: (name) => world.inWorker((env) => groupOf(env, name).$admin.delete()),
    read: async (name) => JSON.parse(decode(await world.inWorker((env) => groupOf(env, name).query()))) as string[],
  };
}

/** All nodes of the group lose their storage. */
export function lose({ world }: Kept, name: string): void {
  for (const object of world.objects.values()) if (object.name.startsWith(`${name}/`)) object.wipe();
  if (world instanceof Rooms) world.replaceIsolate();
}

/** Returns the keys that have the text in their names, their metadata or their bytes, also if those are compressed. */
export function keysWith(bucket: FakeBucket, text: string): string[] {
  return bucket.keys.filter((key) => {
    const { bytes, customMetadata } = bucket.stored(key);
    const content = new TextDecoder("latin1").decode(key.endsWith(".gz") ? gunzipSync(bytes) : bytes);
    return [key, JSON.stringify(customMetadata), content].some((part) => part.includes(text));
  });
}
