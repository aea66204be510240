/** Requests of clients for locks, elections and leases. */

import type { Random } from "../../core/random.ts";
import { type RecordedRequest, requestsOf, isDone } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { atOnce, type Done, send, type StepKind } from "./step-kind.ts";

/** All leases that clients know, including those of places. */
function leasesOf(record: readonly RecordedRequest[]): string[] {
  return requestsOf(record, "grant", "acquire").flatMap((asked) => {
    const lease = isDone(asked) ? asked.reply.body[asked.intent.kind === "grant" ? "id" : "lease"] : undefined;
    return typeof lease === "string" ? [lease] : [];
  });
}

function acquire(system: SimulatedSystem, random: Random): Done {
  const { place, ttl } = system.settings;
  const marker = system.mark();
  const leases = leasesOf(system.record);
  const lease = leases.length > 0 && random.chance(0.7) ? random.pick(leases) : null;
  const life = lease === null ? `ttl=${ttl}` : `lease=${lease}`;
  const wait = random.pick(["0s", "5s", "60s", "60s"]);
  const path = place.startsWith("locks/") ? place : `${place}/campaign`;
  const intent = { kind: "acquire", place, marker, lease } as const;
  return send(system, random, intent, "POST", `${path}?${life}&wait=${wait}`, { body: marker });
}

function grant(system: SimulatedSystem, random: Random): Done {
  return send(system, random, { kind: "grant" }, "POST", `leases?ttl=${system.settings.ttl}`);
}

export const placeSteps: readonly StepKind[] = [
  { name: "first-acquire", phase: "reliance", weight: 5, act: acquire },
  { name: "acquire", phase: "change", weight: 5, act: acquire },
  {
    name: "release",
    phase: "change",
    weight: 5,
    act(system, random) {
      const held = requestsOf(system.record, "acquire").filter(isDone);
      if (held.length === 0) return atOnce;
      const { intent, reply } = random.pick(held);
      const { place } = intent;
      const token = Number(reply.body["token"]);
      const isLock = place.startsWith("locks/");
      const path = isLock ? `${place}?token=${token}` : `${place}/resign?token=${token}`;
      return send(system, random, { kind: "release", place, token }, isLock ? "DELETE" : "POST", path);
    },
  },
  { name: "grant", phase: "reliance", weight: 2, act: grant },
  {
    name: "revoke",
    phase: "change",
    weight: 2,
    act(system, random) {
      const leases = leasesOf(system.record);
      if (leases.length === 0) return atOnce;
      const lease = random.pick(leases);
      return send(system, random, { kind: "revoke", lease }, "DELETE", `leases/${lease}`);
    },
  },
];
