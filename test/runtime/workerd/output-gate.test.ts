/**
 * Tests the output gate, which the driver relies on: a message after a write is held until the write is durable, and a
 * message before it is not.
 *
 * Local workerd shows: After a write whose commit fails, no message or response leaves. A message after a write leaves
 * later than one without a write. A message before a write leaves as early as without it. When an object is aborted, no
 * message has arrived whose write is lost. It does not show how long a commit takes on Cloudflare, where other machines
 * confirm it. Nor does it show that a message before a lost write leaves, because local commits are so fast that the
 * object ends before it can send.
 */

import { env, exports } from "cloudflare:workers";
import { beforeAll, expect, test, vi } from "vitest";
import { callContext } from "../../../src/support/platform/observed.ts";
import { cartOf, type GateEnv, type Gateless, type Step } from "./gate-objects.ts";

const { GATE, SINK } = env as unknown as GateEnv;
const worker = Reflect.get(exports, "Gateless") as Service<Gateless>;

const write = (name: string): Step => ({ kind: "write", name });
const spoil = (name: string): Step => ({ kind: "spoil", name });
const send = (name: string): Step => ({ kind: "send", name });
const chunk = (name: string): Step => ({ kind: "chunk", name });
const turns = (count: number): Step => ({ kind: "turns", count });
const abort: Step = { kind: "abort" };

let runs = 0;

interface Result {
  /** The response of each gate, in order, as far as it arrived. */
  readonly answers: readonly string[];
  /** The messages that reached the sink, in order. */
  readonly arrived: readonly string[];
  /** The durable writes of each gate. */
  readonly written: readonly (readonly string[])[];
}

/** Starts all gates at the same moment in the given order, with one sink. */
async function run(...gates: readonly (readonly Step[])[]): Promise<Result> {
  runs += 1;
  const sink = `sink-${runs}`;
  const names = gates.map((_, position) => `gate-${runs}-${position}`);
  // All objects exist before the measurement.
  await SINK.getByName(sink).names();
  for (const name of names) await GATE.getByName(name).written();
  const answers = await Promise.all(gates.map((steps, position) => ask(names[position]!, sink, steps)));
  await scheduler.wait(20);
  const written = await Promise.all(names.map(async (name) => await GATE.getByName(name).written()));
  return { answers, written, arrived: await SINK.getByName(sink).names() };
}

async function ask(gate: string, sink: string, steps: readonly Step[]): Promise<string> {
  let arrived = "";
  try {
    const body = JSON.stringify({ sink, steps });
    const response = await GATE.getByName(gate).fetch("https://gate.test/", { method: "POST", body });
    for await (const bytes of response.body as ReadableStream<Uint8Array>) arrived += new TextDecoder().decode(bytes);
    return arrived;
  } catch {
    return `${arrived}reset`;
  }
}

// The plugin's flags turn bundles off, which would hide a call that passes a gate in one.
beforeAll(() => {
  const spy = vi.spyOn(callContext, "resumesInOwnRequest", "get").mockReturnValue(true);
  return () => spy.mockRestore();
});

test("no message or response leaves after a write whose commit fails", async () => {
  expect(await run([spoil("x"), send("m")])).toEqual({ answers: ["reset"], written: [[]], arrived: [] });
  expect(await run([spoil("x")])).toMatchObject({ answers: ["reset"] });
});

test("a message and a response leave after a durable write", async () => {
  expect(await run([write("x"), send("m")])).toEqual({ answers: ["done"], written: [["x"]], arrived: ["m"] });
});

test("all messages after the write are held, whatever was sent before it", async () => {
  const result = await run([send("m1"), turns(5), spoil("x"), send("m2"), send("m3")]);
  expect(result).toEqual({ answers: ["reset"], written: [[]], arrived: ["m1"] });
});

test("a response that has begun goes on only after a durable write", async () => {
  expect(await run([write("x"), chunk("m")])).toMatchObject({ answers: ["m"], written: [["x"]] });
  expect(await run([chunk("m"), turns(5), spoil("x"), chunk("n")])).toMatchObject({
    answers: ["mreset"],
    written: [[]],
  });
  expect(await run([chunk("m"), turns(5), write("x"), chunk("n"), abort])).toMatchObject({ answers: ["mreset"] });
});

test("a message after a write is overtaken by one without a write", async () => {
  expect((await run([write("x"), send("held")], [send("free")])).arrived).toEqual(["free", "held"]);
  // Without the write they arrive in the order in which they were sent.
  expect((await run([send("first")], [send("second")])).arrived).toEqual(["first", "second"]);
});

test("a message before a write is not held, so a leader's disk and network work in parallel", async () => {
  expect((await run([send("early"), write("x")], [send("free")])).arrived).toEqual(["early", "free"]);
  const both = await run([send("early"), write("x"), send("late")], [send("free"), write("y"), send("late too")]);
  expect(both.arrived).toEqual(["early", "free", "late", "late too"]);
});

test("an object that is aborted after a write has lost the write, and has not sent the messages after it", async () => {
  expect(await run([write("x"), send("m"), abort])).toEqual({ answers: ["reset"], written: [[]], arrived: [] });
});

test("hazard-02 whenever an object is aborted, no message has arrived whose write is lost", async () => {
  const ends = new Set<string>();
  // A slow disk needs more turns for a commit.
  for (let count = 0; count < 8 || (!ends.has("written 1, arrived 1") && count < 2000); count += 1 + (count >> 3)) {
    const { written, arrived } = await run([write("x"), turns(count), send("m"), turns(count % 3), abort]);
    ends.add(`written ${written[0]!.length}, arrived ${arrived.length}`);
  }
  expect([...ends]).not.toContain("written 0, arrived 1");
  // Some aborts came early, and some late.
  expect([...ends]).toContain("written 0, arrived 0");
  expect([...ends]).toContain("written 1, arrived 1");
});

test("a call of a replicated object stays behind its caller's gate, also while other requests could carry it", async () => {
  const cart = cartOf("gate");
  const add = (name: string): Step => ({ kind: "add", cart: "gate", name });
  await cart.add("other", 0);
  const others = { goOn: true };
  const busy = (async () => {
    // Calls that follow each other without a timer can keep those of the test from firing.
    while (others.goOn) await worker.addOften("gate", "other").then(() => scheduler.wait(1));
  })();
  for (let round = 0; round < 5; round += 1) {
    expect(await run([spoil("x"), add("lost")])).toMatchObject({ answers: ["reset"], written: [[]] });
  }
  others.goOn = false;
  await busy;
  await run([write("x"), add("kept"), turns(5)]);
  await expect.poll(async () => [...(await cart.items()).keys()]).toEqual(["kept", "other"]);
});

test("the answers of a replicated object pass their caller's input gate one by one", async () => {
  await cartOf("counts").add("other", 0);
  const gate = GATE.getByName("counts");
  const counts = await Promise.all(Array.from({ length: 30 }, async () => await gate.countAfterCall("counts")));
  expect(new Set(counts).size).toBe(30);
});

test("objects that wait for the search of another stay within their blockConcurrencyWhile", async () => {
  const cart = crypto.randomUUID();
  const gates = Array.from({ length: 6 }, (_, at) => GATE.getByName(`blocking${at}`));
  await Promise.all(gates.map(async (gate) => await gate.addWhileBlocking(cart)));
  expect(await cartOf(cart).total()).toBe(6);
});

test("a message of a WebSocket leaves only after a durable write", async () => {
  const received = async (...steps: Step[]): Promise<string[]> => {
    const headers = { upgrade: "websocket" };
    const socket = (await GATE.getByName(crypto.randomUUID()).fetch("https://gate.test/", { headers })).webSocket!;
    const messages: string[] = [];
    socket.accept();
    socket.addEventListener("message", ({ data }) => void messages.push(String(data)));
    socket.send(JSON.stringify(steps));
    await new Promise((resolve) => {
      socket.addEventListener("close", resolve);
      socket.addEventListener("error", resolve);
    });
    return messages;
  };
  expect(await received(write("x"), chunk("m"))).toEqual(["m"]);
  expect(await received(chunk("m"), turns(5), spoil("x"), chunk("n"))).toEqual(["m"]);
});
