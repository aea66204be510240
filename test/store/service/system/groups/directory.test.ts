/** Tests the directory of groups over the real store, and how groups get into it. */

import { describe, expect, test, vi } from "vitest";
import { ClusterClient } from "../../../../../src/group/client/cluster-client.ts";
import { GroupDirectory } from "../../../../../src/store/service/system/groups/directory.ts";
import { GroupRegistrar, registerUnlisted } from "../../../../../src/store/service/system/groups/registrar.ts";
import { fakeBucket } from "../../../backup/fake-bucket.ts";
import { FakeNamespace } from "../../../../group/fake-namespace.ts";
import { TestWorker } from "../../../../group/test-worker.ts";
import { patience } from "../../../../harness/patience.ts";

class World {
  readonly nodes = new FakeNamespace();
  readonly target = this.nodes.target();
  readonly cluster = new ClusterClient();
  readonly directory = new GroupDirectory(this.cluster, this.target);

  /** All names, page by page. */
  async pages(limit: number): Promise<string[][]> {
    const pages: string[][] = [];
    let after: string | null = null;
    do {
      const { groups, next } = await this.directory.page("present", after, limit);
      pages.push([...groups]);
      after = next;
    } while (after !== null);
    return pages;
  }

  get systemCalls(): number {
    return this.nodes.calls.filter(({ group }) => group === "_system").length;
  }
}

describe("the directory", () => {
  test("always has the default group, in its place", async () => {
    const world = new World();
    expect(await world.pages(10)).toEqual([["default"]]);
    await world.directory.register(["acme", "zeta", "beta"]);
    for (const limit of [1, 2, 3, 4, 5]) {
      const pages = await world.pages(limit);
      expect(pages.flat()).toEqual(["acme", "beta", "default", "zeta"]);
      expect(Math.max(...pages.map((page) => page.length))).toBeLessThanOrEqual(limit);
    }
  });

  test("keeps a deleted group out, whatever an isolate registers late", async () => {
    const { directory } = new World();
    await directory.register(["acme"]);
    const deleted = { present: null, deleted: { epoch: 0 }, unfinished: null };
    expect(await directory.replace("acme", await directory.find("acme"), deleted)).toBe(true);
    await directory.register(["acme"]);
    expect(await directory.find("acme")).toEqual(deleted);
    expect(await directory.page("present", null, 10)).toEqual({ groups: ["default"], next: null });
    expect((await directory.page("deleted", null, 10)).groups).toEqual(["acme"]);
  });

  test("lists a successor that it has lost with the epoch of its nodes", async () => {
    const { directory, nodes, cluster } = new World();
    vi.spyOn(cluster, "lastPosition").mockReturnValue({ node: "", leader: "n1", term: "1", index: "1", generation: 9 });
    nodes.group("acme").groupId = "f00d.9.9";
    await directory.register(["acme"]);
    expect(await directory.find("acme")).toHaveProperty("present", { epoch: 9 });
  });

  test("changes an entry only if it is as it was read", async () => {
    const { directory } = new World();
    const before = await directory.find("acme");
    const one = { present: { epoch: 7 }, deleted: null, unfinished: { epoch: 6, nodes: ["n1"] } };
    const other = { ...one, unfinished: null };
    expect(await directory.replace("acme", before, one)).toBe(true);
    expect(await directory.replace("acme", before, other)).toBe(false);
    expect(await directory.replace("acme", other, before)).toBe(false);
    expect(await directory.find("acme")).toEqual(one);
    expect(await directory.replace("acme", one, other)).toBe(true);
    expect(await directory.find("acme")).toEqual(other);
  });
});

describe("the registrar", () => {
  test("registers a group once, and never calls the directory for the default group", async () => {
    const world = new World();
    const registrar = new GroupRegistrar(world.cluster);
    const work: Promise<unknown>[] = [];
    const use = (group: string): void => registrar.used(group, world.target.env, (promise) => void work.push(promise));
    use("default");
    expect(work).toEqual([]);
    expect(world.systemCalls).toBe(0);
    for (let number = 0; number < 120; number += 1) use(`tenant-${number}`);
    await Promise.all(work);
    expect((await world.pages(200)).flat()).toHaveLength(121);
    const calls = world.systemCalls;
    use("tenant-7");
    expect(world.systemCalls).toBe(calls);
  });

  test("goes on if the platform ends the work of a request", async () => {
    const world = new World();
    const registrar = new GroupRegistrar(world.cluster);
    const work: Promise<unknown>[] = [];
    const use = (group: string): void => registrar.used(group, world.target.env, (promise) => void work.push(promise));
    const ended = vi.spyOn(GroupDirectory.prototype, "register").mockReturnValueOnce(new Promise(() => {}));
    registrar.used("first", world.target.env, undefined);
    ended.mockRestore();
    use("second");
    const later = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 30_000);
    use("first");
    later.mockRestore();
    await Promise.all(work);
    expect(await world.pages(10)).toEqual([["default", "first", "second"]]);
  });

  test.each(["a request to another group", "a trigger"])("leaves a failed group to %s", async (later) => {
    const world = new World();
    const env = world.nodes.env({ RAFT_BACKUPS: fakeBucket() });
    const registrar = new GroupRegistrar(world.cluster);
    const work: Promise<unknown>[] = [];
    const failing = vi.spyOn(GroupDirectory.prototype, "register").mockRejectedValue(new Error("no leader"));
    for (const group of ["first", "second"]) {
      registrar.used(group, env, (promise) => void work.push(promise));
      await Promise.all(work);
    }
    failing.mockRestore();
    const clock = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 30_000);
    if (later === "a trigger") work.push(registerUnlisted(env));
    else registrar.used("default", env, (promise) => void work.push(promise));
    await Promise.all(work);
    clock.mockRestore();
    expect(await world.pages(10)).toEqual([["default", "first", "second"]]);
  });

  test("registers a group for any request that it answers, also with an error", async () => {
    const worker = new TestWorker();
    const isSystem = ({ group }: { readonly group: string }): boolean => group === "_system";
    await worker.send("GET", "/v1/kv/a");
    await worker.send("GET", "/v1/groups/no good/kv/a");
    expect(worker.nodes.calls.filter(isSystem)).toEqual([]);
    expect((await worker.send("GET", "/v1/groups/acme/kv/a")).status).toBe(404);
    await vi.waitFor(async () => {
      expect(await (await worker.send("GET", "/v1/groups")).text()).toContain("acme");
    }, patience);
  });
});
