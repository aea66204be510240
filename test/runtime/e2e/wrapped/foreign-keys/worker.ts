/** Tells a story of foreign keys to a plain or a wrapped object, and returns what it shows after each call. */

import { DurableObject } from "cloudflare:workers";
import { replicas, replicate } from "../../../../../src/index.ts";
import type { Call, Step, Story } from "./story.ts";

/** By the name of the object. */
const constructors = new Map<string, readonly Step[]>();
const distantMs = 4_000_000_000_000;

class Forum extends DurableObject {
  private timer: Promise<void> | undefined;

  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    for (const step of constructors.get(ctx.id.name ?? "") ?? []) void this.take(step);
  }

  async run(steps: readonly Step[]): Promise<void> {
    for (const step of steps) {
      const wait = this.take(step);
      if (wait !== undefined) await wait;
    }
  }

  /** Runs the steps in a timer that outlasts this call. */
  runInTimer(steps: readonly Step[]): void {
    this.timer = new Promise<void>((resolve) => void setTimeout(() => resolve(this.run(steps)), 1));
  }

  /** Runs the steps, and stays open while its caller makes another call. */
  async runAndWait(steps: readonly Step[], reached: () => Promise<void>): Promise<void> {
    await this.run(steps);
    await reached();
  }

  async join(): Promise<void> {
    await this.timer;
  }

  /** Deletes a new parent, and returns the pragma and the children that are left. */
  probe(): Record<string, SqlStorageValue> {
    const { sql } = this.ctx.storage;
    sql.exec(
      "INSERT INTO posts (user) VALUES (?)",
      sql.exec("INSERT INTO users (name) VALUES ('') RETURNING id").one()["id"],
    );
    sql.exec("DELETE FROM users WHERE id = (SELECT max(id) FROM users)");
    return { ...sql.exec("PRAGMA foreign_keys").one(), ...sql.exec("SELECT count(*) AS posts FROM posts").one() };
  }

  /** Without a handler, a plain object refuses `setAlarm`. */
  override alarm(): void {}

  reset(): void {
    this.ctx.abort("reset");
  }

  /** Returns a promise only for a wait. */
  private take(step: Step): Promise<unknown> | undefined {
    if (step === "timer") return scheduler.wait(1);
    if (step === "sync") return this.ctx.storage.sync();
    if (step === "unseen wait") return unseenWait();
    try {
      void Promise.resolve(this.use(step)).catch(() => undefined);
    } catch {
      // The story goes on, and its next probe shows what the error has left.
    }
    return undefined;
  }

  private use(step: Step): unknown {
    const { storage } = this.ctx;
    const uses: Partial<Record<Step, () => unknown>> = {
      put: () => storage.kv.put("key", 1),
      "refused put": () => storage.kv.put("key", Symbol("refused")),
      "empty put": () => storage.put({}),
      get: () => storage.kv.get("key"),
      delete: () => storage.kv.delete("key"),
      setAlarm: () => storage.setAlarm(distantMs),
      "refused setAlarm": () => storage.setAlarm(new Date(Number.NaN)),
      deleteAlarm: () => storage.deleteAlarm(),
      interval: () => setInterval(() => undefined, 1000),
    };
    return uses[step] === undefined ? storage.sql.exec(step).toArray() : uses[step]();
  }
}

/** The library can't see when a native stream resumes its reader. */
async function unseenWait(): Promise<void> {
  const { readable, writable } = new IdentityTransformStream();
  setTimeout(() => void writable.getWriter().close(), 2);
  await readable.getReader().read();
}

export class Plain extends Forum {}
export class Wrapped extends replicate(Forum) {}

interface Env {
  readonly plain: DurableObjectNamespace<Plain>;
  readonly wrapped: DurableObjectNamespace<Wrapped>;
}

async function make(open: () => DurableObjectStub<Plain>, { kind, steps }: Call): Promise<unknown> {
  let seen: unknown;
  if (kind === "call") await open().run(steps);
  if (kind === "waiting call") await open().runAndWait(steps, async () => void (seen = await open().probe()));
  if (kind === "timer") {
    await open().runInTimer(steps);
    await open().join();
  }
  if (kind === "restart") await Promise.allSettled([open().reset()]);
  return [seen, await open().probe()];
}

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request, env) {
    const { kind, name, story } = await request.json<{ kind: string; name: string; story: Story }>();
    constructors.set(name, story.construction);
    const open = (): DurableObjectStub<Plain> =>
      kind === "plain" ? env.plain.getByName(name) : replicas(env.wrapped).getByName(name, { timeoutMs: 40_000 });
    const seen = [`constructor: ${story.construction.join("; ")}`];
    for (const call of story.calls) {
      seen.push(`${call.kind}: ${call.steps.join("; ")} ${JSON.stringify(await make(open, call))}`);
    }
    return Response.json(seen);
  },
} satisfies ExportedHandler<Env>;
