/** Runs the code of a race in a room, and traces each outcome in the order of their arrival. */

import type { Owner, Use } from "./members.ts";
import type { Code, Part } from "./race.ts";

export const raceTables = `CREATE TABLE IF NOT EXISTS teams (id INTEGER PRIMARY KEY);
  CREATE TABLE IF NOT EXISTS players (team INTEGER REFERENCES teams ON DELETE CASCADE ON UPDATE SET NULL)`;

/** The size of a wrapped class is an estimate. A room has far less than this, and its node has more. */
const smallBytes = 64_000;

export class Racer {
  private readonly ctx: DurableObjectState;
  private readonly trace: string[] = [];
  /** All code that can outlast the branch that has started it. */
  private readonly started: Promise<unknown>[] = [];
  private lastHandle: DurableObjectTransaction | undefined;

  constructor(ctx: DurableObjectState) {
    this.ctx = ctx;
  }

  async race(code: Code): Promise<string[]> {
    void this.start(code, "");
    for (const work of this.started) await work.catch(String);
    return this.trace;
  }

  private start(code: Code, path: string, handle?: DurableObjectTransaction): Promise<void> {
    const work = this.run(code, path, handle);
    this.started.push(work.catch(String));
    return work;
  }

  private async run(code: Code, path: string, handle?: DurableObjectTransaction): Promise<void> {
    for (const [at, part] of code.entries()) {
      try {
        const result = this.take(part, `${path}/${at}`, handle);
        this.note(part, `${path}/${at}`, result instanceof Promise ? await result : result);
      } catch (error) {
        this.note(part, `${path}/${at}`, String(error));
        if (part.kind === "throw" || part.kind === "all") throw error;
      }
    }
  }

  private note(part: Part, path: string, outcome: unknown): void {
    const isList = typeof outcome === "object" && outcome !== null && Symbol.iterator in outcome;
    const text = JSON.stringify(isList ? [...(outcome as Iterable<unknown>)] : outcome);
    this.trace.push(`${path} ${part.kind === "use" ? part.member : part.kind}: ${text}`);
  }

  private take(part: Part, path: string, handle?: DurableObjectTransaction): unknown {
    const { ctx } = this;
    switch (part.kind) {
      case "use":
        return this.use(part, handle);
      case "microtasks":
        return microtasks(part.count);
      case "timer":
        return scheduler.wait(part.count);
      case "throw":
        throw new Error(path);
      case "all":
        return Promise.all(part.branches.map((code, at) => this.start(code, `${path}.${at}`, handle)));
      case "background":
        return ctx.waitUntil(this.start(part.code, path, handle));
      case "lock":
        return ctx.blockConcurrencyWhile(() => this.run(part.code, path, handle).catch(String));
      case "transaction":
        return ctx.storage.transaction((open) => this.run(part.code, path, (this.lastHandle = open)));
      case "transactionSync":
        return ctx.storage.transactionSync(() => part.code.map((one) => this.note(one, path, this.take(one, path))));
    }
  }

  private use({ member, args }: Use, handle = this.lastHandle): unknown {
    const [, type, symbol, name = ""] = /^(\w+)\.(\[Symbol\.)?(\w+)/.exec(member) ?? [];
    const { storage } = this.ctx;
    if (member.startsWith("Sql") && !String(args[0]).startsWith("PRAGMA")) storage.sql.exec(raceTables);
    const cursor = type === "SqlStorageCursor" ? storage.sql.exec("SELECT id FROM teams") : undefined;
    const owner = {
      DurableObjectState: this.ctx,
      DurableObjectStorage: storage,
      DurableObjectTransaction: handle ?? storage,
      SyncKvStorage: storage.kv,
      SqlStorage: storage.sql,
      SqlStorageCursor: cursor,
    }[type as Owner] as object;
    // A wrapped class can read ahead, so the counts agree only at the end.
    if (name === "rowsRead") cursor?.toArray();
    const found: unknown = Reflect.get(owner, symbol === undefined ? name : (Reflect.get(Symbol, name) as symbol));
    if (name === "databaseSize") return (found as number) < smallBytes;
    if (name === "id") return (found as DurableObjectId).name;
    if (name === "Cursor") return storage.sql.exec("SELECT 1 WHERE 0") instanceof (found as typeof SqlStorageCursor);
    if (name === "exports") return "PlainRoom" in Object(found);
    if (["storage", "sql", "kv", "Statement"].includes(name)) return typeof found;
    const result: unknown = typeof found === "function" ? Reflect.apply(found, owner, args.map(revived)) : found;
    if (result instanceof WebSocketRequestResponsePair) return [result.request, result.response];
    if (cursor === undefined) return result;
    return [name === "raw" || name === "iterator" ? [...(result as Iterable<unknown>)] : result, cursor.toArray()];
  }
}

/** JSON has neither `undefined` nor dates. */
function revived(argument: unknown): unknown {
  const dateMs = (argument as { dateMs?: number } | null)?.dateMs;
  return dateMs === undefined ? (argument ?? undefined) : new Date(dateMs);
}

async function microtasks(count: number): Promise<void> {
  for (let left = count; left > 0; left -= 1) await Promise.resolve();
}
