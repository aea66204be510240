/** Watches whose connections end, at a server that sends what the test says. */

import { expect, test, vi } from "vitest";
import { connect, type Fetch, type RaftWatch } from "../../../src/client/index.ts";

/** What a connection sends before it ends: names of events, with their ids and data. */
type Event = readonly [event: string, id: string, data: object];
type Script = readonly Event[] | Response;

const change = (type: "put" | "delete", id: string): Event => [
  type,
  id,
  { type, key: `k${id}`, mod_revision: Number(id.split(".")[0]), value: "v", encoding: "utf8" },
];

const refusal = (code: string, status: number, facts: object = {}): Response =>
  Response.json({ error: { code, message: "No.", ambiguous: false, ...facts } }, { status });

/** The client reconnects after each script, and after the last one the server stays silent. */
function watchOf(scripts: readonly Script[]): {
  readonly opened: Promise<RaftWatch>;
  readonly lastIds: (string | null)[];
} {
  const lastIds: (string | null)[] = [];
  const left = [...scripts];
  const fetch: Fetch = async (_, { headers }) => {
    lastIds.push(new Headers(headers).get("last-event-id"));
    const script = left.shift();
    if (script === undefined) return new Response(new ReadableStream());
    if (script instanceof Response) return script;
    const events = script.map(([event, id, data]) => `event: ${event}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`);
    return new Response(`retry: 1000\n\n:\n\n${events.join("")}`);
  };
  return { opened: connect({ fetch }).watch({ prefix: "k" }), lastIds };
}

const created = ["created", "4", { type: "created", revision: 4 }] as const;

async function keysOf(watch: RaftWatch): Promise<string[] | string | undefined> {
  const message = await watch.next();
  return message?.type === "changes" ? message.changes.map(({ entry }) => entry.key) : message?.type;
}

test("a watch continues after the last change, also within a revision", async () => {
  const { opened, lastIds } = watchOf([
    [created, change("put", "5"), change("put", "6.1"), change("delete", "6")],
    [["created", "6", { type: "created", revision: 9 }], change("put", "7.1")],
    refusal("unavailable", 503),
    [["created", "6", { type: "created", revision: 9 }], change("put", "7.1"), change("put", "7")],
  ]);
  const watch = await opened;
  expect(watch.revision).toBe(4);
  expect(await keysOf(watch)).toEqual(["k5", "k6.1", "k6"]);
  // A revision comes as a whole, so its first half is read again.
  expect(await keysOf(watch)).toEqual(["k7.1", "k7"]);
  expect(lastIds).toEqual([null, "6", "6", "6"]);
  watch.close();
  expect(await watch.next()).toBeNull();
});

test("a watch tells that the next changes are gone, and ends", async () => {
  const { opened } = watchOf([[created], refusal("compacted", 410, { compact_revision: 90 })]);
  const watch = await opened;
  expect(await watch.next()).toEqual({ type: "compacted", compactRevision: 90 });
  expect(await watch.next()).toBeNull();
});

test("a watch that cannot start says why", async () => {
  await expect(watchOf([refusal("compacted", 410)]).opened).rejects.toMatchObject({ code: "compacted" });
  // A WebSocket opens first, and sends the refusal as a message.
  const { opened } = watchOf([[["compacted", "", { compact_revision: 90 }]]]);
  await expect(opened).rejects.toMatchObject({ code: "compacted", facts: { compact_revision: 90 } });
  await expect(watchOf([refusal("unauthorized", 401)]).opened).rejects.toMatchObject({ code: "unauthorized" });
});

test("a silent connection is replaced", async () => {
  vi.useFakeTimers();
  const { opened, lastIds } = watchOf([
    new Response(
      new ReadableStream({
        start: (controller) => {
          controller.enqueue(new TextEncoder().encode(`event: created\nid: 4\ndata: {"revision":4}\n\n`));
        },
      }),
    ),
    [created, change("put", "5")],
  ]);
  const watch = await opened;
  const next = keysOf(watch);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(await next).toEqual(["k5"]);
  expect(lastIds.slice(0, 2)).toEqual([null, "4"]);
  watch.close();
  vi.useRealTimers();
});
