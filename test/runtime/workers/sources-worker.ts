/** A Worker that reads each clock and generator of workerd in the world of a state machine. */

import * as nodeCrypto from "node:crypto";
import { inWorld, type Visitor } from "../../../src/machines/guard/machine-world.ts";
import { Chance } from "../../../src/node/sandbox/chance.ts";

interface Untyped {
  Temporal: { Now: Record<string, (zone?: string) => unknown> };
}
const { Now } = (globalThis as unknown as Untyped).Temporal;
const { randomInt, randomBytes, randomFillSync, randomUUID, generateKeySync } = nodeCrypto;
const unlisted = nodeCrypto as unknown as { randomUUIDv7(): string; pseudoRandomBytes: typeof randomBytes };
const [KeptDate, keptInstant] = [Date, Now["instant"]!];
const [keptDraw, keptPerformance] = [crypto.getRandomValues.bind(crypto), performance.now.bind(performance)];
/** At the beginning of 1970, the last one has another date than UTC. */
const zones = [undefined, "Asia/Kathmandu", "America/Lima"];
class Stamp extends Date {}
const format = new Intl.DateTimeFormat("en", { minute: "numeric", second: "numeric", fractionalSecondDigits: 3 });

/** For each name with the verdict `same`, the ways in which it shows the time or chance. */
const sources: Record<string, (() => unknown)[]> = {
  Date: [() => Date.now(), () => Date(), () => +new Date(), () => +new KeptDate(), () => +new Stamp()],
  Temporal: [
    keptInstant,
    ...Object.getOwnPropertyNames(Now).flatMap((name) => zones.map((zone) => () => Now[name]!(zone))),
  ],
  Intl: [() => format.format(), () => JSON.stringify(format.formatToParts())],
  File: [() => new File([], "").lastModified, () => new File([], "", { type: "text/plain" }).lastModified],
  Event: [() => new Event("").timeStamp],
  performance: [() => performance.now(), keptPerformance, () => performance.timeOrigin],
  process: [() => process.hrtime(), () => process.hrtime.bigint(), () => process.uptime()],
  Math: [() => Math.random()],
  crypto: [
    () => crypto.randomUUID(),
    () => crypto.getRandomValues(new Uint8Array(9)),
    () => keptDraw(new Uint8Array(9)),
  ],
  // The third empties the function's own buffer.
  randomInt: [() => randomInt(1e9), () => randomInt(-5, 5), () => Array.from({ length: 700 }, () => randomInt(9))],
  randomBytes: [() => randomBytes(9).toHex(), () => randomBytes(6144).toHex().slice(-32)],
  pseudoRandomBytes: [() => unlisted.pseudoRandomBytes(9).toHex()],
  randomFillSync: [() => randomFillSync(new Uint8Array(9))],
  randomUUID: [() => randomUUID()],
  randomUUIDv7: [() => unlisted.randomUUIDv7()],
  generateKeySync: [() => generateKeySync("aes", { length: 128 }).export().toHex()],
  webcrypto: [() => nodeCrypto.webcrypto.randomUUID()],
};

const visitor: Visitor = {
  isCalling: true,
  useStorage: () => {},
  refuse: (reason) => {
    throw new Error(reason);
  },
};

/** Reads all ways of these sources. With a seed, it does so as one command, whose time is that number too. */
export interface Step {
  readonly names: readonly string[];
  readonly seed?: number;
}

function take({ names, seed }: Step): string[][] {
  const read = () => names.map((name) => sources[name]!.map((way) => String(way())));
  if (seed === undefined) return read();
  const chance = new Chance(new Uint8Array(32).fill(seed));
  return inWorld(visitor, { timeMs: () => seed, chance: () => chance }, true, read);
}

function namesOf(owner: object | null): string[] {
  if (owner === null || owner === Object.prototype) return [];
  return [...Object.getOwnPropertyNames(owner), ...namesOf(Reflect.getPrototypeOf(owner))];
}

export default {
  async fetch(request: Request): Promise<Response> {
    if (request.method === "POST") return Response.json((await request.json<Step[]>()).map(take));
    return Response.json({
      globals: namesOf(globalThis),
      exports: Object.keys(nodeCrypto),
      read: Object.keys(sources),
    });
  },
};
