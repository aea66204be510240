/** Tests how objects move to a replicated class on first use, and back, in the real runtime. */

import { runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, describe, expect, test, vi } from "vitest";
import { groupTarget } from "../../../src/group/base/target.ts";
import { movable, moveTables, replicas } from "../../../src/index.ts";
import { groupEnvironment } from "../../../src/group/client/binding-clients.ts";
import { identityOf } from "../../../src/classes/calls/ids.ts";
import { moveTargets } from "../../../src/classes/caller/moving.ts";
import { groupOf } from "../../../src/classes/calls/object-names.ts";
import { concatenate } from "../../../src/support/bytes/records.ts";
import { decodeExport, encodeFrames } from "../../../src/classes/transfer/export-format.ts";
import { nextCopy, sendPages } from "../../../src/classes/transfer/page-calls.ts";
import { pageOf } from "../../../src/classes/transfer/table-pages.ts";
import { patience } from "../../harness/patience.ts";
import { conditions, Notes, type OldNotes, type PortedNotes, textsIn, WrappedNotes } from "./movable-objects.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { NOTES, OLD_NOTES, PORTED_NOTES, UNMOVABLE_NOTES } = env as unknown as {
  readonly NOTES: DurableObjectNamespace<WrappedNotes>;
  readonly OLD_NOTES: DurableObjectNamespace<OldNotes>;
  readonly PORTED_NOTES: DurableObjectNamespace<PortedNotes>;
  readonly UNMOVABLE_NOTES: DurableObjectNamespace<Notes>;
};
const back = { RAFT_MOVE_BACK: ["NOTES"] };
const moving = replicas(NOTES).movingFrom(OLD_NOTES);
const returning = replicas(NOTES, { ...env, ...back }).movingFrom(OLD_NOTES);
/** A Worker that knows nothing of the move: none of its bindings is the target of a `movable` class. */
const unaware = replicas(NOTES, { ...env, NOTES: undefined });
/** Uses the replicated object as a release without the `movable` class does. */
async function addBeforeMovable(name: string, text: string): Promise<void> {
  moveTargets.delete("NOTES");
  await replicas(NOTES)
    .get(name)
    .add(text)
    .finally(() => moveTargets.add("NOTES"));
}
const soon = (check: () => unknown): Promise<unknown> => vi.waitFor(check, patience);

afterEach(() => reset());

/** Returns a plain object with these notes. */
async function plainWith(texts: readonly string[], id = OLD_NOTES.idFromName(`room ${crypto.randomUUID()}`)) {
  const old = (): DurableObjectStub<OldNotes> => OLD_NOTES.get(id);
  const inside = <Result>(work: (ctx: DurableObjectState) => Result) =>
    runInDurableObject(old(), (_, ctx) => work(ctx));
  const restart = async (given: Parameters<typeof conditions.set>[1] = {}): Promise<void> => {
    await inside((ctx) => ctx.abort("deploy")).catch(() => undefined);
    conditions.set(String(id), given);
  };
  for (const text of texts) await old().add(text);
  return { id, name: id.name ?? "", old, inside, restart };
}

async function connect(stub: { fetch(url: string, init: RequestInit): Promise<Response> }, kind: string) {
  const socket = (await stub.fetch(`http://notes/${kind}`, { headers: { upgrade: "websocket" } })).webSocket!;
  const seen: unknown[] = [];
  socket.addEventListener("message", ({ data }) => void seen.push(data));
  socket.addEventListener("close", ({ code }) => void seen.push(code));
  socket.accept();
  return { socket, seen };
}

describe("a move on first use", () => {
  test.each(["named", "unique"])("a %s object takes its rows, values, alarm and id there and back", async (kind) => {
    const { id, old, inside, restart } = await plainWith(
      ["a"],
      kind === "unique" ? OLD_NOTES.newUniqueId() : undefined,
    );
    await Promise.all([old().put("one"), old().ringIn(3_600_000)]);
    const before = { ...(await old().describe()) };
    expect(await moving.get(id).list()).toEqual(["a"]);
    // If a move takes long, the plain object serves the call that has started it.
    await soon(async () => expect(await inside(({ storage }) => storage.getAlarm())).toBeNull());
    await moving.get(id).add("b");
    expect(await inside(textsIn)).toEqual(["a"]);
    expect(before).toMatchObject(await moving.get(id).describe());
    expect(await moving.get(id).put("two")).toEqual(["one", "two"]);
    await restart({ vars: back });
    await returning.get(id).add("c");
    expect(await inside(textsIn)).toEqual(["a", "b", "c"]);
    expect(await old().put("two")).toEqual(["one", "two"]);
    expect((await old().describe()).alarmMs).toBe(before.alarmMs);
  });

  test("callers of the old binding are served before the move, and forwarded in their order after it", async () => {
    const { name, old, inside } = await plainWith(["a"]);
    const stub = old();
    expect(await stub.size).toBe(1);
    await moving.get(name).fetch("http://notes", { method: "POST", body: "b" });
    await Promise.all(["c", "d", "e"].map((text) => stub.add(text)));
    const response = await stub.fetch("http://notes", { method: "POST", body: "f" });
    expect(await response.json()).toEqual(["a", "b", "c", "d", "e", "f"]);
    expect(await inside(textsIn)).toEqual(["a"]);
  });

  test("a new name begins in the replicated class, and old callers find it there", async () => {
    const { name, old, inside } = await plainWith([]);
    const stub = moving.getByName(name);
    await Promise.all(["a", "b", "c"].map((text) => stub.add(text)));
    expect(await old().list()).toEqual(["a", "b", "c"]);
    await expect(inside(textsIn)).rejects.toThrow("no such table");
  });

  test("a call that waits in the plain object ends there, and its write moves along", async () => {
    const { name, old } = await plainWith(["a"]);
    await Promise.all([old().add("late", 1000), moving.move(name)]);
    expect(await unaware.get(name).list()).toEqual(["a", "late"]);
  });

  test("calls and streams that never end postpone a move twice, and are then interrupted", async () => {
    const { name, old } = await plainWith(["a"]);
    const poll = old().add("never", 60_000).then(String, String);
    const events = (await old().fetch("http://notes/events")).arrayBuffer().catch(String);
    await expect(moving.move(name)).rejects.toThrow("open calls or streams");
    await moving.get(name).add("b");
    await expect(moving.move(name)).rejects.toThrow("open calls or streams");
    expect(await moving.move(name)).toBe("replicated");
    expect(await poll).toContain("interrupted");
    await events;
    expect(await unaware.get(name).list()).toEqual(["a", "b"]);
  });

  test.each(["hibernating", "accepted"])("%s sockets close in both directions, and keep their writes", async (kind) => {
    const { name, old, restart } = await plainWith([]);
    const first = await connect(old(), kind);
    first.socket.send("a");
    const second = await connect(moving.get(name), kind);
    await soon(() => expect(first.seen).toEqual(["a", 1012]));
    const forwarded = await connect(old(), kind);
    forwarded.socket.send("b");
    await soon(() => expect(forwarded.seen).toEqual(["b"]));
    await restart({ vars: back });
    expect(await returning.get(name).list()).toEqual(["a", "b"]);
    await soon(() => expect(second.seen).toEqual([1012]));
  });

  test.each(["hibernating", "accepted"])("each message on a %s socket until it closes is stored", async (kind) => {
    const { name, old } = await plainWith(["0"]);
    const { socket, seen } = await connect(old(), kind);
    const [moved, sent] = [moving.move(name), ["0"]];
    while (socket.readyState === WebSocket.OPEN) {
      socket.send(String(sent.length));
      sent.push(String(sent.length));
      // A move waits only a second for a socket to close, so no backlog may build up.
      while (socket.readyState === WebSocket.OPEN && seen.length < sent.length - 1) await scheduler.wait(1);
    }
    await moved;
    expect(seen.at(-1)).toBe(1012);
    expect(await unaware.get(name).list()).toEqual(sent);
  });

  test("code that stays behind can neither write nor erase the mark of the move", async () => {
    const { name, inside } = await plainWith(["a"]);
    await moving.move(name);
    await expect(inside(({ storage }) => storage.kv.put("late", 1))).rejects.toThrow("has moved");
    await expect(inside(({ storage }) => storage.deleteAll())).rejects.toThrow("has moved");
  });

  test("a moved object moves another one by calling it", async () => {
    const [one, other] = [await plainWith([]), await plainWith(["a"])];
    await moving.get(one.name).addTo(other.name, "b");
    expect(await unaware.get(one.name).list()).toEqual(["sent b"]);
    expect(await unaware.get(other.name).list()).toEqual(["a", "b"]);
  });

  test.each(["export", "exportStream"] as const)(
    "%s() of an object that has not moved has its data",
    async (method) => {
      const { name } = await plainWith(["a"]);
      await expect(replicas(NOTES).get(name).$admin[method]()).rejects.toThrow("is in its plain class");
      const exported = await new Response(await moving.get(name).$admin[method]()).bytes();
      await moving.get(name).add("b");
      await moving.get(name).$admin.restore(exported);
      expect(await moving.get(name).list()).toEqual(["a"]);
    },
  );

  test("a restore replaces the data of an object that has not moved, or was deleted", async () => {
    const [source, { name, old }] = [await plainWith(["a"]), await plainWith(["b"])];
    await moving.move(source.name);
    const exported = await moving.get(source.name).$admin.export();
    await expect(replicas(NOTES).get(name).$admin.restore(exported)).rejects.toThrow("is in its plain class");
    await moving.get(name).$admin.restore(exported);
    expect(await old().list()).toEqual(["a"]);
    await moving.get(name).$admin.delete();
    await moving.get(name).$admin.restore(exported);
    expect(await moving.get(name).list()).toEqual(["a"]);
  });

  test("an export is refused while the plain object keeps the data", async () => {
    const { name, restart } = await plainWith(["a"]);
    await moving.move(name);
    await restart({ vars: back });
    await returning.get(name).$admin.export();
    await returning.get(name).add("b");
    await expect(returning.get(name).$admin.export()).rejects.toThrow("is in its plain class");
  });

  test("an object that was deleted and created again serves both bindings, without its old data", async () => {
    const { name, old } = await plainWith(["a"]);
    await moving.move(name);
    await moving.get(name).$admin.delete();
    await moving.get(name).$admin.create();
    await old().add("b");
    expect(await moving.get(name).list()).toEqual(["b"]);
  });

  test("a moved object serves a new isolate without the old one, by name and by id, in as many requests", async () => {
    const { id, name, restart } = await plainWith(["a"]);
    await moving.get(name).add("b");
    await moving.get(moving.idFromString(String(id))).add("c");
    await restart({ isDown: true });
    const paths: string[] = [];
    const getByName = (node: string): object => ({
      fetch: (url: string, init: RequestInit) => paths.push(url) > 0 && NOTES.getByName(node).fetch(url, init),
    });
    const cold = () => replicas(new Proxy(NOTES, { get: () => getByName }));
    const sent = (): string[] => paths.splice(0).filter((path) => !path.includes("status"));
    await cold().get(name).list();
    const usual = sent();
    expect(await cold().movingFrom(OLD_NOTES).get(name).list()).toEqual(["a", "b", "c"]);
    expect(usual).not.toEqual([]);
    expect(sent()).toEqual(usual);
    expect(
      await cold()
        .movingFrom(OLD_NOTES)
        .get(moving.idFromString(String(id)))
        .list(),
    ).toHaveLength(3);
  });

  test("an object that has moved under its id moves again when a caller brings its name", async () => {
    const { id, name, restart } = await plainWith(["a"]);
    await restart();
    const nameless = moving.idFromString(String(id));
    await expect(moving.move(nameless)).rejects.toThrow("does not show the name");
    await moving.get(nameless).add("b");
    expect(await moving.move(name)).toBe("replicated");
    await restart({ isDown: true });
    await moving.get(nameless).add("c");
    expect(await unaware.get(name).list()).toEqual(["a", "b", "c"]);
    expect(await unaware.get(name).describe()).toMatchObject({ id: String(id), name });
  });

  test("an object that moveTables has moved keeps its later writes", async () => {
    const { name, old, inside } = await plainWith(["a"]);
    await inside((ctx) => moveTables(ctx, NOTES, name, env));
    await replicas(NOTES).get(name).add("b");
    await moving.get(name).add("c");
    expect(await old().list()).toEqual(["a", "b", "c"]);
  });

  test("an object without movable() serves new callers, and the log and a sweep name the cause", async () => {
    using log = vi.spyOn(console, "log");
    const notes = replicas(NOTES).movingFrom(UNMOVABLE_NOTES);
    for (const text of ["a", "b"]) await notes.get("earlier").add(text);
    expect(await UNMOVABLE_NOTES.getByName("earlier").list()).toEqual(["a", "b"]);
    expect(log.mock.calls.filter(([line]) => String(line).includes("is not movable"))).toHaveLength(1);
    await expect(notes.move("earlier")).rejects.toThrow("is not movable");
  });

  test("swapped bindings are named by a call and by a sweep", async () => {
    const swapped = replicas(OLD_NOTES as unknown as typeof NOTES).movingFrom(NOTES);
    const advice = "replicas(newBinding).movingFrom(oldBinding)";
    const { name, old } = await plainWith(["a"]);
    await expect(swapped.move(name)).rejects.toThrow(advice);
    await expect(swapped.get("swapped", { timeoutMs: 5000 }).add("a")).rejects.toThrow(advice);
    expect(await old().list()).toEqual(["a"]);
  });

  test.each([
    [{ NOTES: undefined }, "no Durable Object binding of that name"],
    [{ NOTES: OLD_NOTES }, "its own binding"],
    [{ NOTES: PORTED_NOTES, CALLED: NOTES }, "names NOTES, but the caller passes CALLED"],
  ])("with %o the plain object serves, and a sweep reports: %s", async (vars, cause) => {
    const { name, inside, restart } = await plainWith(["a"]);
    await restart({ vars });
    await moving.get(name).add("b");
    await expect(moving.move(name)).rejects.toThrow(cause);
    expect(await inside(textsIn)).toEqual(["a", "b"]);
  });

  test("wrong arguments are named", () => {
    expect(() => movable(WrappedNotes, { to: "NOTES" })).toThrow("plain Durable Object");
    expect(() => movable(Notes, { to: NOTES as never })).toThrow("the name of a binding");
    expect(() => unaware.movingFrom(undefined as never)).toThrow("binding of the plain class");
    expect(() => unaware.movingFrom(NOTES)).toThrow("binding of the plain class");
  });
});

describe("writes on both sides", () => {
  test("a caller that forgets movingFrom is refused until the object has moved", async () => {
    const { name } = await plainWith(["a"]);
    const forgetful = replicas(NOTES).get(name);
    await expect(forgetful.add("b")).rejects.toThrow("movingFrom");
    await moving.move(name);
    await forgetful.add("c");
    await moving.move(name);
    expect(await forgetful.list()).toEqual(["a", "c"]);
  });

  test.each(["plain", "replicated"] as const)(
    "a move replaces nothing until told to keep the %s data",
    async (keep) => {
      const { name, old } = await plainWith(["plain"]);
      await addBeforeMovable(name, "replicated");
      await expect(moving.move(name)).rejects.toThrow("neither was replaced");
      expect([await old().list(), await unaware.get(name).list()]).toEqual([["plain"], ["replicated"]]);
      await moving.move(name, { keep });
      expect([await old().list(), await unaware.get(name).list()]).toEqual([[keep], [keep]]);
    },
  );

  test.each([
    ["before the move", {}],
    ["in the rollback", back],
  ])("the plain data is kept with the alarm that was set %s", async (when, vars) => {
    const { name, old, inside, restart } = await plainWith(["a"]);
    const [first, second] = [Date.now() + 3_600_000, Date.now() + 7_200_000];
    await inside(({ storage }) => storage.setAlarm(first));
    await moving.move(name);
    await restart();
    await inside(({ storage }) => void storage.sql.exec("INSERT INTO notes VALUES ('plain')"));
    if (when === "in the rollback") await inside(({ storage }) => storage.setAlarm(second));
    await restart({ vars });
    await runDurableObjectAlarm(old());
    await moving.move(name, { keep: "plain" });
    expect((await old().describe()).alarmMs).toBe(when === "in the rollback" ? second : first);
  });

  test("the error describes both sides, and its advice shows the plain data without losing the other", async () => {
    const { name, old } = await plainWith(["a", "b"]);
    await addBeforeMovable(name, "c");
    await unaware.get(name).put("one");
    await expect(moving.move(name)).rejects.toThrow(
      "plain object (rows of notes: 2, values: 0) and the replicated one (rows of notes: 1, values: 1)",
    );
    const exported = await moving.get(name).$admin.export();
    await moving.move(name, { keep: "plain" });
    expect(await old().list()).toEqual(["a", "b"]);
    await moving.get(name).$admin.restore(exported);
    expect(await old().list()).toEqual(["c"]);
  });

  test.each([{}, back])("an empty plain object leaves the data of a replicated one alone, with %o", async (vars) => {
    const { name, old, restart } = await plainWith([]);
    await restart({ vars });
    await addBeforeMovable(name, "a");
    expect(await moving.move(name)).toBe(vars === back ? "plain" : "replicated");
    expect(await old().list()).toEqual(["a"]);
  });

  test.each([
    ["plain", {}],
    ["plain", back],
    ["replicated", back],
  ] as const)(
    "a sweep finds the writes of a rolled back version, and keeps the %s data with %o",
    async (keep, vars) => {
      const { name, old, inside, restart } = await plainWith(["a"]);
      await moving.move(name);
      await moving.get(name).add("replicated");
      await restart({ vars });
      await inside(({ storage }) => void storage.sql.exec("INSERT INTO notes VALUES ('plain')"));
      await expect(moving.move(name)).rejects.toThrow("neither was replaced");
      expect(await moving.move(name, { keep })).toBe(vars === back ? "plain" : "replicated");
      expect(await old().list()).toEqual(["a", keep]);
    },
  );
});

describe("bindings that change after a move", () => {
  const ported = replicas(PORTED_NOTES).movingFrom(OLD_NOTES);
  const changed = { NOTES: PORTED_NOTES, FORMER: NOTES };

  test("with another target, the object serves where it is until the advised setting moves it on", async () => {
    const { name, old, restart } = await plainWith(["a"]);
    await moving.move(name);
    await restart({ vars: changed });
    await ported.get(name).add("b");
    await expect(ported.move(name)).rejects.toThrow('RAFT_MOVE_BACK = ["FORMER"]');
    expect(await unaware.get(name).list()).toEqual(["a", "b"]);
    await restart({ vars: { ...changed, RAFT_MOVE_BACK: ["FORMER"] } });
    expect(await ported.move(name)).toBe("replicated");
    await old().add("c");
    expect(await replicas(PORTED_NOTES).get(name).list()).toEqual(["a", "b", "c"]);
  });

  test.each([{}, back])("with %o, an object of moveTables fails while another class is the target", async (vars) => {
    const { name, old, inside, restart } = await plainWith(["a"]);
    await inside((ctx) => moveTables(ctx, NOTES, name, env));
    await restart({ vars: { ...vars, ...changed } });
    await expect(ported.get(name).list()).rejects.toThrow("NOTES does not have it");
    await restart({ vars });
    expect(await old().list()).toEqual(["a"]);
  });

  test("an object of moveTables does not take a restored object of another class for its copy", async () => {
    const { name, old, inside, restart } = await plainWith(["a"]);
    await inside((ctx) => moveTables(ctx, NOTES, name, env));
    const other = replicas(PORTED_NOTES).get(name);
    await other.add("another object's");
    await other.$admin.restore(await other.$admin.export());
    await restart({ vars: changed });
    await expect(Promise.resolve(old().list())).rejects.toThrow("NOTES does not have it");
    await restart({ vars: {} });
    expect(await old().list()).toEqual(["a"]);
  });

  test("an object of moveTables that was deleted and created again serves once its class is confirmed", async () => {
    const { name, old, inside } = await plainWith(["a"]);
    await inside((ctx) => moveTables(ctx, NOTES, name, env));
    await unaware.get(name).$admin.delete();
    await unaware.get(name).$admin.create();
    await expect(moving.move(name)).rejects.toThrow('keep: "replicated"');
    await moving.move(name, { keep: "replicated" });
    expect(await old().list()).toEqual([]);
  });

  test.each(["named", "unique"])("a restored %s object is found by its id of an earlier deployment", async (kind) => {
    const { name: given, restart } = await plainWith([]);
    const id = kind === "named" ? UNMOVABLE_NOTES.idFromName(given) : UNMOVABLE_NOTES.newUniqueId();
    const name = id.name ?? String(id);
    const identity = identityOf(id, await groupOf(name));
    await addBeforeMovable(`source ${given}`, "a");
    const exported = await unaware.get(`source ${given}`).$admin.export();
    async function* pages() {
      for await (const page of decodeExport(exported, () => {})) yield { ...page, identity };
    }
    const frames = await Array.fromAsync(encodeFrames({ id: given, version: 1 }, pages()));
    await moving.get(name).$admin.restore(concatenate(frames));
    const former = moving.idFromString(String(id));
    await moving.get(former).add("b");
    expect(await moving.move(former)).toBe("replicated");
    await restart({ vars: back });
    expect(await returning.move(former)).toBe(kind === "named" ? "plain" : "replicated");
    expect(await returning.get(former).list()).toEqual(["a", "b"]);
  });

  test.each([{}, back])("with %o, calls fail until the class with the data is bound under some name", async (vars) => {
    const { name, old, inside, restart } = await plainWith(["a"]);
    await moving.move(name);
    await old().add("b");
    await restart({ vars: { ...vars, NOTES: PORTED_NOTES } });
    await expect(ported.move(name)).rejects.toThrow("Bind that class again");
    await expect(ported.get(name).list()).rejects.toThrow("Bind that class again");
    await restart({ vars: { ...vars, ...changed } });
    expect(await old().list()).toEqual(["a", "b"]);
    expect(await inside(textsIn)).toEqual(vars === back ? ["a", "b"] : ["a"]);
  });
});

describe("the way back", () => {
  test("RAFT_MOVE_BACK can name the old binding, and that of another class has no effect", async () => {
    const { name, inside, restart } = await plainWith(["a"]);
    await restart({ vars: { RAFT_MOVE_BACK: ["UNMOVABLE_NOTES"] } });
    expect(await moving.move(name)).toBe("replicated");
    const vars = { RAFT_MOVE_BACK: ["OLD_NOTES"] };
    await restart({ vars });
    await replicas(NOTES, { ...env, ...vars })
      .movingFrom(OLD_NOTES)
      .get(name)
      .add("b");
    expect(await inside(textsIn)).toEqual(["a", "b"]);
  });

  test("a half restored object returns only after a whole restore", async () => {
    const { name, inside, restart } = await plainWith(["a"]);
    await moving.move(name);
    await moving.get(name).add("b");
    const exported = await unaware.get(name).$admin.export();
    const target = groupTarget(groupEnvironment(NOTES, env), await groupOf(name), 10_000);
    const page = pageOf({ name: "replicated_values", key: ["key"], columns: ["key"] }, null, null, []);
    await sendPages(target, [{ ...page, copy: nextCopy(), version: 1, step: 0, isLast: false }]);
    await expect(unaware.get(name).list()).rejects.toThrow("A restore of this object");
    await restart({ vars: back });
    await expect(returning.move(name)).rejects.toThrow("A restore of this object");
    expect(await inside(textsIn)).toEqual(["a"]);
    await unaware.get(name).$admin.restore(exported);
    expect(await returning.move(name)).toBe("plain");
    expect(await inside(textsIn)).toEqual(["a", "b"]);
  });

  test("a call that waits in the replicated object ends there, and its write moves along", async () => {
    const { name, inside, restart } = await plainWith(["a"]);
    await moving.move(name);
    await restart({ vars: back });
    const stub = moving.getByName(name);
    await Promise.all([stub.add("late", 500), stub.list().then(() => returning.move(name))]);
    expect(await inside(textsIn)).toEqual(["a", "late"]);
  });

  test("callers with opposite settings lose and double nothing while an object moves in, back and in again", async () => {
    const { name, old, restart } = await plainWith([]);
    const added: string[] = [];
    for (const [round, vars] of [{}, back, {}].entries()) {
      await restart({ vars });
      const callers = [moving.get(name), returning.get(name), old()].map(async (stub, caller) => {
        for (let count = 0; count < 6; count += 1) {
          await stub.add(`${round} ${caller} ${count}`, 20);
          added.push(`${round} ${caller} ${count}`);
        }
      });
      await Promise.all(callers);
      expect(await moving.move(name)).toBe(vars === back ? "plain" : "replicated");
    }
    expect((await unaware.get(name).list()).toSorted()).toEqual(added.toSorted());
  });

  test("the replicated object that was left runs no call, restore or alarm, and its data does not return", async () => {
    const { name, old, restart } = await plainWith(["a"]);
    await moving.get(name).put("outdated");
    const exported = await unaware.get(name).$admin.export();
    await restart({ vars: back });
    await moving.get(name).ringIn(1000);
    await returning.move(name);
    await expect(addBeforeMovable(name, "b")).rejects.toThrow("is in its plain class");
    await expect(unaware.get(name).$admin.restore(exported)).rejects.toThrow("is in its plain class");
    await soon(async () => expect(await old().list()).toEqual(["a", "rang"]));
    await old().erase();
    await restart();
    expect(await moving.get(name).put("new")).toEqual(["new"]);
    expect(await unaware.get(name).list()).toEqual([]);
  });
});

describe.each(["before", "after"])("a plain object that ends %s a step arrives", (when) => {
  test.each(["in", "back"])("continues its move %s, and the step does no harm if it arrives again", async (way) => {
    let step = 0;
    for (let isInterrupted = true; isInterrupted; step += 1) {
      const { name, old, restart } = await plainWith(["a"]);
      const vars = way === "back" ? back : {};
      if (way === "back") await moving.move(name);
      let left = step;
      const late: (() => Promise<Response>)[] = [];
      await restart({
        vars,
        intercept: async (body, send, ctx) => {
          if (!/#(?:residence|import|export)/.test(body) || (left -= 1) >= 0) return await send();
          await (when === "after" ? send() : ctx.storage.sync());
          late.push(send);
          ctx.abort("interrupted");
          throw new Error("not reached");
        },
      });
      await moving.move(name).catch(() => undefined);
      isInterrupted = late.length > 0;
      await restart({ vars });
      await old().add("b");
      await moving.get(name).add("c");
      for (const send of late) await (await send()).arrayBuffer();
      expect(await moving.move(name)).toBe(way === "back" ? "plain" : "replicated");
      expect(await moving.get(name).list()).toEqual(["a", "b", "c"]);
    }
    expect(step).toBeGreaterThan(way === "back" ? 2 : 5);
  });
});

test.each([back, {}])("without a caller, the alarm ends an interrupted move back as %o demands", async (vars) => {
  const { name, old, inside, restart } = await plainWith(["a"]);
  await moving.get(name).add("b");
  await restart({
    vars: back,
    intercept: (body, send, ctx) => (body.includes("#export") ? (ctx.abort("interrupted") as never) : send()),
  });
  await expect(moving.move(name)).rejects.toThrow("interrupted");
  await restart({ vars });
  expect(await runDurableObjectAlarm(old())).toBe(true);
  expect(await (vars === back ? inside(textsIn) : unaware.get(name).list())).toEqual(["a", "b"]);
});

describe("a class that extends Replicated", () => {
  const ported = replicas(PORTED_NOTES).movingFrom(OLD_NOTES);
  const vars = { NOTES: PORTED_NOTES };

  test.each(["read", "request"])("a %s moves the object over the rows of onCreate, with its alarm", async (first) => {
    const { name, old, inside, restart } = await plainWith(["a"]);
    await restart({ vars });
    await old().ringIn(3_600_000);
    const { alarmMs } = await old().describe();
    const stub = ported.get(name);
    expect(await (first === "read" ? stub.list() : (await stub.fetch("http://notes")).json())).toEqual(["a"]);
    expect(await stub.alarmMs()).toBe(alarmMs);
    expect(await stub.identity()).toEqual([String(old().id), name]);
    await stub.add("b");
    await restart({ vars: { ...vars, ...back } });
    await old().add("c");
    expect(await inside(textsIn)).toEqual(["a", "b", "c"]);
    expect(await stub.list()).toEqual(["a", "b", "c"]);
  });

  test("the write of a call is not taken for a row of onCreate", async () => {
    const { name, restart } = await plainWith(["a"]);
    await restart({ vars });
    await replicas(PORTED_NOTES).get(name).add("b");
    await expect(ported.move(name)).rejects.toThrow("neither was replaced");
  });

  test("an object with a schedule stays replicated, and goes on serving", async () => {
    const { name, old, restart } = await plainWith([]);
    await restart({ vars });
    await ported.get(name).addTomorrow();
    await restart({ vars: { ...vars, ...back } });
    await expect(ported.move(name)).rejects.toThrow("pending schedules");
    expect(await old().list()).toEqual(["seed"]);
  });
});
