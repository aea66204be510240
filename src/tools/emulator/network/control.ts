/** The route `/_durable-raft/network`, which shows the state of the emulated network and sets its faults. */

import { isObject, parseJson } from "../../../support/json/json.ts";
import { isRegion, regions } from "./rules.ts";
import { type Faults, refusals, regionFaults, world } from "./world.ts";

/** `GET` returns the state. `PUT` replaces the faults, and begins the counts anew. */
export async function controlNetwork(request: Request): Promise<Response> {
  if (request.method === "PUT") {
    const faults = readFaults(parseJson(new Uint8Array(await request.arrayBuffer())));
    if (typeof faults === "string") return new Response(`${faults}\n`, { status: 400 });
    world.faults = faults;
    world.resetCounts();
  }
  const objects = Object.fromEntries([...world.objects].map(([name, { region }]) => [name, region]));
  return Response.json({ faults: world.faults, counts: world.counts, objects });
}

/** Returns the faults, or a message that says what is invalid. */
function readFaults(body: unknown): Faults | string {
  if (!isObject(body)) return 'The body must be an object, such as {"regions": {"weur": "sick"}} or {}.';
  const { regions: given = {}, refusal = null, ...others } = body;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) return `${unknown} is unknown. Use regions or refusal.`;
  const knownRefusal = refusals.find((name) => name === refusal) ?? null;
  if (knownRefusal !== refusal) return `refusal must be null or one of ${refusals.join(", ")}.`;
  const isFault = ([region, fault]: [string, unknown]): boolean =>
    isRegion(region) && regionFaults.some((name) => name === fault);
  if (!isObject(given) || !Object.entries(given).every(isFault)) {
    return `regions must map some of ${regions.join(", ")} to ${regionFaults.join(" or ")}.`;
  }
  return { regions: given, refusal: knownRefusal };
}
