/** Runs the same code in a plain object, a wrapped one and one that extends `Replicated`. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-argument, typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return

import { DurableObject, env as workerEnv, RpcStub, RpcTarget } from "cloudflare:workers";
import { Replicated, replicas, replicate } from "../../../../../src/index.ts";
import { type Place, putAt } from "../../../../harness/places.ts";
import type { Loose } from "../../wrapped/twins/desk.ts";

/** What has reached the outside from a target. */
let heard = 0;
const savedBucket: unknown = (workerEnv as Loose).bucket;

class Sender extends RpcTarget {
  send(): void {
    heard += 1;
  }
}

const bindings: Record<string, (self: Loose) => unknown> = {
  data: () => ({ name: "bucket" }),
  bucket: ({ env }) => env.bucket,
  savedBucket: () => savedBucket,
  kv: ({ env }) => env.kv,
  namespace: ({ env }) => env.plain,
  stub: ({ env }) => env.plain.getByName("other"),
  upload: ({ env }) => env.bucket.resumeMultipartUpload("key", "id"),
  env: ({ env }) => env,
};

const positions: Record<string, (self: Loose, value: unknown) => unknown> = {
  result: (_, value) => value,
  put: ({ ctx }, value) => ctx.storage.put("a", value),
  putAll: ({ ctx }, value) => ctx.storage.put({ a: value }),
  kvPut: ({ ctx }, value) => ctx.storage.kv.put("a", value),
  putInInstance: ({ ctx }, value) =>
    ctx.storage.kv.put(
      "a",
      new (class Holder {
        readonly value = value;
      })(),
    ),
  argument: (self, value) => {
    const call = self.other().take(value);
    return self instanceof Replicated ? undefined : call;
  },
  attachment: ({ ctx }, value) => {
    const socket = new WebSocketPair()[1];
    ctx.acceptWebSocket(socket);
    socket.serializeAttachment(value);
  },
  schedule: (self, value) => self.schedule(60_000, "take", value),
  // Only the copying of the arguments matters, so any binding will do.
  message: (self, value) => self.after({ service: "bucket", call: "head", args: ["key", value], withinMs: 0 }),
  effect: (self, value) => self.after({ object: "own", name: "other", call: "take", args: [value] }),
  send: (self, value) => self.send("topic", { value }),
};

const stubUses: Record<string, () => unknown> = {
  target: () => new Sender().send(),
  stub: () => new RpcStub(new Sender()).send(),
  duplicate: () => new RpcStub(new Sender()).dup().send(),
  object: () => (new RpcStub({ send: () => new Sender().send() } as never) as Loose).send(),
  function: () => new RpcStub(() => 0)().then(String),
};

const erasures: Record<string, (storage: Loose) => unknown> = {
  handle: (storage) => storage.transaction((open: Loose) => caught(() => open.deleteAll())),
  storage: (storage) => storage.transaction(() => caught(() => storage.deleteAll())),
  nested: (storage) => storage.transaction(() => storage.transaction(() => caught(() => storage.deleteAll()))),
  uncaught: (storage) => caught(() => storage.transaction(() => storage.deleteAll())),
  sync: (storage) => storage.transactionSync(() => [caught(() => storage.deleteAll())])[0],
  afterwards: async (storage) => {
    await storage.transaction(() => storage.get("a"));
    storage.transactionSync(() => 0);
    return await caught(() => storage.deleteAll());
  },
};

async function caught(work: () => unknown): Promise<unknown> {
  try {
    return { value: (await work()) ?? null };
  } catch (error) {
    return { error: (error as Error).message };
  }
}

function withMethods(Base: Loose, other: (env: Loose) => unknown): Loose {
  return class extends Base {
    readonly firstName = this["ctx"].id.name;
    readonly numbers: number[] = [];

    other(): unknown {
      return other(this["env"]);
    }

    take(): void {}

    place(binding: string, position: string, path: readonly Place[]): unknown {
      return positions[position]!(this, putAt(bindings[binding]!(this), path));
    }

    async useStub(use: string): Promise<void> {
      this["ctx"].storage.kv.put("paid", true);
      await caught(stubUses[use]!);
    }

    async erase(way: string): Promise<unknown> {
      const { storage } = this["ctx"];
      storage.kv.put("a", 1);
      return [await erasures[way]!(storage), storage.kv.get("a") ?? null];
    }

    names(): unknown {
      return [this.firstName, this["ctx"].id.name];
    }

    add(number: number): readonly number[] {
      this["ctx"].storage.kv.put("last", number);
      return number < 0 ? this.numbers : [this.numbers.push(number)];
    }
  };
}

export class Plain extends withMethods(DurableObject, (env) => env.plain.getByName("other")) {}
export class Wrapped extends replicate(withMethods(DurableObject, (env) => replicas(env.wrapped).get("other"))) {}
export class Own extends withMethods(Replicated, (env) => replicas(env.own).get("other")) {}

/** Reads its name only where no call could send it. */
export class Quiet extends Replicated {
  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE names (name)");
  }

  tell(name: string): void {
    this.after({ object: "quiet", name, call: "start" });
  }

  start(): void {
    this.schedule(0, "note");
  }

  note(): void {
    this.sql.exec("INSERT INTO names VALUES (?)", this.ctx.id.name);
  }

  noted(): unknown {
    return [...this.sql.exec("SELECT name FROM names").raw()].flat();
  }

  protected override onRequest(): Response {
    return Response.json(this.ctx.id.name);
  }
}

const stories: Record<string, (get: (name: string) => Loose, ...args: Loose[]) => unknown> = {
  call: (get, name, method, ...args) => get(name)[method](...args),
  heard: () => heard,
  request: async (get, name) => await (await get(name).fetch("http://object/")).json(),
  copy: async (get, from, to) => await get(to).$admin.restore(await get(from).$admin.export()),
  addAll: async (get, name, length) => {
    const stub = get(name);
    await Promise.all(Array.from({ length }, (_, number) => stub.add(number)));
    return await stub.add(-1);
  },
};

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Loose): Promise<Response> {
    const [twin = "", story = "", ...args] = await request.json<string[]>();
    const get = (name: string): unknown =>
      twin === "plain" ? env.plain.getByName(name) : replicas(env[twin]).get(name, { timeoutMs: 40_000 });
    return Response.json(
      await caught(async () => JSON.parse(JSON.stringify([await stories[story]!(get, ...args)]))[0]),
    );
  },
};
