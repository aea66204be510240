/** Tests restores that are interrupted or overlap, and exports and restores with a troubled bucket. */

// oxlint-disable vitest/no-standalone-expect, vitest/expect-expect -- the tests assert through `expectRows`

import { expect, test } from "vitest";
import type { GroupAdmin } from "../../../../src/machines/caller/group.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import { FakeBucket } from "../../../store/backup/fake-bucket.ts";
import { extent } from "../../../harness/extent.ts";
import { previousRelease } from "../../../releases/nodes.ts";
import { ids, inScene, journal, nodeClassOf, releasedBase, Scene } from "./scene.ts";

const confirmed = { confirm: recoveryConfirmation } as const;
const present = nodeClassOf(journal);
const former = nodeClassOf(journal, await releasedBase(previousRelease));
const voters = ids.map((id) => ({ id }));

/** A group with the row `saved`, and its export. */
class Saved {
  readonly scene: Scene;
  readonly bucket = new FakeBucket();

  constructor(scene: Scene) {
    this.scene = scene;
  }

  admin<Value>(work: (admin: GroupAdmin) => Promise<Value>, group = "own"): Promise<Value> {
    return this.scene.run((caller) => work(caller.group(group).$admin));
  }

  write(text: string): Promise<string> {
    return this.scene.run((caller) => caller.propose(text));
  }

  save(group = "own"): Promise<R2Object> {
    return this.admin((admin) => admin.exportTo(this.bucket.binding, "file"), group);
  }

  restore(options: object = confirmed, bucket = this.bucket.binding): Promise<void> {
    return this.admin((admin) => admin.restoreFrom(bucket, "file", options));
  }

  /** The other nodes are down from the moment at which the leader is the only member. Returns the error's message. */
  async interruptRestore(awayMs = 0): Promise<string> {
    const { scene } = this;
    const leader = scene.node(scene.leader()!);
    scene.network.rules.add(({ to }) =>
      leader.node?.membership.members.length === 1 && to.startsWith("own/n") && to !== leader.name
        ? { kind: "lost", noticedAfterMs: 30 }
        : null,
    );
    const message = String(await this.restore().catch(String));
    await this.write("paid");
    await scene.pass(awayMs);
    scene.heal();
    return message;
  }

  async expectRows(texts: readonly string[], members = ids): Promise<void> {
    await this.scene.pass(5000);
    const { nodes } = await this.admin((admin) => admin.status());
    expect(nodes.map(({ id }) => id).toSorted()).toEqual(members.toSorted());
    for (const id of members) expect(this.scene.rows(id).map(([, text]) => String(text).slice(0, 5))).toEqual(texts);
  }
}

function withSaved(play: (group: Saved) => Promise<void>, nodeClass = present): Promise<void> {
  return inScene(new Scene(1, nodeClass), async (scene) => {
    const group = new Saved(scene);
    await group.write("saved");
    await group.save();
    await play(group);
  });
}

test.each([confirmed, {}])("after an interrupted restore, its repetition with %o keeps later writes", (options) =>
  withSaved(async (group) => {
    await group.interruptRestore();
    group.scene.deploy(present);
    await group.restore(options);
    await group.expectRows(["saved", "paid"]);
  }),
);

test.each([0, 86_400_000])(
  "members that are away for %i ms come back by themselves, and the next call restores anew",
  (awayMs) =>
    withSaved(async (group) => {
      expect(await group.interruptRestore(awayMs)).toContain("The state is restored");
      await group.scene.pass(3_600_000);
      await group.expectRows(["saved", "paid"]);
      await group.restore();
      await group.expectRows(["saved"]);
    }),
);

test("a Worker that ends before it removes the members does not undo a later setNodes()", () =>
  withSaved(async (group) => {
    const [{ scene }, caller] = [group, group.scene.caller()];
    scene.network.rules.add(({ from, what }) => {
      if (from !== caller.actor.name || what !== internalPath.members) return null;
      caller.actor.alive = false;
      return { kind: "lost", noticedAfterMs: null };
    });
    void scene.begin(caller, (one) => one.group().$admin.restoreFrom(group.bucket.binding, "file", confirmed));
    await scene.pass(5000);
    const id = scene.leader()!;
    await scene.pass(600_000);
    await group.admin((admin) => admin.setNodes([{ id }]));
    await scene.pass(3_600_000);
    expect(caller.actor.alive).toBe(false);
    await group.expectRows(["saved"], [id]);
  }));

test("the members return if the Worker of a repeated restore ends, whenever that restore has begun", async () => {
  for (let afterMs = 1000; afterMs <= 2500; afterMs += extent({ share: 50, all: 10 })) {
    await withSaved(async (group) => {
      await group.interruptRestore();
      const [{ scene }, caller] = [group, group.scene.caller()];
      await scene.pass(afterMs);
      scene.network.rules.add(({ to, what }) => {
        if (to === caller.actor.name && what === internalPath.members) caller.actor.alive = false;
        return null;
      });
      void scene.begin(caller, (one) => one.group().$admin.restoreFrom(group.bucket.binding, "file", confirmed));
      await scene.pass(600_000);
      const { nodes } = await group.admin((admin) => admin.status());
      expect([afterMs, caller.actor.alive, nodes.length]).toEqual([afterMs, false, 3]);
    });
  }
});

test("another export replaces the state of an interrupted restore", () =>
  withSaved(async (group) => {
    await group.interruptRestore();
    await group.save();
    await group.write("lost");
    await group.restore();
    await group.expectRows(["saved", "paid"]);
  }));

test("two restores at once keep the learners, however far apart they begin", async () => {
  for (let apartMs = 0; apartMs <= 400; apartMs += extent({ share: 20, all: 5 })) {
    await withSaved(async ({ scene, bucket }) => {
      const group = new Saved(scene);
      await group.admin((admin) => admin.setNodes([...voters, { id: "copy", role: "learner", locationHint: "weur" }]));
      const begin = () =>
        scene.begin(scene.caller(), (caller) => caller.group().$admin.restoreFrom(bucket.binding, "file", confirmed));
      const first = Promise.allSettled([begin()]);
      await scene.pass(apartMs);
      await scene.finish(Promise.allSettled([first, begin()]));
      await group.expectRows(["saved"], [...ids, "copy"]);
    });
  }
});

test("the export of a group that does not exist creates nothing, and leaves the key alone", () =>
  withSaved(async (group) => {
    for (const _ of [1, 2]) await expect(group.save("mistyped")).rejects.toMatchObject({ code: "group_not_found" });
    await group.admin((admin) => admin.delete());
    await expect(group.save()).rejects.toMatchObject({ code: "group_deleted" });
    await group.restore();
    await group.expectRows(["saved"]);
  }));

test.each(["_members", "n1"])("a group is exported while %s is down", (id) =>
  withSaved(async (group) => {
    group.scene.stop(id);
    expect((await group.save()).size).toBeGreaterThan(0);
  }),
);

test.each([
  ["this release", present],
  ["the previous release", former],
])("an export from nodes of %s outlasts a part that takes five minutes, and then lets them rest", (_, nodeClass) =>
  withSaved(async (group) => {
    const texts = Array.from({ length: 6 }, () => "large");
    for (const text of texts) await group.write(text.padEnd(1_700_000));
    let parts = 0;
    group.bucket.delayMs = (method) => (method === "uploadPart" && parts++ === 0 ? 300_000 : 0);
    await group.save();
    await group.scene.pass(60_000);
    expect(ids.map((id) => group.scene.node(id).evict())).toEqual([true, true, true]);
    await group.restore();
    await group.expectRows(["saved", ...texts]);
  }, nodeClass),
);

/** Each download breaks after so many bytes. */
function breaking({ binding }: FakeBucket, bytes: number, meanwhile?: () => Promise<unknown>): R2Bucket {
  const get = async (key: string, options: R2GetOptions) => {
    const found = (await binding.get(key, options))!;
    const chunks = [new Uint8Array(await found.arrayBuffer()).slice(0, bytes)].filter(({ length }) => length > 0);
    const pull = async (controller: ReadableStreamDefaultController) => {
      if (chunks.length > 0) return controller.enqueue(chunks.pop());
      await meanwhile?.();
      controller.error(new Error("Network connection lost."));
    };
    return { etag: found.etag, size: found.size, body: new ReadableStream({ pull }, { highWaterMark: 0 }) };
  };
  return { ...binding, get } as unknown as R2Bucket;
}

test.each([40, 1_000_000])("a restore outlasts downloads that each break after %i bytes", (bytes) =>
  withSaved(async (group) => {
    await group.write("lost");
    await group.restore(confirmed, breaking(group.bucket, bytes));
    await group.expectRows(["saved"]);
  }),
);

test("a download that can't be continued says so, and changes nothing", () =>
  withSaved(async (group) => {
    const { bucket } = group;
    await group.write("kept");
    await expect(group.restore(confirmed, breaking(bucket, 0))).rejects.toThrow(
      /^Nothing was restored.*connection lost/,
    );
    const replacing = breaking(bucket, 40, () => bucket.binding.put("file", "another"));
    await expect(group.restore(confirmed, replacing)).rejects.toThrow(/^Nothing was restored.*was replaced/);
    await group.expectRows(["saved", "kept"]);
  }));

test.each([0, 1, 2, 3])(
  "a restore works, and its interruption is mended, with %i nodes of the previous release",
  (count) =>
    withSaved(async (group) => {
      group.scene.deploy(former, ids.slice(0, count));
      await group.write("lost");
      await group.restore();
      await group.expectRows(["saved"]);
      await group.write("lost");
      expect(await group.interruptRestore()).toContain("adds its other nodes");
      await group.admin((admin) => admin.setNodes(voters));
      await group.expectRows(["saved", "paid"]);
    }),
);
