/** Requests of clients for keys: puts, gets, deletions, counters and conditional writes. */

import { internalPath } from "../../../../src/node/protocol/calls.ts";
import type { Rule } from "../network.ts";
import type { Random } from "../../core/random.ts";
import { type RecordedRequest, requestsOf, isDone, type Seen } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { ask, begin, type Done, send, type StepKind } from "./step-kind.ts";

/** Most requests have an idempotency key. */
function mayRepeat(random: Random, marker: string): Record<string, string> {
  return random.chance(0.7) ? { "idempotency-key": marker.replace(/\d+$/, "-$&") } : {};
}

/** The states of keys that clients have seen. */
function seenOf(record: readonly RecordedRequest[]): { readonly key: string; readonly seen: Seen }[] {
  return requestsOf(record, "put", "get").flatMap((asked) => {
    if (!isDone(asked)) return [];
    const { intent, reply } = asked;
    const value = intent.kind === "put" ? intent.marker : String(reply.body["value"]);
    return [{ key: intent.key, seen: { revision: Number(reply.body["mod_revision"]), value } }];
  });
}

function put(system: SimulatedSystem, random: Random): Done {
  const [key, marker] = [random.pick(system.settings.keys), system.mark()];
  const intent = { kind: "put", key, marker } as const;
  return send(system, random, intent, "PUT", `kv/${key}`, { body: marker, headers: mayRepeat(random, marker) });
}

const singleSteps: readonly StepKind[] = [
  { name: "put", phase: "change", weight: 6, act: put },
  { name: "first-put", phase: "reliance", weight: 3, act: put },
  {
    name: "put-if-unchanged",
    phase: "change",
    weight: 3,
    act(system, random) {
      const known = seenOf(system.record);
      if (known.length === 0) return put(system, random);
      const marker = system.mark();
      const { key, seen } = random.pick(known);
      const headers = { "if-match": `"${seen.revision}"`, ...mayRepeat(random, marker) };
      const intent = { kind: "put", key, marker, ifMatch: seen } as const;
      return send(system, random, intent, "PUT", `kv/${key}`, { body: marker, headers });
    },
  },
  {
    name: "get",
    phase: "change",
    weight: 4,
    act(system, random) {
      const key = random.pick(system.settings.keys);
      const at = random.chance(0.5) ? `&node=${system.pickNode(random)}` : "";
      return send(system, random, { kind: "get", key }, "GET", `kv/${key}?format=json${at}`);
    },
  },
  {
    name: "delete",
    phase: "change",
    weight: 3,
    act(system, random) {
      const key = random.pick(system.settings.keys);
      return send(system, random, { kind: "delete", key }, "DELETE", `kv/${key}`);
    },
  },
  {
    name: "claim",
    phase: "change",
    weight: 3,
    act(system, random) {
      const [key, marker] = [random.pick(system.settings.keys), system.mark()];
      const body = `{"if":[{"key":"${key}","exists":false}],"then":[{"put":{"key":"${key}","value":"${marker}"}}]}`;
      const intent = { kind: "claim", key, marker } as const;
      return send(system, random, intent, "POST", "txn", { body, headers: mayRepeat(random, marker) });
    },
  },
  {
    name: "count",
    phase: "change",
    weight: 2,
    act(system, random) {
      const marker = system.mark();
      const key = `count-${marker}`;
      const headers = { "idempotency-key": marker };
      return send(system, random, { kind: "count", key, times: 1 }, "POST", `kv/${key}/increment`, { headers });
    },
  },
  {
    name: "count-in-session",
    phase: "change",
    weight: 0.6,
    act: (system, random) => begin(countInSession(system, random)),
  },
];

export const keySteps: readonly StepKind[] = [
  ...singleSteps,
  { name: "put-and-get", phase: "time", weight: 0, act: oftenRacing(putAndGet) },
  { name: "count-keyless", phase: "time", weight: 0, act: oftenRacing(countKeyless) },
  {
    name: "rush",
    phase: "change",
    weight: 4,
    act(system, random) {
      const common = singleSteps.filter(({ weight }) => weight > 1);
      const count = random.pick([3, 10, 40]);
      const all = system.shareIsolate(random, () =>
        Array.from({ length: count }, () => random.pick(common).act(system, random)),
      );
      return () => all.every((done) => done());
    },
  },
];

/** Half of the time, calls between nodes are slow meanwhile, and the Worker gives up some writes that arrive. */
function oftenRacing(work: (system: SimulatedSystem, random: Random) => Promise<void>): StepKind["act"] {
  return (system, random) => {
    const rule: Rule = ({ what, way }) => {
      if (way !== "request") return null;
      if (what === internalPath.raft) return { kind: "arrives", afterMs: 60 };
      return what === internalPath.propose && random.chance(0.3)
        ? { kind: "arrives", afterMs: 1, givenUpAfterMs: 2 }
        : null;
    };
    if (random.chance(0.5)) system.network.rules.add(rule);
    return begin(work(system, random).finally(() => system.network.rules.delete(rule)));
  };
}

/** Reads as soon as a write is acknowledged, before the followers know of its commit. */
async function putAndGet(system: SimulatedSystem, random: Random): Promise<void> {
  const [key, marker] = [random.pick(system.settings.keys), system.mark()];
  await ask(system.newClient(random), random, { kind: "put", key, marker }, "PUT", `kv/${key}`, { body: marker });
  for (let read = 0; read < 2; read += 1) {
    await ask(system.newClient(random), random, { kind: "get", key }, "GET", `kv/${key}?format=json`);
  }
}

async function countKeyless(system: SimulatedSystem, random: Random): Promise<void> {
  for (let count = 0; count < 3; count += 1) {
    const key = `count-${system.mark()}`;
    await ask(system.newClient(random), random, { kind: "count", key, times: 1 }, "POST", `kv/${key}/increment`);
  }
}

/** Sends two batches at the same time in one session. */
async function countInSession(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  const opened = await ask(client, random, { kind: "other" }, "POST", "sessions");
  const session = opened?.body["id"];
  if (typeof session !== "string") return;
  // Both together have more commands than a session remembers.
  const times = 600;
  const batches = [system.mark(), system.mark()].map((marker) => {
    const key = `count-${marker}`;
    const body = `{"increment":{"key":"${key}"}}\n`.repeat(times);
    const headers = { "idempotency-key": marker, "idempotency-session": session };
    return ask(client, random, { kind: "count", key, times }, "POST", "batch", { body, headers });
  });
  await Promise.all(batches);
}
