/** Counts the rows and requests of all objects in an isolate of workerd, and moves its clock. */

import { DurableObject } from "cloudflare:workers";

export interface Statement {
  runs: number;
  read: number;
  written: number;
  /** The most rows that one run has read. */
  mostRead: number;
  /** The steps of its query plan. */
  plan: readonly string[];
}

export interface Counts {
  requests: number;
  /** Each is billed as a written row. */
  alarmsSet: number;
  /** By their text. */
  readonly statements: Record<string, Statement>;
}

let counts: Counts | undefined;
/** A cursor counts while its caller reads it, so the meter adds them up at the end. */
const cursors: [Statement, Pick<SqlStorageCursor<never>, "rowsRead" | "rowsWritten">][] = [];

let aheadMs = 0;
const { now } = Date;
Date.now = () => now() + aheadMs;

/** Reaches the prototypes of the platform's storage, which only an object can. */
export class Meter extends DurableObject {
  install(): void {
    observe(this.ctx.storage, "setAlarm", (counted) => counted.alarmsSet++);
    observe(this.ctx.storage.sql, "exec", ({ statements }, cursor, [text, ...values], exec) => {
      const sql = String(text);
      const plan = (): string[] => {
        // EXPLAIN covers only the first statement of a text, and would run the others.
        if (!/^\s*(?:SELECT|INSERT|REPLACE|UPDATE|DELETE|WITH)\b[^;]*$/i.test(sql)) return [];
        const steps = exec(`EXPLAIN QUERY PLAN ${sql}`, ...values) as SqlStorageCursor<{ detail: string }>;
        return steps.toArray().map(({ detail }) => detail);
      };
      statements[sql] ??= { runs: 0, read: 0, written: 0, mostRead: 0, plan: plan() };
      cursors.push([statements[sql], cursor as SqlStorageCursor<never>]);
    });
  }
}

type Method = (...args: unknown[]) => unknown;

function observe(
  object: object,
  name: string,
  after: (counted: Counts, result: unknown, args: unknown[], original: Method) => void,
): void {
  let owner = object as Record<string, Method>;
  while (!Object.hasOwn(owner, name)) owner = Object.getPrototypeOf(owner) as Record<string, Method>;
  const original = owner[name] as Method;
  owner[name] = function (this: unknown, ...args) {
    const result = original.apply(this, args);
    if (counts !== undefined) after(counts, result, args, original.bind(this));
    return result;
  };
}

/** For a call by RPC, which the meter can't see. */
export function countRequest(): void {
  if (counts !== undefined) counts.requests++;
}

function finish(): Counts | undefined {
  for (const [statement, { rowsRead, rowsWritten }] of cursors.splice(0)) {
    statement.runs++;
    statement.read += rowsRead;
    statement.written += rowsWritten;
    statement.mostRead = Math.max(statement.mostRead, rowsRead);
  }
  const finished = counts;
  counts = undefined;
  return finished;
}

/** Gets the name of an object or a group, and a number that no other call of this action gets. */
type Action<Env> = (call: { env: Env; ctx: ExecutionContext; name: string; number: number }) => unknown;

/** Returns a Worker that runs an action for the path `/ACTION/NAME/NUMBER`, and passes other requests on. */
export function metered<Env>(
  actions: Readonly<Record<string, Action<Env>>>,
  otherwise?: (request: Request, env: Env, ctx: ExecutionContext) => Response | Promise<Response>,
): ExportedHandler<Env & { readonly METER: DurableObjectNamespace<Meter> }> {
  const all: Record<string, Action<Env & { readonly METER: DurableObjectNamespace<Meter> }>> = {
    ...actions,
    async install({ env }) {
      const meter = env.METER.getByName("meter");
      await meter.install();
      observe(meter, "fetch", countRequest);
    },
    count: () => (counts = { requests: 0, alarmsSet: 0, statements: {} }),
    requests: () => counts?.requests,
    finish,
    skip: ({ number }) => (aheadMs += number),
  };
  return {
    async fetch(request, env, ctx) {
      const [, word = "", name = "", number] = new URL(request.url).pathname.split("/");
      const action = all[word];
      if (action === undefined) return (await otherwise?.(request, env, ctx)) ?? new Response(null, { status: 404 });
      return Response.json((await action({ env, ctx, name, number: Number(number) })) ?? null);
    },
  };
}
