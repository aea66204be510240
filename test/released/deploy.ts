/** A simulated deployment in which a test replaces the nodes of one group by those of another release. */

import { onTestFinished } from "vitest";
import type { KeyValueNode } from "../../src/kv-node.ts";
import type { Reply } from "../system/record.ts";
import { drawSettings, ofEarlierProject } from "../system/settings.ts";
import { SimulatedSystem } from "../system/simulated-system.ts";
import { begin } from "../system/steps/step-kind.ts";
import { TraceHash } from "../system/trace-hash.ts";

export const ids = ["n1", "n2", "n3"];

interface Deploy {
  /** Restarts all nodes of the group with this class. */
  readonly deploy: (release: typeof KeyValueNode) => void;
  /** Sends a request through the present Worker. A path that begins with a letter follows `/v1/`, any other the group. */
  readonly ask: (method: string, path: string, body?: string) => Promise<Pick<Reply, "status" | "body"> | null>;
}

/** It ends with the test. */
export function startDeploy(group: string): Deploy {
  const members = ids.map((id) => ({ id, role: "voter" }) as const);
  const system = new SimulatedSystem({ ...drawSettings(1), ...ofEarlierProject, members }, new TraceHash());
  onTestFinished(() => system.close());
  const client = system.clientOf(0);
  return {
    deploy(release) {
      for (const id of ids) {
        const object = system.deployment.object(`${group}/${id}`);
        object.nodeClass = release;
        object.crash();
      }
    },
    async ask(method, path, body = "") {
      const whole = /^\w/.test(path) ? path : `groups/${group}${path}`;
      const asked = client.ask({ kind: "other" }, method, whole, method === "GET" ? {} : { body });
      await system.until(begin(asked), 60_000);
      const reply = await asked;
      return reply && { status: reply.status, body: reply.body };
    },
  };
}
