/** One chat room as each kind of class, and on any release, in a world that deploys as Cloudflare does. */

import type { Env } from "../../../../src/support/settings/env.ts";
import * as present from "../../../../src/index.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { Invocation } from "../../system/invocation.ts";
import { type ClientSocket, ObjectSocket } from "../../system/socket.ts";
import { Actor } from "../../system/timeline.ts";
import { usualSettings, World } from "../world.ts";

export type Library = Pick<typeof present, "Replicated" | "replicate">;
type Caller = Pick<typeof present, "replicas">;

function replicatedRoom({ Replicated }: Library) {
  return class extends Replicated {
    static override readonly reads = ["lines"];

    override onCreate(): void {
      this.sql.exec("CREATE TABLE lines (text, ms)");
    }

    say(text: string): void {
      this.sql.exec("INSERT INTO lines VALUES (?, ?)", text, Date.now());
    }

    lines(): { text: string; ms: number }[] {
      return this.sql.exec<{ text: string; ms: number }>("SELECT * FROM lines").toArray();
    }

    ringIn(delayMs: number): void {
      this.schedule(delayMs, "say", "rang");
    }

    mail(text: string): void {
      // oxlint-disable-next-line unicorn/no-thenable
      this.after({ queue: "MAIL", message: text, then: "mailed" });
    }

    mailed({ ok }: { readonly ok: boolean }): void {
      this.say(ok ? "mailed" : "abandoned");
    }

    override onMessage(_: unknown, text: string): void {
      this.say(text);
    }
  };
}

export class PlainRoom {
  readonly #ctx: DurableObjectState;

  constructor(ctx: DurableObjectState) {
    this.#ctx = ctx;
    ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS lines (text, ms)");
  }

  say(text: string): void {
    this.#ctx.storage.sql.exec("INSERT INTO lines VALUES (?, ?)", text, Date.now());
  }

  lines(): unknown[] {
    return this.#ctx.storage.sql.exec("SELECT * FROM lines").toArray();
  }

  ringIn(delayMs: number): Promise<void> {
    return this.#ctx.storage.setAlarm(Date.now() + delayMs);
  }

  alarm(_info: AlarmInvocationInfo): void | Promise<void> {
    this.say("rang");
  }

  fetch(): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    this.#ctx.acceptWebSocket(server, ["guest"]);
    server.serializeAttachment({ field: "message" });
    return new Response(null, { status: 101, webSocket: client });
  }

  /** Stores a message only if the socket still has its tag and its attachment. */
  webSocketMessage(socket: WebSocket, json: string): void {
    const { field } = socket.deserializeAttachment() as { field: string };
    if (this.#ctx.getTags(socket).includes("guest")) this.say(String(Reflect.get(JSON.parse(json) as object, field)));
  }
}

type Room = InstanceType<ReturnType<typeof replicatedRoom>>;

export interface Kind {
  readonly name: string;
  readonly classOn: (library: Library) => unknown;
  readonly vars?: object;
}

export const replicated: Kind = { name: "a Replicated class", classOn: replicatedRoom };
export const wrapped: Kind = { name: "a wrapped class", classOn: ({ replicate }) => replicate(PlainRoom) };
export const kinds = [replicated, wrapped];

export interface Listener {
  readonly messages: readonly unknown[];
  readonly closes: readonly number[];
  send(json: object): void;
}

/** Records what a socket receives. */
export function listenTo(socket: ClientSocket): Listener {
  const [messages, closes] = [[] as unknown[], [] as number[]];
  socket.addEventListener("message", ({ data }) => messages.push(data));
  socket.addEventListener("close", ({ code }) => closes.push(code));
  return { messages, closes, send: (json: object) => socket.send(JSON.stringify(json)) };
}

export function deployClass(world: World, nodeClass: unknown): void {
  for (const one of [world, ...world.objects.values()]) one.nodeClass = nodeClass as never;
  world.updateObjects("deferred");
}

export function deployMaintenance(world: World, value: string, strategy: "deferred" | "immediate" = "immediate"): void {
  world.variables["RAFT_MAINTENANCE"] = value;
  world.updateObjects(strategy);
}

export class Chat extends World {
  /** The messages that the queue `MAIL` has taken. */
  readonly mails: unknown[] = [];
  /** If so, the queue never responds. */
  isMailDown = false;
  private readonly kind: Kind;
  private actor = new Actor(this.nameIsolate("eu"));
  /** The caller keeps its first variables, so only the nodes can enforce later ones. */
  private env: Env;

  constructor(kind: Kind, seed = 1, library: Library = present) {
    const vars = { RAFT_BACKUPS: fakeBucket(), ...kind.vars };
    super({ ...usualSettings, seed, nodeClass: kind.classOn(library) as never, vars });
    this.kind = kind;
    this.timeline.isTracing = false;
    this.variables["MAIL"] = {
      send: (text: unknown) => (this.isMailDown ? new Promise(() => {}) : Promise.resolve(this.mails.push(text))),
    };
    this.env = this.envOf(this.actor.name);
    Object.assign(globalThis, { WebSocket: ObjectSocket });
  }

  moveCaller(place: string): void {
    this.actor = new Actor(this.nameIsolate(place));
    this.env = this.envOf(this.actor.name);
  }

  room<Result>(call: (room: present.Replica<Room>) => Promise<Result>, caller: Caller = present): Promise<Result> {
    const rooms = caller.replicas<Room>(this.env.RAFT_NODE as never, this.env);
    this.timeline.current = this.actor;
    return this.timeline.request.run(new Invocation(), () => call(rooms.get("room")));
  }

  async texts(): Promise<string[]> {
    return (await this.room((room) => room.lines())).map(({ text }) => text);
  }

  async enter(caller: Caller = present): Promise<Listener> {
    const request = new Request("http://app.example/", { headers: { upgrade: "websocket" } });
    const { webSocket, status } = await this.room(
      (room) =>
        this.kind.classOn === replicatedRoom
          ? room.connect(request, { topics: ["all"] })
          : room.fetch(request.url, { headers: { upgrade: "websocket" } }),
      caller,
    );
    if (status !== 101) throw new Error(`no WebSocket: ${status}`);
    return listenTo(webSocket as unknown as ClientSocket);
  }

  /** Waits until all nodes are out of memory. */
  async hibernate(): Promise<void> {
    do await this.sleep(5000);
    while (![...this.objects.values()].every((object) => object.evict()));
  }
}
