/** Faults in which maintenance closes a service, but not what runs inside its nodes. */

import type { Guard } from "../guard-mutants.ts";

const [file, backups] = ["backups/maintenance", "backups/object-backups"];
const [held, code, notices] = ["paused-work", "waiting-code", "change-notices"];

export const guards: Readonly<Record<string, Guard>> = {
  "alarms run": [held, "isClosed?.() === true", "false", file, "runs a timer"],
  "idle group never wakes": [held, "dueMs === Infinity", "true", file, "runs a timer"],
  "held effect is abandoned": [held, "this.parts.effects.hold(clock);", "", file, "effects wait"],
  "node of a class stays open": [
    "base/maintenance",
    'return maintenanceOf(env) === "all";',
    "return false;",
    file,
    "closes a socket",
  ],
  "held socket stays": ["waiting-engine", "areObjectsClosed(host.env)", "false", file, "closes a socket"],
  "live socket stays": ["class-object", "areObjectsClosed(this.env)", "false", file, "closes a socket"],
  "socket of the store stays": ["store/node", "isInMaintenance(this.env)", "false", file, "the store closes"],
  "late caller writes": ["closed-calls", "isClosed?.() !== true", "true", file, "refuses a caller"],
  "refusal uses up retries": [code, "isMaintenanceRefusal(error)", "false", file, "no retries"],
  "last retry is used up": [code, "this.host.isInMaintenanceMode", "false", file, "last retry"],
  "move leaves effects": [notices, "object.isClosed?.() === true", "false", backups, "pending effects"],
};
