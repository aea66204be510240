/** Customers in a group of each kind, with a search for them in all bytes that the nodes store. */

import { replicas } from "../../../../src/classes/caller/replicas.ts";
import type { Replicated } from "../../../../src/classes/replicated.ts";
import * as today from "../../../../src/index.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import { loadRelease, loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { tablesWith } from "../../../harness/stored-text.ts";
import { Invocation } from "../../system/invocation.ts";
import type { StoredObject } from "../../system/object.ts";
import { Actor } from "../../system/timeline.ts";
import { decode, encode, type NodeClass, nodeClassOf } from "../machines/scene.ts";
import type { World } from "../world.ts";

export type Library = Pick<typeof today, "exactlyOnce" | "KeyValueNode" | "Replicated" | "ReplicatedObject">;

export const libraries = {
  today: today as Library,
  previous: {
    ...(await loadRelease(previousRelease, "expiry")),
    ...(await loadReplicated(previousRelease)),
  } as unknown as Library,
};

/** The calls of an application. Each passes the customer's name wherever a program would: as a key, value, result or message. */
export interface Customers {
  add(name: string): Promise<unknown>;
  remove(name: string): Promise<unknown>;
  list(): Promise<readonly string[]>;
}

export interface Kind {
  readonly group: string;
  nodeClass(library: Library): NodeClass;
  open(world: World): Customers;
}

/** Serves a request in a new isolate. */
export function inRequest<Value>(world: World, work: (env: Env) => Promise<Value>): Promise<Value> {
  const { timeline } = world;
  const name = world.nameIsolate("@weur");
  const run = (): Promise<Value> => timeline.request.run(new Invocation(), () => work(world.envOf(name)));
  return new Promise<Value>((resolve) => timeline.after(0, new Actor(name), () => resolve(run()))).finally(() =>
    world.sleep(0),
  );
}

const store: Kind = {
  group: "default",
  nodeClass: ({ KeyValueNode }) => KeyValueNode,
  open(world) {
    let calls = 0;
    const ask = async (method: string, path: string, operations?: object[]) => {
      // Numbered keys share a row, and others have their own.
      const key = world.random.pick([`client-${(calls += 1)}`, `key${calls}`]);
      const sent = operations && {
        body: `{"then":${JSON.stringify(operations)}}`,
        headers: { "idempotency-key": key },
      };
      const reply = await world.ask("weur", method, path, sent);
      if (reply.status >= 300) throw new Error(reply.text);
      return reply.json as { items: { key: string }[] };
    };
    return {
      add: (name) => ask("POST", "txn", [{ put: { key: name, value: name } }, { get: { key: name } }]),
      remove: (name) => ask("POST", "txn", [{ delete: { key: name, previous: true } }]),
      list: async () => (await ask("GET", "kv?limit=1000")).items.map(({ key }) => key),
    };
  },
};

function shopOver(base: typeof Replicated) {
  return class Shop extends base {
    static override reads = ["list"];

    override onCreate(): void {
      this.sql.exec("CREATE TABLE customers (name TEXT PRIMARY KEY)");
    }

    add(name: string): string {
      this.sql.exec("INSERT INTO customers VALUES (?)", name);
      return name;
    }

    remove(name: string): string {
      this.sql.exec("DELETE FROM customers WHERE name = ?", name);
      this.send("left", name);
      return name;
    }

    list(): string[] {
      return Array.from(this.sql.exec<{ name: string }>("SELECT name FROM customers"), ({ name }) => name);
    }
  };
}

const object: Kind = {
  group: "shop",
  nodeClass: (library) => shopOver(library.Replicated) as unknown as NodeClass,
  open(world) {
    type Shop = InstanceType<ReturnType<typeof shopOver>>;
    const shop = (env: Env) => replicas(env.RAFT_NODE as unknown as DurableObjectNamespace<Shop>, env).get("shop");
    return {
      add: (name) => inRequest(world, async (env) => await shop(env).add(name)),
      remove: (name) => inRequest(world, async (env) => await shop(env).remove(name)),
      list: () => inRequest(world, async (env) => await shop(env).list()),
    };
  },
};

/** A command is a name after `+` or `-`. The hook throws for any other, so no command of the library may reach it. */
function register(sql: Sql): StateMachine {
  sql.exec("CREATE TABLE IF NOT EXISTS customers (name TEXT PRIMARY KEY)");
  const parse = (command: Uint8Array) => JSON.parse(decode(command)) as [string, string];
  return {
    workOf: (command) => parse(command).length,
    apply: (commands) =>
      commands.map(({ command }) => {
        const [sign, name] = parse(command);
        sql.exec(sign === "+" ? "INSERT INTO customers VALUES (?)" : "DELETE FROM customers WHERE name = ?", name);
        return encode(name);
      }),
    query: () => encode(JSON.stringify(Array.from(sql.exec("SELECT name FROM customers"), ({ name }) => name))),
  };
}

const machine: Kind = {
  group: "register",
  nodeClass: ({ exactlyOnce, ReplicatedObject }) =>
    nodeClassOf((sql) => exactlyOnce(sql, register(sql)), ReplicatedObject),
  open(world) {
    const group = (env: Env) => today.raftGroup(env.RAFT_NODE, "register", { env });
    const propose = (...command: string[]) => {
      const options = world.random.chance(0.5) ? { key: command.join() } : {};
      return inRequest(world, (env) => group(env).propose(encode(JSON.stringify(command)), options));
    };
    return {
      add: (name) => propose("+", name),
      remove: (name) => propose("-", name),
      list: async () => JSON.parse(decode(await inRequest(world, (env) => group(env).query()))) as string[],
    };
  },
};

export const kinds = { store, object, machine };

/** Returns the tables of all objects that have this text, as `object table`. */
export function placesOf(world: World, text: string): string[] {
  const inObject = ({ name, sql }: StoredObject): string[] => tablesWith(sql, text).map((table) => `${name} ${table}`);
  return [...world.objects.values()].flatMap(inObject);
}
