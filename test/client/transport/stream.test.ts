/** A client that sends its commands over a WebSocket: what it says of lost answers, and what its reads show. */

import { afterEach, expect, test, vi } from "vitest";
import { connect } from "../../../src/client/index.ts";
import { patience } from "../../harness/patience.ts";

type Listener = (event: object) => void;

/** A WebSocket that passes each message to `serve`. It returns the answer, null to lose the connection, or undefined. */
function stubSocket(serve: (commands: readonly object[]) => object | null | undefined): URL[] {
  const opened: URL[] = [];
  class FakeSocket {
    private readonly listeners = new Map<string, Listener>();

    constructor(address: string) {
      opened.push(new URL(address));
      setTimeout(() => this.tell("open", {}));
    }

    addEventListener(type: string, listener: Listener): void {
      this.listeners.set(type, listener);
    }

    send(text: string): void {
      const answer = text === "ping" ? undefined : serve(text.split("\n").map((line) => JSON.parse(line) as object));
      if (answer === null) setTimeout(() => this.tell("close", { code: 1006, reason: "" }));
      else if (answer !== undefined) setTimeout(() => this.tell("message", { data: JSON.stringify(answer) }));
    }

    close(): void {
      this.tell("close", { code: 1000, reason: "" });
    }

    private tell(type: string, event: object): void {
      this.listeners.get(type)?.(event);
    }
  }
  vi.stubGlobal("WebSocket", FakeSocket);
  return opened;
}

/** Answers requests, whose addresses it keeps. */
function stubFetch(answer: (address: URL) => Response): URL[] {
  const asked: URL[] = [];
  vi.stubGlobal("fetch", async (input: string) => {
    const address = new URL(input);
    if (address.pathname.endsWith("/sessions")) return Response.json({ id: "s" });
    asked.push(address);
    return answer(address);
  });
  return asked;
}

afterEach(() => {
  // A spy on a stub would bring the stub back when another file restores it.
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

test("a write whose answer was lost may have taken effect, if its session has ended since", async () => {
  stubFetch(() => new Response(null, { status: 500 }));
  const answers = [null, { error: { code: "session_expired", message: "It has expired.", ambiguous: false } }];
  stubSocket(() => answers.shift() ?? null);
  const raft = connect({ stream: true });
  await expect(raft.put("a", "1")).rejects.toMatchObject({ code: "session_expired", ambiguous: true });
  raft.close();
});

test("a command that is too long for a message is refused, and later ones pass", async () => {
  stubFetch(() => Response.json({ error: { code: "too_large", message: "No.", ambiguous: false } }, { status: 413 }));
  stubSocket((commands) => (JSON.stringify(commands).length > 4 << 20 ? null : { put: {}, revision: 2 }));
  const raft = connect({ stream: true });
  expect(await Promise.allSettled([raft.put("a", "x".repeat(4 << 20)), raft.put("b", "1")])).toMatchObject([
    { reason: { code: "too_large", ambiguous: false } },
    { value: { revision: 2 } },
  ]);
  raft.close();
});

test("a call that waits for its turn sends the arguments that it was given", async () => {
  const bodies: unknown[] = [];
  const fetch = async (_: string, { body }: RequestInit) => {
    bodies.push(body);
    return Response.json({ succeeded: true, results: [{ put: {} }], revision: 2 });
  };
  stubSocket(() => null);
  const raft = connect({ stream: true, fetch });
  const buffer = new Uint8Array(1);
  await Promise.all([1, 2].map((byte) => raft.put("a", buffer.fill(byte), { idempotencyKey: `key ${byte}` })));
  expect(new Set(bodies).size).toBe(2);
  raft.close();
});

test("a write that only an earlier connection sent may have taken effect, too", async () => {
  stubFetch(() => new Response(null, { status: 500 }));
  // The first message has one write, and all others two. The second connection sends pairs only, so the last write of the
  // first one is beyond its limit of 2 MiB.
  const writes = 19;
  const value = "x".repeat(119_000);
  let received = 0;
  stubSocket((commands) => {
    received += commands.length;
    if (received <= writes) return received < writes ? undefined : null;
    if (received >= 2 * writes) return { put: {}, revision: 2 };
    return { error: { code: "session_expired", message: "It has expired.", ambiguous: false } };
  });
  const raft = connect({ stream: true });
  const first = raft.put("0", value);
  await vi.waitFor(() => expect(received).toBe(1), patience);
  const others = Array.from({ length: writes - 1 }, (_, at) => raft.put(String(at + 1), value));
  for (const outcome of await Promise.allSettled([first, ...others])) {
    expect(outcome).toMatchObject({ reason: { code: "session_expired", ambiguous: true } });
  }
  raft.close();
});

test("stale reads show the client's own writes, also if the first read after them fails", async () => {
  const refusal = { error: { code: "forbidden", message: "No.", ambiguous: false } };
  const answers = [Response.json(refusal, { status: 403 })];
  const asked = stubFetch(() => answers.shift() ?? Response.json({ items: [null], revision: 2 }));
  stubSocket(() => ({ id: 1, put: {}, revision: 2 }));
  const raft = connect({ stream: true });
  await raft.put("a", "1");
  const read = (): Promise<unknown> => raft.get("a", { consistency: "stale" });
  await expect(read()).rejects.toMatchObject({ code: "forbidden" });
  await Promise.all([read(), read()]);
  await read();
  expect(asked.map(({ searchParams }) => searchParams.get("consistency"))).toEqual([null, null, null, "stale"]);
  raft.close();
});

test("the time in which no WebSocket opens counts for the call", async () => {
  const asked = stubFetch(() => Response.json({ succeeded: true, results: [{ put: {} }], revision: 2 }));
  let fail = (): void => {};
  class SilentSocket extends EventTarget {
    constructor() {
      super();
      fail = () => void this.dispatchEvent(new Event("error"));
    }
  }
  vi.stubGlobal("WebSocket", SilentSocket);
  const raft = connect({ stream: true });
  await expect(raft.put("a", "1", { timeoutMs: 50 })).rejects.toMatchObject({ code: "timeout", ambiguous: false });
  expect(asked).toEqual([]);

  const written = raft.put("a", "2", { timeoutMs: 60_000 });
  setTimeout(() => fail(), 100);
  await written;
  // The server gets nine tenths of the first attempt, which has half of the time.
  expect(Number.parseInt(asked[0]?.searchParams.get("timeout") ?? "", 10)).toBeLessThan(27_000);
});

test("a repeated write that the node refuses for its load may have taken effect before", async () => {
  stubFetch(() => new Response(null, { status: 500 }));
  const overloaded = { error: { code: "overloaded", message: "Try again later.", ambiguous: false } };
  const answers = [overloaded, null, overloaded];
  stubSocket(() => answers.shift() ?? null);
  const raft = connect({ stream: true });
  await expect(raft.put("a", "1")).rejects.toMatchObject({ code: "overloaded", ambiguous: false });
  await expect(raft.put("a", "2")).rejects.toMatchObject({ code: "overloaded", ambiguous: true });
  raft.close();
});

test("so may a line of a repeated batch", async () => {
  const line = { error: { code: "no_leader", message: "There is none.", ambiguous: false } };
  const responses = [new Response(null, { status: 502 }), Response.json(line)];
  stubFetch(() => responses.shift() ?? new Response(null, { status: 500 }));
  expect(await connect().batch([{ put: { key: "a", value: "1" } }])).toMatchObject([{ ambiguous: true }]);
});

/** Notes the values in the order of their effects. `connections` says of each what it does, and later ones serve. */
function stubServer(connections: readonly ("serves" | "fails" | "breaks")[]): string[] {
  const applied: string[] = [];
  const valueIn = (text: string): string => /"value":"(\w+)"/.exec(text)?.[1] ?? text;
  const left = [...connections];
  class ScriptedSocket extends EventTarget {
    private readonly kind = left.shift() ?? "serves";

    constructor() {
      super();
      this.tell(this.kind === "fails" ? "error" : "open", {});
    }

    send(text: string): void {
      if (text === "ping") return;
      if (this.kind === "breaks") return this.tell("close", { code: 1012, reason: "" });
      for (const line of text.split("\n")) {
        setTimeout(() => applied.push(valueIn(line)), 2);
        this.tell("message", { data: JSON.stringify({ put: {}, revision: 2 }) }, 2);
      }
    }

    close(): void {}

    private tell(type: string, fields: object, afterMs = 0): void {
      setTimeout(() => this.dispatchEvent(Object.assign(new Event(type), fields)), afterMs);
    }
  }
  vi.stubGlobal("WebSocket", ScriptedSocket);
  let requests = 0;
  vi.stubGlobal("fetch", async (address: string, { body }: { body: string }) => {
    if (address.includes("/sessions")) return Response.json({ id: "s" });
    if (address.includes("/stream")) return new Response(null, { status: 426 });
    // The first request is slow, and later ones are faster than the WebSocket.
    if ((requests += 1) === 1) await new Promise((resolve) => setTimeout(resolve, 20));
    applied.push(valueIn(body));
    return Response.json({ succeeded: true, results: [{ put: {} }], revision: 2 });
  });
  return applied;
}

test.each([[["breaks", "fails", "fails"]], [["fails"]], [["fails", "fails"]], [["serves"]]] as const)(
  "writes keep their order over connections that are %j, also one that needs a request",
  async (connections) => {
    const applied = stubServer(connections);
    const raft = connect({ stream: true });
    const first = raft.put("state", "a");
    await new Promise((resolve) => setTimeout(resolve, 10));
    const others = [raft.put("state", "b"), raft.put("state", "c", { idempotencyKey: "c" }), raft.put("state", "d")];
    await Promise.all([first, ...others]);
    raft.close();
    expect(applied).toEqual(["a", "b", "c", "d"]);
  },
);

test("an answer of another server fails its command, and no later one gets it", async () => {
  stubFetch(() => new Response(null, { status: 500 }));
  const answers = [{ hello: "world" }, { put: {}, revision: 2 }];
  stubSocket(() => answers.shift());
  const raft = connect({ stream: true });
  await expect(raft.put("a", "1")).rejects.toMatchObject({ code: "unexpected_response", ambiguous: true });
  await expect(raft.put("a", "1")).resolves.toMatchObject({ revision: 2 });
  raft.close();
});

test("a write that cannot be encoded fails, also if it waits for its turn as a request", async () => {
  const asked = stubFetch(() => new Response(null, { status: 500 }));
  stubSocket(() => null);
  const txn = { failure: [{ put: { key: "a", value: "1" } }], else: [] };
  await expect(connect({ stream: true }).txn(txn, { idempotencyKey: "k" })).rejects.toThrow("another name");
  expect(asked).toEqual([]);
});

test("a write fails at once if its token has ended, and is ambiguous only if it was sent", async () => {
  const refusal = { error: { code: "unauthorized", message: "The token has expired.", ambiguous: false } };
  stubServer(["breaks", "fails", "fails"]);
  stubFetch(() => Response.json(refusal, { status: 401 }));
  const raft = connect({ stream: true, timeoutMs: 3000 });
  await expect(raft.put("a", "1")).rejects.toMatchObject({ code: "unauthorized", ambiguous: true });
  await expect(raft.put("a", "2")).rejects.toMatchObject({ code: "unauthorized", ambiguous: false });
});

test("the id of a session arrives unchanged, although it has the escaped name of its owner", async () => {
  const id = "ann%40example.com.1";
  vi.stubGlobal("fetch", async () => Response.json({ id }));
  const opened = stubSocket(() => ({ put: {}, revision: 2 }));
  const raft = connect({ stream: true });
  await raft.put("a", "1");
  raft.close();
  expect(opened.map(({ searchParams }) => searchParams.get("session"))).toEqual([id]);
});

test("all pages of a move come before the next call", async () => {
  const seen: string[] = [];
  stubSocket(() => {
    seen.push("put");
    return { put: {}, revision: 2 };
  });
  vi.stubGlobal("fetch", async (address: string, { body }: { body: string }) => {
    if (address.includes("/sessions")) return Response.json({ id: "s" });
    const { to, cursor } = JSON.parse(body) as { to: string; cursor: string };
    seen.push(atob(to) + cursor);
    return Response.json({ keys: 1, revision: 2, cursor: cursor === "" ? "2" : null });
  });
  const raft = connect({ stream: true });
  await Promise.all([raft.move({ prefix: "b" }, "c"), raft.copy({ prefix: "a" }, "b"), raft.put("a", "1")]);
  raft.close();
  expect(seen).toEqual(["c", "c2", "b", "b2", "put"]);
});
