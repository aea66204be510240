/** Faults in which maintenance closes a service, but not what runs inside its nodes. */

import type { Guard } from "../guard-mutants.ts";

const [file, backups] = ["world/backups/maintenance", "world/backups/object-backups"];
const [held, code, notices] = [
  "classes/effects/paused-work",
  "classes/wrapped/waiting-code",
  "classes/transfer/change-notices",
];

export const guards: Readonly<Record<string, Guard>> = {
  "alarms run": [held, "isClosed?.() === true", "false", file, "runs a timer"],
  "idle group never wakes": [held, "dueMs === Infinity", "true", file, "runs a timer"],
  "held effect is abandoned": [held, "this.parts.effects.hold(clock);", "", file, "effects wait"],
  "node of a class stays open": [
    "group/base/maintenance",
    'return maintenanceOf(env) === "all";',
    "return false;",
    file,
    "closes a socket",
  ],
  "held socket stays": [
    "classes/wrapped/waiting-engine",
    "areObjectsClosed(host.env)",
    "false",
    file,
    "closes a socket",
  ],
  "live socket stays": ["classes/class-object", "areObjectsClosed(this.env)", "false", file, "closes a socket"],
  "socket of the store stays": ["store/node", "isInMaintenance(this.env)", "false", file, "the store closes"],
  "late caller writes": ["classes/machine/closed-calls", "isClosed?.() !== true", "true", file, "refuses a caller"],
  "refusal uses up retries": [code, "isMaintenanceRefusal(error)", "false", file, "no retries"],
  "last retry is used up": [code, "this.host.isStoreClosed", "false", file, "last retry"],
  "move leaves effects": [notices, "object.isClosed?.() === true", "false", backups, "pending effects"],
};
