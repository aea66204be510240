/** A Worker with one class as a plain object and as wrapped ones, whose nodes a test can evict and cut off. */

import { DurableObject, WorkerEntrypoint } from "cloudflare:workers";
import { guardMove, moveTables, replicas, replicate, Replicated, type Wrapped } from "../../../src/index.ts";
import { type MailEnv, Script, Scripted, shared, type Step } from "./wrapped-classes.ts";
import { collectHeader } from "../../../src/classes/codec/claim.ts";
import { groupTarget } from "../../../src/group/base/target.ts";
import { finalResult } from "../../../src/classes/calls/collect.ts";
import { groupEnvironment } from "../../../src/group/client/binding-clients.ts";
import { write } from "../../../src/classes/calls/object-calls.ts";
import { callIdBytes } from "../../../src/classes/codec/call-codec.ts";

export interface Order {
  readonly on: "PLAIN" | "BARE" | "BASED" | ReminderBinding;
  readonly name: string;
  readonly action: string;
  readonly steps: readonly Step[];
}

type ReminderBinding = "PLAIN_REMINDER" | "WRAPPED_REMINDER" | "REPLICATED_REMINDER";
type Nodes = DurableObjectNamespace<Wrapped<Script> & { evict(): void }>;
type Env = MailEnv & { readonly PLAIN: DurableObjectNamespace<Plain> } & Record<Exclude<Order["on"], "PLAIN">, Nodes>;

const { mails } = shared;
const sightings: unknown[][] = [];

export class Mail extends WorkerEntrypoint {
  send(text: string): void {
    mails.push(text);
  }

  async ask(text: string): Promise<string> {
    mails.push(text);
    while (!shared.released.has(text)) await scheduler.wait(10);
    return text;
  }
}

export class Plain extends Scripted {
  constructor(ctx: DurableObjectState, env: Env) {
    if (ctx.id.name?.startsWith("moving") === true) guardMove(ctx);
    super(ctx, env);
  }

  move(name: string): Promise<void> {
    return moveTables(this.ctx, (this.env as Env).BASED, name);
  }
}

function withFaults(Base: ReturnType<typeof replicate>): typeof Base {
  return class extends Base {
    readonly #name = this.ctx.id.name ?? "";

    override fetch(request: Request): Promise<Response> {
      if (shared.cutOff.has(this.#name)) throw new Error("cut off");
      if (request.headers.has(collectHeader) && shared.unclaimed.has(this.#name.split("/")[0] ?? "")) {
        return super
          .fetch(request)
          .then((response) => response.bytes())
          .then(() => Promise.reject(new Error("lost")));
      }
      return super.fetch(request);
    }

    override async webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void> {
      if (!shared.cutOff.has(this.#name)) await super.webSocketMessage(socket, message);
    }

    override async alarm(info?: AlarmInvocationInfo): Promise<void> {
      if (!shared.cutOff.has(this.#name)) await super.alarm(info);
    }

    evict(): void {
      this.ctx.abort("evicted");
    }
  };
}

export class Bare extends withFaults(replicate(Script)) {}
export class Based extends withFaults(replicate(Scripted)) {}

/** Reports what its constructor and its handler see of the alarm. The handler always fails. */
function reminder(Base: typeof DurableObject<Env>) {
  return class extends Base {
    found: number | null = null;

    constructor(ctx: DurableObjectState, env: Env) {
      super(ctx, env);
      void ctx.blockConcurrencyWhile(async () => void (this.found = await ctx.storage.getAlarm()));
    }

    async run([step]: readonly Step[]): Promise<number | null> {
      if (step !== undefined) await this.ctx.storage.setAlarm(Date.now() + 2000);
      return await this.ctx.storage.getAlarm();
    }

    override async alarm(info?: AlarmInvocationInfo): Promise<void> {
      sightings.push([this.found, info?.scheduledTime, await this.ctx.storage.getAlarm()]);
      throw new Error("not yet");
    }

    evict(): void {
      this.ctx.abort("evicted");
    }
  };
}

export class PlainReminder extends reminder(DurableObject) {}
export class WrappedReminder extends withFaults(replicate(PlainReminder)) {}
export class ReplicatedReminder extends reminder(Replicated) {}

async function obey({ on, name, action, steps }: Order, env: Env): Promise<unknown> {
  const binding = env[on === "PLAIN" ? "BASED" : on];
  const objects = replicas(binding);
  const object = objects.get(objects.idFromName(name), { timeoutMs: 30_000 });
  const stub = on.startsWith("PLAIN") ? (env[on].getByName(name) as unknown as typeof object) : object;
  const evict = (node: string | null): Promise<unknown> => binding.getByName(`${name}/${node}`).evict().catch(String);
  const actions: Record<string, () => unknown> = {
    define: () => shared.setups.set(name, steps).size,
    call: () => stub.run(steps),
    together: () => Promise.all(steps.map((step) => stub.run([step]))),
    fetch: async () => {
      const response = await stub.fetch("http://object/", { method: "PUT", body: JSON.stringify(steps) });
      return [
        response.status,
        ...["x-method", "content-type"].map((one) => response.headers.get(one)),
        await response.text(),
      ];
    },
    events: async () => {
      const { body } = await stub.fetch("http://object/events", { method: "PUT", body: JSON.stringify(steps) });
      let text = "";
      try {
        for await (const chunk of body as ReadableStream<Uint8Array>) {
          text += new TextDecoder().decode(chunk);
          if (name.startsWith("leave")) break;
        }
      } catch (error) {
        text += String(error);
      }
      return text.split("\n");
    },
    twice: async () => {
      const target = groupTarget(groupEnvironment(binding, env), name, 30_000);
      const call = {
        method: "run",
        args: [steps],
        id: crypto.getRandomValues(new Uint8Array(callIdBytes)),
        keptMs: 60_000,
      };
      await write(target, call);
      return await finalResult(target, await write(target, call));
    },
    release: () => shared.released.add(name).size,
    loseResults: () => shared.unclaimed.add(name).size,
    status: () => object.$admin.status(),
    restore: async () => await object.$admin.restore(await objects.get("backup").$admin.export()),
    hasty: () => objects.get(name, { timeoutMs: 1500 }).run(steps),
    cutOffFollowers: async () => {
      const { leader } = await object.$admin.status();
      for (const node of ["n1", "n2", "n3"]) if (node !== leader) shared.cutOff.add(`${name}/${node}`);
    },
    direct: () => binding.getByName(name).fetch("http://object/"),
    evict: () =>
      on === "PLAIN_REMINDER" ? binding.getByName(name).evict() : Promise.all(["n1", "n2", "n3"].map(evict)),
    sightings: () => sightings,
    loseLeader: async () => {
      shared.cutOff.clear();
      const { leader } = await object.$admin.status();
      shared.cutOff.add(`${name}/${leader}`);
      await evict(leader);
    },
    isCutOff: () => shared.cutOff.has(`${name}/n1`),
    heal: () => shared.cutOff.clear(),
    mails: () => mails.toSorted(),
    clearMails: () => mails.splice(0),
    move: () => env.PLAIN.getByName(name).move(name),
    copy: async () => {
      const streamed = await new Response(await object.$admin.exportStream()).bytes();
      await objects.get("whole copy", { timeoutMs: 30_000 }).$admin.restore(await object.$admin.export());
      await objects.get("streamed copy", { timeoutMs: 30_000 }).$admin.restore(streamed);
    },
    unique: async () => {
      const id = objects.newUniqueId();
      await objects.get(id, { timeoutMs: 30_000 }).run(steps);
      return [id.toString(), await objects.get(objects.idFromString(id.toString())).run(steps)];
    },
    idText: () => object.id.toString(),
    byId: () => objects.get(objects.idFromString(name), { timeoutMs: 30_000 }).run(steps),
  };
  return await (actions[action] as () => unknown)();
}

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    return Response.json((await obey(await request.json(), env).catch(String)) ?? null);
  },
};
