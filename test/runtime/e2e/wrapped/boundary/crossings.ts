/** Draws the crossings of a class's boundary: a kind of reference, its way out, its place within the value, and its use. */

import type { Random } from "../../../../simulation/core/random.ts";
import type { Place } from "../../../../harness/places.ts";

const targets = ["target", "proxiedTarget", "targetNamedLikeAStub", "stubOfTarget", "duplicate", "webStub"] as const;
const functions = ["function", "stubOfFunction"] as const;
const results = ["result", "resultThroughCapnWeb"] as const;
const ways = [...results, "callbackArgument", "serviceArgument", "twinArgument", "callbackResult"] as const;
const getters = ["getter", "throwingGetter", "methodOfGetter", "missingGetter"] as const;
const commonUses = ["method", "pipelined", "next", "on", "callback", "field", "missing", "sink"] as const;
/** The platform carries a reference in these places at each date. */
const places: readonly Place[] = ["field", "frozenField", "arrayItem", "mapKey", "mapValue", "setItem"];

export type Kind = (typeof targets | typeof functions)[number];
export type Way = (typeof ways)[number];
export type Use = (typeof commonUses | typeof getters)[number] | "call";

export interface Crossing {
  readonly kind: Kind;
  readonly way: Way;
  readonly path: readonly Place[];
  readonly use: Use;
}

/** Returns each kind at each way, with this share of its uses and at least one. */
export function drawCrossings(random: Random, share: number): Crossing[] {
  return [...targets, ...functions].flatMap((kind) =>
    ways.flatMap((way) => {
      const all: Use[] = [...commonUses, ...(functions.some((one) => one === kind) ? ["call" as const] : getters)];
      const uses = all.filter((use) => way !== "resultThroughCapnWeb" || !looksLikeMethod(kind, use));
      const certain = random.pick(uses);
      return uses
        .filter((use) => use === certain || random.chance(share))
        .map((use) => ({ kind, way, use, path: Array.from({ length: random.below(3) }, () => random.pick(places)) }));
    }),
  );
}

/** A caller knows only the getters of a bare target. Cap'n Web gets any other member as a method, as the manual's table says. */
function looksLikeMethod(kind: Kind, use: Use): boolean {
  return use === "missingGetter" || (kind === "webStub" && getters.some((one) => one === use));
}

/** Returns the words of the error with which a wrapped class refuses the crossing, if the manual's table has a row for it. */
export function refusalOf({ kind, way, use }: Crossing): string | undefined {
  if (["stubOfTarget", "duplicate", "stubOfFunction"].includes(kind)) return "new RpcStub()";
  if (!results.some((one) => one === way)) return undefined;
  if (use === "sink") return "WritableStream";
  return getters.some((one) => one === use) ? "Make it a method" : undefined;
}
