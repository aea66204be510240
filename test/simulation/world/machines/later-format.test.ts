/** Tests that a command in the envelope of a later release never reaches the user's state machine. */

import { expect, test } from "vitest";
import { skipEntry } from "../../../../src/group/recovery/skip-entry.ts";
import { encodeEnvelope } from "../../../../src/group/client/envelope.ts";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { previous } from "./released.ts";
import { Crashing, decode, encode, ids, inScene, journal, nodeClassOf, type Scene } from "./scene.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";

const tags = { id: new Uint8Array(16), fingerprint: new Uint8Array(16) };
const envelopeOf = (format: number) => encodeEnvelope({ ...tags, keptMs: 0, command: encode("later") }).with(7, format);

/** 0.10.0 passes an unknown envelope on, so it can play a release that knows the format. */
const later = previous.wrapping((sql) => {
  const inner = journal(sql);
  const opened = (bytes: Uint8Array) => (bytes[0] === 0xc1 ? encode("later") : bytes);
  return { ...inner, apply: (all) => inner.apply(all.map((one) => ({ ...one, command: opened(one.command) }))) };
});

const strictly = new TextDecoder("utf-8", { fatal: true, ignoreBOM: false });
const programs: Readonly<Record<string, (sql: Sql) => StateMachine>> = {
  "is wrapped": (sql) => exactlyOnce(sql, journal(sql)),
  "reads its commands in a hook": (sql) =>
    exactlyOnce(sql, { ...journal(sql), workOf: (command) => strictly.decode(command).length }),
  "catches what the wrapper throws": (sql) => {
    const wrapped = exactlyOnce(sql, journal(sql));
    const apply: StateMachine["apply"] = (all, finishLater) => {
      try {
        return wrapped.apply(all, finishLater);
      } catch {
        return all.map(() => new Uint8Array());
      }
    };
    return { tables: wrapped.tables, apply, query: wrapped.query.bind(wrapped) };
  },
};
const cases = Object.keys(programs).flatMap((name) =>
  seeds({ share: 2, all: 20 }).map((seed) => [name, seed] as const),
);

const propose = (scene: Scene, text: string) => scene.run((caller) => caller.group().propose(text));
const proposeLater = (scene: Scene, random: Random) =>
  scene.run((caller) => caller.cluster.propose(caller.target(), envelopeOf(3 + random.below(253)), false));
const texts = (scene: Scene, id: string) => scene.rows(id).map(([, text]) => text);

test.each(cases)("nodes of a machine that %s stop at it, until the later release returns (seed %i)", (name, seed) =>
  inScene(new Crashing(seed, later), async (scene) => {
    const random = new Random(seed, "format");
    await propose(scene, "first");
    await scene.pass(5000);
    const [leader, present] = [scene.leader()!, nodeClassOf(programs[name]!)];
    const followers = ids.filter((id) => id !== leader);
    scene.deploy(present, followers);
    await propose(scene, "before");
    const { position } = await proposeLater(scene, random);
    await scene.pass(10_000);
    // The turn that meets the envelope is undone as a whole.
    for (const id of followers) expect(texts(scene, id).join()).toMatch(/^first(?:,before)?$/);

    scene.deploy(present, [leader]);
    const query = () => scene.run((caller) => caller.group().query());
    // Followers that restart can elect it once more. A call then waits for it in vain, until it steps down.
    await expect(query()).rejects.toThrow(/Deploy that release again|not confirmed by a majority/);
    await expect(query()).rejects.toThrow("Deploy that release again");
    // One node has applied the command, and could be lost.
    scene.stop(leader);
    await expect(
      scene.run((caller) => skipEntry(caller.cluster, caller.target(), Number(position.index))),
    ).rejects.toThrow("No node has failed");
    scene.heal();

    scene.deploy(later);
    await scene.pass(60_000);
    expect(decode(await propose(scene, "last"))).toBe("4");
    await scene.pass(5000);
    for (const id of ids) expect(texts(scene, id)).toEqual(["first", "before", "later", "last"]);
  }),
);

test.each(cases)("the leader of a machine that %s refuses it, and goes on (seed %i)", (name, seed) =>
  inScene(new Crashing(seed, nodeClassOf(programs[name]!)), async (scene) => {
    const refused = proposeLater(scene, new Random(seed, "format"));
    await expect(refused).rejects.toMatchObject({
      ambiguous: false,
      message: expect.stringContaining("later release") as string,
    });
    expect(decode(await propose(scene, "first"))).toBe("1");
    expect(scene.logs.filter((line) => line.includes('"event":"abort"'))).toEqual([]);
  }),
);
