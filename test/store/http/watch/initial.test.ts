/** Tests watches that begin with the current entries, and their responses for browsers. */

import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { connect, type InitialWatch, watchResponse, type WatchResponseOptions } from "../../../../src/client/index.ts";
import type { Span } from "../../../../src/client/base/types.ts";
import { EventReader, type ServerSentEvent } from "../../../harness/event-reader.ts";
import { patience } from "../../../harness/patience.ts";
import { StoreApp } from "../store-client.ts";

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

class Site {
  readonly app = new StoreApp();
  /** The number of requests that fail next. */
  failures = 0;
  readonly options = {
    url: "http://localhost",
    attempts: 1,
    fetch: async (url: string, init: RequestInit): Promise<Response> => {
      if (this.failures-- > 0) throw new TypeError("fetch failed");
      return await this.app.send(init.method ?? "GET", url, init);
    },
  };
  readonly raft = connect(this.options);

  /** Writes up to 100 keys at each revision. */
  async put(keys: readonly string[], value = "v"): Promise<void> {
    for (let at = 0; at < keys.length; at += 100) {
      await this.raft.txn({ success: keys.slice(at, at + 100).map((key) => ({ put: { key, value } })) });
    }
  }

  async compact(): Promise<void> {
    await this.app.store.command("compacted", { kind: "compact", revision: await this.app.put("other", "") });
  }

  async visit(id = "", options: WatchResponseOptions<unknown> = { prefix: "a/" }, raft = this.raft) {
    const request = new Request("http://localhost/live", { headers: { "last-event-id": id } });
    const events = new EventReader(await watchResponse(request, raft, options));
    onTestFinished(() => events.cancel());
    return events;
  }

  async watch(after?: string, span: Span = { prefix: "a/" }, raft = this.raft): Promise<InitialWatch> {
    const watch = await raft.watch({ ...span, initial: true, after });
    onTestFinished(() => watch.close());
    return watch;
  }

  /** The part of an id that stands for the group and the keys. */
  async scope(span?: Span): Promise<string> {
    for await (const message of await this.watch(undefined, span)) {
      if (message.type === "current") return message.id.replace(/:.*/, "");
    }
    throw new Error("The watch has ended.");
  }
}

/** The id of one change in the next message that has changes. */
async function idOf(watch: InitialWatch, at: number): Promise<string | undefined> {
  const message = await watch.next();
  return message === null || message.type === "changes" ? message?.changes[at]?.id : await idOf(watch, at);
}

const summary = ({ event, data }: ServerSentEvent): string => [event, ...Object.values(data)].join(" ");

async function read(events: EventReader, count: number): Promise<string[]> {
  return (await events.take(count)).map(summary);
}

async function take(watch: InitialWatch, count: number): Promise<string[]> {
  const lines: string[] = [];
  while (lines.length < count) {
    const message = await watch.next();
    if (message?.type === "changes") lines.push(...message.changes.map(({ type, entry }) => `${type} ${entry.key}`));
    else lines.push(String(message?.type));
  }
  return lines;
}

describe("a watch with initial", () => {
  const keys = Array.from({ length: 1002 }, (_, at) => `a/${1000 + at}`);
  const puts = keys.map((key) => `put ${key}`);

  async function afterFirstPage(): Promise<{ site: Site; watch: InitialWatch }> {
    const site = new Site();
    await site.put(keys);
    const watch = await site.raft.watch({ prefix: "a/", initial: true });
    onTestFinished(() => watch.close());
    expect(await take(watch, 1001)).toEqual(["reset", ...puts.slice(0, 1000)]);
    return { site, watch };
  }

  test("reports one state over several pages, and then the writes made meanwhile", async () => {
    const { site, watch } = await afterFirstPage();
    await site.raft.delete("a/2001");
    await site.put(["a/0", "a/3", "b"]);
    expect(await take(watch, 6)).toEqual([...puts.slice(1000), "current", "delete a/2001", "put a/0", "put a/3"]);
  });

  test("starts over after a compaction between two pages", async () => {
    const { site, watch } = await afterFirstPage();
    await site.raft.delete("a/1000");
    await site.compact();
    expect(await take(watch, 1003)).toEqual(["reset", ...puts.slice(1), "current"]);
  });

  test("continues after an outage between two pages", async () => {
    const { site, watch } = await afterFirstPage();
    await site.raft.delete("a/1000");
    site.failures = 2;
    expect(await take(watch, 4)).toEqual([...puts.slice(1000), "current", "delete a/1000"]);
  });

  test.each([
    [{ key: "b" }, ["b"]],
    [{ key: "missing" }, []],
    [{ start: "b", end: "c" }, ["b", "bb"]],
    [{ prefix: "b", consistency: "stale", previous: true, progressMs: 5000 }, ["b", "bb"]],
    [{ all: true }, ["a", "b", "bb", "c"]],
  ] as const)("selects the entries of %j", async (span, found) => {
    const site = new Site();
    await site.put(["a", "b", "bb", "c"]);
    using watch = await site.raft.watch({ ...span, initial: true });
    expect(await take(watch, found.length + 2)).toEqual(["reset", ...found.map((key) => `put ${key}`), "current"]);
  });

  test("resumes within the entries, and reports changes of those that the reader has", async () => {
    const site = new Site();
    await site.put(["a/1", "a/2", "a/3", "b"]);
    const id = await idOf(await site.watch(), 1);
    await site.raft.delete("a/1");
    expect(await take(await site.watch(id), 3)).toEqual(["put a/3", "current", "delete a/1"]);
  });

  test("resumes within a revision", async () => {
    const site = new Site();
    const first = await site.watch();
    await site.put(["a/1", "a/2", "a/3"]);
    expect(await take(await site.watch(await idOf(first, 0)), 2)).toEqual(["put a/2", "put a/3"]);
  });

  test("starts over with an id from before a compaction", async () => {
    const site = new Site();
    await site.put(["a/1", "a/2"]);
    const id = await idOf(await site.watch(), 1);
    await site.raft.delete("a/1");
    await site.compact();
    expect(await take(await site.watch(id), 3)).toEqual(["reset", "put a/2", "current"]);
  });

  test.each([
    "2",
    "x&prefix=",
    "other:2",
    "@:0",
    "@:99",
    "@:9007199254740990",
    "@:9999999999999999",
    "@:2:61",
    "@:2:7a",
  ])("starts over with the id %s, within its own keys", async (id) => {
    const [site, span] = [new Site(), { start: "m", end: "n" }];
    await site.put(["a", "b", "m", "z"]);
    const watch = await site.watch(id.replace("@", await site.scope(span)), span);
    expect(await take(watch, 3)).toEqual(["reset", "put m", "current"]);
  });

  test("starts over with an id of other keys or another group", async () => {
    const site = new Site();
    const other = connect({ ...site.options, group: "other" });
    await site.app.call("PUT", "groups/other", "{}");
    await Promise.all([site.put(["a/1", "b/1"]), other.put("a/2", "v")]);
    const id = await idOf(await site.watch(), 0);
    expect(await take(await site.watch(id, { prefix: "b/" }), 3)).toEqual(["reset", "put b/1", "current"]);
    expect(await take(await site.watch(id, { prefix: "a/" }, other), 3)).toEqual(["reset", "put a/2", "current"]);
  });

  test("reports only the latest of the missed changes of each key", async () => {
    const site = new Site();
    await site.put(["a/1", "a/2"], "secret");
    await site.raft.delete("a/1");
    await site.put(["a/2"]);
    const scope = await site.scope();
    expect(await take(await site.watch(`${scope}:1`), 2)).toEqual(["delete a/1", "put a/2"]);
    expect(await take(await site.watch(`${scope}:2:612f`), 2)).toEqual(["put a/2", "current"]);
  });

  test("refuses a first revision", async () => {
    const options = { key: "a", initial: true, from: 3 } as const;
    await expect(new Site().raft.watch(options)).rejects.toThrow("Use `initial` or `from`, not both.");
  });
});

describe("a response for an EventSource", () => {
  test("has JSON, text and bytes as values, and no metadata", async () => {
    const site = new Site();
    await site.raft.putJson("a/1", { n: 1 }, { metadata: "private" });
    await site.raft.put("a/2\n\nid: 1", "7\r\n\ndata: 8");
    await site.raft.put("a/3", Uint8Array.of(255));
    expect((await (await site.visit()).take(4)).slice(1).map(({ data }) => data)).toEqual([
      { key: "a/1", value: { n: 1 } },
      { key: "a/2\n\nid: 1", value: "7\r\n\ndata: 8" },
      { key: "a/3", value: "/w==", encoding: "base64" },
    ]);
  });

  test("has the checked values of a collection, and keys without its prefix", async () => {
    const { raft } = new Site();
    const users = raft.collection("users/", z.object({ name: z.string().default("Ada") }));
    await Promise.all([raft.putJson("users/7", {}), raft.putJson("users/70", {})]);
    const [request, onInvalid] = [new Request("http://localhost/live"), vi.fn<() => void>()];
    const events = new EventReader(
      await watchResponse(request, users, { key: "7", onInvalid, map: ({ name }) => Promise.resolve(name) }),
    );
    await raft.putJson("users/7", { name: 1 });
    expect(await read(events, 4)).toEqual(["reset", "put 7 Ada", "current", "delete 7"]);
    expect(onInvalid).toHaveBeenCalledOnce();
    await events.cancel();
  });

  test.each(["@:1", "@:2:612f", "x&prefix="])(
    "shows only the present keys to a browser that sends the id %s",
    async (id) => {
      const site = new Site();
      await site.put(["a/1", "a/2"], "secret");
      await site.raft.delete("a/1");
      await site.put(["a/2"]);
      const events = await site.visit(id.replace("@", await site.scope()));
      await site.put(["a/3"]);
      expect(await events.next()).toEqual({ event: "reset", id: undefined, data: {} });
      expect(await read(events, 3)).toEqual(["put a/2 v", "current", "put a/3 v"]);
    },
  );

  test("refuses an empty prefix of a collection, and sends all of it if the prefix is left out", async () => {
    const [request, notes] = [new Request("http://localhost/live"), new Site().raft.collection("notes/", z.string())];
    await notes.put("ada/1", "text");
    await expect(watchResponse(request, notes, { prefix: "" })).rejects.toThrow("`prefix` is empty");
    const events = new EventReader(await watchResponse(request, notes));
    expect(await read(events, 2)).toEqual(["reset", "put ada/1 text"]);
    await events.cancel();
  });

  test.each(["cancels the body", "aborts the request"])("closes its watch when the runtime %s", async (how) => {
    const [{ app, raft }, left] = [new Site(), new AbortController()];
    const request = new Request("http://localhost/live", { signal: left.signal });
    const events = new EventReader(await watchResponse(request, raft, { key: "a" }));
    expect(await read(events, 2)).toEqual(["reset", "current"]);
    expect(app.group.streams).toBe(1);
    if (how === "cancels the body") await events.cancel();
    else left.abort();
    expect(await events.next()).toBeUndefined();
    await vi.waitFor(() => expect(app.group.streams).toBe(0), patience);
  });

  test("sends a comment after 15 idle seconds", async () => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    const { body } = await watchResponse(new Request("http://localhost/live"), new Site().raft, { key: "a" });
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    onTestFinished(() => reader?.cancel());
    for (const text of ["retry", "reset", "current"]) expect((await reader?.read())?.value).toContain(text);
    await vi.advanceTimersByTimeAsync(15_000);
    expect((await reader?.read())?.value).toBe(":\n\n");
  });

  test("has the status 200 during an outage, so that the browser tries again", async () => {
    vi.spyOn(console, "error").mockReturnValue();
    const site = new Site();
    site.failures = Infinity;
    const events = await site.visit("", { key: "a", timeoutMs: 20 });
    expect(events.response.status).toBe(200);
    expect(await read(events, 1)).toEqual(["failure unreachable"]);
  });

  test("sends what map returns, and logs its error without showing it", async () => {
    const log = vi.spyOn(console, "error").mockReturnValue();
    const site = new Site();
    await site.raft.putJson("a", { name: "Ada", password: "secret" });
    const events = await site.visit("", { key: "a", map: (user) => (user as { name: string }).name });
    await site.raft.putJson("a", null);
    expect(await read(events, 4)).toEqual(["reset", "put a Ada", "current", "failure internal"]);
    expect(await events.next()).toBeUndefined();
    expect(log).toHaveBeenCalledExactlyOnceWith(expect.any(String), expect.any(TypeError));
  });

  test("throws for an empty prefix instead of sending all keys", async () => {
    await expect(new Site().visit("", { prefix: "" })).rejects.toThrow("`prefix` is empty");
  });
});
