/** Serves a room as a plain object and as a wrapped one, at `/KIND/NAME/COMMAND`. */

import { type ReplicaOptions, replicas, replicate } from "../../../../../src/index.ts";
import { internalPath, objectName } from "../../../../../src/node/protocol/calls.ts";
import { erasingStep } from "../../../../harness/erasing-step.ts";
import { raceTables } from "./racer.ts";
import { alarmRuns, Room, type Stored, waits } from "./room.ts";
import { type Exchange, nodes } from "./story.ts";

/** By room, the node that takes no new requests. Its open connections stay. */
const shutNodes = new Map<string, unknown>();

/** A bound for a signal that has no effect. */
const ignoredMs = 20_000;

export class PlainRoom extends Room {
  crash(): void {
    this.ctx.abort("crash");
  }

  /** Stands in for point-in-time recovery, which workerd does not have. */
  async load({ journal, values, tables, alarm }: Stored): Promise<void> {
    const { storage } = this.ctx;
    await storage.deleteAll();
    for (const line of journal) this.write(line);
    for (const [key, value] of values) storage.kv.put(key, value ?? undefined);
    storage.sql.exec(raceTables);
    for (const [table, rows] of Object.entries(tables)) {
      for (const row of rows) storage.sql.exec(`INSERT INTO ${table} VALUES (?)`, row);
    }
    await (alarm === null ? storage.deleteAlarm() : storage.setAlarm(alarm));
  }
}

export class WrappedRoom extends replicate(Room) {
  crash(): void {
    this.ctx.abort("crash");
  }

  override async fetch(request: Request): Promise<Response> {
    const [room = "", node] = this.ctx.id.name?.split("/") ?? [];
    return shutNodes.get(room) === node ? new Response(null, { status: 503 }) : await super.fetch(request);
  }
}

interface Env {
  readonly PLAIN: DurableObjectNamespace<PlainRoom>;
  readonly WRAPPED: DurableObjectNamespace<WrappedRoom>;
}

interface Pages {
  nextPage(length: number): Promise<{ page: number }>;
}

interface Subject {
  readonly namespace: Env["PLAIN"];
  readonly stub: { fetch(request: Request): Promise<Response> };
  /** The Durable Objects behind the stub. */
  readonly objects: readonly { crash(): Promise<void> }[];
  /** Returns another stub. That of a wrapped room loses the first response with a page, after `meanwhile` has run. */
  open(options: ReplicaOptions, meanwhile?: () => Promise<unknown>): Pages;
  backUp(): Promise<Response>;
  restore(backup: Request): Promise<unknown>;
}

function plain(env: Env, name: string): Subject {
  const stub = env.PLAIN.getByName(name);
  return {
    stub,
    namespace: env.PLAIN,
    objects: [stub],
    open: () => env.PLAIN.getByName(name),
    backUp: async () => Response.json(await stub.state()),
    restore: async (backup) => {
      await stub.load(await backup.json<Stored>());
      await stub.crash().catch(String);
    },
  };
}

function wrapped(env: Env, name: string): Subject {
  const stub = replicas(env.WRAPPED).getByName(name, { timeoutMs: 40_000 });
  return {
    stub,
    namespace: replicas(env.WRAPPED) as unknown as Env["PLAIN"],
    objects: nodes.map((node) => env.WRAPPED.getByName(objectName(name, node))),
    open: (options, meanwhile) =>
      replicas(meanwhile ? losingPage(env.WRAPPED, meanwhile) : env.WRAPPED).getByName(name, {
        ...options,
        timeoutMs: 40_000,
      }),
    backUp: async () => new Response(await stub.$admin.export()),
    restore: async (backup) => await stub.$admin.restore(await backup.bytes()),
  };
}

function losingPage(namespace: Env["WRAPPED"], meanwhile: () => Promise<unknown>): Env["WRAPPED"] {
  let isLost = false;
  const getByName = (name: string) => ({
    async fetch(input: RequestInfo, init?: RequestInit): Promise<Response> {
      const response = await namespace.getByName(name).fetch(input, init);
      if (isLost || !response.ok || !response.url.endsWith(internalPath.propose)) return response;
      isLost = true;
      await Promise.all([response.arrayBuffer(), meanwhile()]);
      throw Object.assign(new Error("Network connection lost."), { retryable: true });
    },
  });
  const idFromName = (name: string): DurableObjectId => namespace.idFromName(name);
  return { getByName, idFromName, idFromString: (text: string) => namespace.idFromString(text) } as never;
}

/** Returns how often the room has run a call whose response is lost. The call may fail as interrupted if other results follow it. */
async function lostResponse(subject: Subject, length: number, others: number): Promise<number> {
  const stub = subject.open({});
  let made = 0;
  const meanwhile = async (): Promise<void> => {
    for (; made < others; made += 1) await stub.nextPage(length);
  };
  const { page: before } = await stub.nextPage(0);
  await subject
    .open({}, meanwhile)
    .nextPage(length)
    .catch((error: unknown) => {
      if (others === 0 || !("interrupted" in (error as Error))) throw error;
    });
  return (await stub.nextPage(0)).page - before - made - 1;
}

async function callByName(subject: Subject, names: readonly string[], options: ReplicaOptions): Promise<string[]> {
  const outcomes: string[] = [];
  for (const name of names) {
    const method = Reflect.get(subject.open(options), name) as (argument: unknown) => Promise<unknown>;
    const outcome = await method(erasingStep).then(() => "returned", String);
    outcomes.push(`${name}: ${/no method|does not implement/.test(outcome) ? "missing" : outcome}`);
  }
  return outcomes;
}

/** Returns when the object has finished its work and left the memory. Its sockets stay. */
async function evict(object: object): Promise<void> {
  // The bundler would try to resolve a literal.
  const module = "workerd:unsafe";
  const unsafe = (await import(module)) as { default: { evict(object: object, options: object): Promise<void> } };
  await unsafe.default.evict(object, { webSockets: "hibernate" }).catch((error: unknown) => {
    if (!String(error).includes("not currently running")) throw error;
  });
}

/** Returns the name of the error with which a request ends whose caller gives up while the room waits. */
async function giveUp({ stub }: Subject, label: string): Promise<string> {
  const caller = new AbortController();
  const outcome = stub.fetch(new Request(`http://room/slow?label=${label}`, { signal: caller.signal })).then(
    (response) => response.text(),
    (error: unknown) => (error as Error).name,
  );
  while (waits.get(label) !== "waiting") await scheduler.wait(5);
  caller.abort();
  const timer = setTimeout(() => waits.set(label, "released"), ignoredMs);
  return await outcome.finally(() => {
    clearTimeout(timer);
    waits.set(label, "released");
  });
}

/** Reaches the room in each way that its namespace offers. The texts of ids differ between namespaces, so it only compares them. */
async function reach({ namespace }: Subject, name: string): Promise<unknown> {
  const [id, unique] = [namespace.idFromName(name), namespace.newUniqueId()];
  const stubs = [namespace.getByName(name), namespace.get(id, { locationHint: "weur" })];
  const texts = await Promise.all(
    [...stubs, namespace.get(namespace.idFromString(id.toString()))].map((stub) => stub.identity()),
  );
  return {
    stubs: [...stubs, namespace.get(unique)].map((stub) => [stub.name, stub.id.name, stub.id.equals(id)]),
    areSame: texts.map((text) => text === id.toString()),
    isParsed: namespace.idFromString(unique.toString()).equals(unique),
  };
}

/** Any other command is a method of the room. */
async function run(subject: Subject, name: string, command: string, request: Request): Promise<unknown> {
  if (command === "restore") return await subject.restore(request);
  const args = await request.json<unknown[]>();
  if (command === "alarmRun") return alarmRuns.get(args[0] as string);
  if (command === "giveUp") return await giveUp(subject, args[0] as string);
  if (command === "reach") return await reach(subject, name);
  if (command === "lostResponse") return await lostResponse(subject, args[0] as number, args[1] as number);
  if (command === "byName") return await callByName(subject, args[0] as string[], { consistency: args[1] as "stale" });
  if (command === "wait") return waits.get(args[0] as string);
  if (command === "release") return void waits.set(args[0] as string, "released");
  if (command === "shut") return void shutNodes.set(name, args[0]);
  if (command === "evict") return await Promise.all(subject.objects.map(evict));
  if (command === "crash") return await Promise.all(subject.objects.map((object) => object.crash().catch(String)));
  return await (Reflect.get(subject.stub, command) as (...args: unknown[]) => Promise<unknown>)(...args);
}

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    const { pathname } = new URL(request.url);
    const [, kind, name = "", command = ""] = pathname.split("/");
    const subject = (kind === "plain" ? plain : wrapped)(env, name);
    if (command === "backUp") return await subject.backUp();
    if (command === "upload") {
      const { length, body } = await request.json<Exchange>();
      return await subject.stub.fetch(
        new Request(`http://room/upload?body=${body}`, { method: "PUT", body: "x".repeat(length) }),
      );
    }
    if (command === "join") return await subject.stub.fetch(request);
    return await run(subject, name, command, request).then(
      (result) => Response.json(result ?? null),
      (error: unknown) => new Response((error as Error).message, { status: 500 }),
    );
  },
};
