/** A Worker without a store, whose replicated rooms are backed up to a bucket. */

import { hash } from "node:crypto";
import { vi } from "vitest";
import { createApp } from "../../../../src/deployment/app.ts";
import { exitCodeOf } from "../../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../../src/tools/cli/program.ts";
import { Output } from "../../../../src/tools/cli/terminal/output.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { type Replica, type ReplicaNamespace, replicas, Replicated } from "../../../../src/index.ts";
import { stubOf } from "../../../../src/classes/caller/stub.ts";
import { scheduled } from "../../../../src/deployment/scheduled.ts";
import { FakeBucket } from "../../../store/backup/fake-bucket.ts";
import { Invocation } from "../../system/invocation.ts";
import { Actor } from "../../system/timeline.ts";
import { PlainNamespace } from "../fleet/plain-objects.ts";
import { placesOf } from "../map.ts";
import { World } from "../world.ts";

export const dayMs = 86_400_000;

export class PlainRoom {
  readonly #storage: DurableObjectStorage;

  constructor(ctx: DurableObjectState) {
    this.#storage = ctx.storage;
    ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS lines (text)");
  }

  clear(): Promise<void> {
    return this.#storage.deleteAll();
  }

  remind(): Promise<void> {
    return this.#storage.setAlarm(Date.now() + dayMs);
  }

  alarm(): void {}

  async say(text: string): Promise<void> {
    // The write belongs to a later turn of the call.
    await new Promise((resolve) => setTimeout(resolve, 5));
    this.#storage.sql.exec("INSERT INTO lines VALUES (?)", text);
  }

  lines(): unknown[] {
    return this.#storage.sql
      .exec("SELECT text FROM lines")
      .toArray()
      .map(({ text }) => text);
  }
}

export class Room extends Replicated {
  override onCreate(): void {
    this.sql.exec("CREATE TABLE lines (text)");
  }

  clear(): void {
    this.sql.exec("DELETE FROM lines");
  }

  remind(): void {
    this.schedule(dayMs, "clear");
  }

  mail(text: string): void {
    this.after({ queue: "MAIL", message: text });
  }

  say(text: string): void {
    this.sql.exec("INSERT INTO lines VALUES (?)", text);
  }

  lines(): unknown[] {
    return this.sql
      .exec("SELECT text FROM lines")
      .toArray()
      .map(({ text }) => text);
  }
}

export class Bucket {
  readonly calls: string[] = [];
  before: (call: string) => unknown = () => undefined;
  readonly fake = new FakeBucket((method, key) => {
    this.calls.push(`${method} ${key}`);
    return this.before(`${method} ${key}`);
  });
  readonly binding = this.fake.binding;

  fail(calls: RegExp | null): void {
    this.before = (call) => calls?.test(call) === true && Promise.reject(new Error("R2 is down"));
  }

  /** The groups that were exported since the last look. */
  exported(): string[] {
    return this.calls
      .splice(0)
      .flatMap((call) => /^put .*\/backups\/(.+)\/\d/.exec(call)?.[1] ?? [])
      .toSorted();
  }
}

interface Body {
  readonly status: number;
  readonly objects: { name: string | null; group: string; state: string }[];
  readonly next: string | null;
  readonly backups: { id: string; time: string }[];
  readonly saved: { id: string };
  readonly unrestored: { id: string } | null;
  readonly findings: { code: string; text: string }[];
}

export class Rooms extends World {
  readonly r2: Bucket;
  private readonly id: string;
  private readonly app = createApp();
  private readonly actor = new Actor(this.nameIsolate(placesOf("A")[0]));
  private env: Env;

  constructor(nodeClass: unknown, { bucket = new Bucket(), id = "first", vars = {} } = {}) {
    const own = { RAFT_BACKUPS: bucket.binding, RAFT_BACKUP_PLAN: { classes: ["ROOM"] }, ...vars };
    super({ seed: 1, map: "A", commitMs: 15, keepLeader: true, nodeClass: nodeClass as never, vars: own });
    this.timeline.isTracing = false;
    [this.r2, this.id] = [bucket, id];
    this.env = this.envOf(this.actor.name);
  }

  override envOf(from: string): Env {
    const { RAFT_NODE: ROOM, ...vars } = super.envOf(from);
    const idFromName = ROOM.idFromName.bind(ROOM);
    ROOM.idFromName = (name) =>
      Object.assign(idFromName(name), !/\/\w+$/.test(name) && { toString: () => hash("sha256", `${this.id} ${name}`) });
    return {
      ...vars,
      ROOM,
      PLAIN: new PlainNamespace(() => Promise.reject(new Error("not a node"))),
    } as unknown as Env;
  }

  room<Result>(name: string, call: (room: Replica<Room>) => Promise<Result>): Promise<Result> {
    return this.rooms((rooms) => call(rooms.get(name)));
  }

  rooms<Result>(call: (rooms: ReplicaNamespace<Room>) => Promise<Result>): Promise<Result> {
    return this.request(() =>
      call(replicas<Room>(Reflect.get(this.env, "ROOM") as DurableObjectNamespace<Room>, this.env)),
    );
  }

  withEnv<Result>(work: (env: Env) => Promise<Result>): Promise<Result> {
    return this.request(() => work(this.env));
  }

  /** The first attempt of a caller with `movingFrom`. */
  sayIfMoved(name: string): Promise<void> {
    return this.request(() => {
      const stub = stubOf(
        Reflect.get(this.env, "ROOM") as never,
        this.env,
        name,
        {},
        { route: (call) => call.send(true) },
      );
      return (stub as Replica<Room>).say("refused");
    });
  }

  async say(text: string, ...names: string[]): Promise<void> {
    for (const name of names) await this.room(name, (room) => room.say(text));
    await this.sleep(2000);
  }

  lines(name: string): Promise<unknown[]> {
    return this.room(name, (room) => room.lines());
  }

  async backUp(run = async (env: Env) => await scheduled({} as never, env, {} as never)): Promise<string[]> {
    await this.request(() => run(this.env));
    await this.sleep(2000);
    return this.r2.exported();
  }

  /** Later calls come from an isolate that knows no leader and no position. */
  replaceIsolate(): void {
    this.env = this.envOf(this.actor.name);
  }

  inWorker<Result>(work: (env: Env) => Promise<Result>): Promise<Result> {
    return this.request(() => work(this.env));
  }

  http(path: string, method = "GET", headers = {}): Promise<Body> {
    return this.request(async () => {
      const response = await this.app.fetch(new Request(`http://localhost/v1/${path}`, { method, headers }), this.env);
      return { ...(await response.json<Body>()), status: response.status };
    });
  }

  /** Returns the output, followed by the exit code. */
  async raftctl(line: string): Promise<string> {
    // A spy would put a scene's own `fetch` back at each later `restoreAllMocks`, also in other files.
    const { fetch: outer } = globalThis;
    using _ = { [Symbol.dispose]: () => void (globalThis.fetch = outer) };
    globalThis.fetch = (url, init) => this.request(async () => await this.app.fetch(new Request(url, init), this.env));
    using write = vi.spyOn(Output.prototype, "write").mockResolvedValue();
    using note = vi.spyOn(Output.prototype, "note").mockReturnValue();
    const words = `${line} --url http://localhost`.split(" ");
    const code = await this.request(() => createProgram().parseAsync(words, { from: "user" })).then(
      () => 0,
      exitCodeOf,
    );
    return [...[...write.mock.calls, ...note.mock.calls].map(([text]) => String(text)), `exit ${code}`].join("\n");
  }

  /** Deploys the variable to callers and nodes. */
  closeFor(maintenance: string): void {
    this.env = { ...this.env, RAFT_MAINTENANCE: maintenance };
    this.variables["RAFT_MAINTENANCE"] = maintenance;
    this.updateObjects("immediate");
  }

  async acceptEmpty(query = "all=true"): Promise<void> {
    await this.http(`objects/ROOM/accept-empty?${query}`, "POST");
  }

  restore(query: string): Promise<Body> {
    return this.http(`objects/ROOM/restore?${query}`, "POST");
  }

  async findings(): Promise<string[]> {
    return (await this.http("deployment/health")).findings.map(({ code }) => code);
  }

  private request<Result>(work: () => Promise<Result>): Promise<Result> {
    this.timeline.current = this.actor;
    return this.timeline.request.run(new Invocation(), work);
  }
}
