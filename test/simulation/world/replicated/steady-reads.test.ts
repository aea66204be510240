/** Tests that the cost of a call does not grow with the schema. */

import { expect, test } from "vitest";
import {
  allTables,
  raftGroup,
  Replicated,
  ReplicatedObject,
  type Sql,
  type StateMachine,
} from "../../../../src/index.ts";
import { Invocation } from "../../system/invocation.ts";
import { Isolate } from "../../system/isolate.ts";
import { replicas } from "../../../../src/classes/caller/replicas.ts";
import type { cartClass } from "../user.ts";
import { inWorld } from "../world.ts";

const tableCount = 50;

function createTables(sql: Pick<Sql, "exec">): void {
  for (let at = 0; at < tableCount; at += 1) sql.exec(`CREATE TABLE IF NOT EXISTS t${at} (id INTEGER PRIMARY KEY)`);
}

class WideClass extends Replicated {
  static override reads = ["read"];

  override onCreate(): void {
    createTables(this.sql);
  }

  read(): void {}
}

class WideMachine extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    createTables(sql);
    return {
      get tables() {
        return allTables(sql);
      },
      apply: (commands) => commands.map(() => new Uint8Array()),
      query: () => new Uint8Array(),
    };
  }
}

test.each([
  ["class", WideClass],
  ["state machine", WideMachine],
])("a read of a %s with many tables does not read their definitions", async (_, wide) => {
  const nodeClass = wide as unknown as typeof cartClass;
  await inWorld({ map: "A", commitMs: 21, keepLeader: true, seed: 1, nodeClass }, async (world) => {
    const name = world.nameIsolate("us");
    const env = world.envOf(name);
    const { actor } = new Isolate(name, env, world.timeline);
    const namespace = env.RAFT_NODE as unknown as DurableObjectNamespace<WideClass>;
    const read = (): Promise<unknown> =>
      wide === WideClass
        ? replicas(namespace, env).get("wide").read()
        : raftGroup(env.RAFT_NODE, "wide", { env }).query();
    const readOften = async (): Promise<void> => {
      for (let count = 0; count < 50; count += 1) {
        world.timeline.current = actor;
        await world.timeline.request.run(new Invocation(), read);
      }
    };
    await readOften();
    await world.sleep(9000);
    await readOften();
    // The nodes of a class compare their tables about once a second, which adds 16 rows to each of these reads.
    expect((await world.metered(50, readOften)).rowsRead).toBeLessThan(tableCount / 2);
  });
});
