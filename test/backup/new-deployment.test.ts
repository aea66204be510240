/** A deployment that has only the bucket of a lost one. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { ClusterClient } from "../../src/cluster/cluster-client.ts";
import { ApiError } from "../../src/cluster/errors.ts";
import { GroupDirectory, type GroupEntry } from "../../src/cluster/groups/directory.ts";
import { decodeCommand } from "../../src/kv/command-codec.ts";
import { FakeNamespace } from "../cluster/fake-namespace.ts";
import { BackupClient } from "./backup-client.ts";
import { fakeBucket } from "./fake-bucket.ts";

let bucket: R2Bucket;

beforeEach(() => {
  bucket = fakeBucket();
  vi.useFakeTimers({ toFake: ["Date"] });
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function deploy(): BackupClient {
  vi.setSystemTime(Date.now() + 60_000);
  const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
  client.nodes.group("shop").timeMs = Date.now();
  return client;
}

async function backUp(client: BackupClient, value: string): Promise<void> {
  for (let count = 0; count < 5; count += 1) await client.put("/v1/groups/shop/kv/a", value);
  expect(await client.post("/v1/groups/shop/backups")).toHaveProperty("id");
}

/** Makes the directory report this entry. */
function list(entry: Partial<GroupEntry>): void {
  const whole = { present: null, deleted: null, unfinished: null, ...entry };
  vi.spyOn(GroupDirectory.prototype, "find").mockResolvedValue(whole);
}

test("a group that was once created again is restored in place", async () => {
  list({ present: { epoch: Math.floor(Date.now() / 1000) } });
  await backUp(deploy(), "precious");
  const client = deploy();
  for (const headers of [{}, { "idempotency-key": "once" }, { "x-raft-retry-ms": "1000" }]) {
    expect(await client.post("/v1/groups/shop/restore?into=shop", headers)).toHaveProperty("verified", true);
  }
  expect(await client.pairs("shop")).toEqual(["a=precious"]);
});

describe("a raise that ends the history of a group that was used before its restore", () => {
  /** The first raise takes effect, and then `afterwards` runs. */
  async function prepare(afterwards: () => void): Promise<{ client: BackupClient; text: string; time: string }> {
    const lost = deploy();
    await backUp(lost, "precious");
    const [text, time] = [await lost.export("", "shop"), new Date(Date.now() + 1000).toISOString()];
    const client = deploy();
    await client.put("/v1/groups/shop/kv/lock", "1");
    await client.delete("/v1/groups/shop/kv/lock");
    const { propose } = ClusterClient.prototype;
    const spy = vi.spyOn(ClusterClient.prototype, "propose");
    spy.mockImplementation(async function (this: ClusterClient, ...given) {
      const answer = await propose.apply(this, given);
      if (decodeCommand(given[1])?.body.kind !== "raise") return answer;
      spy.mockRestore();
      await client.put("/v1/groups/shop/kv/lock", "1");
      await client.delete("/v1/groups/shop/kv/lock");
      const body = JSON.stringify({ revision: client.nodes.group("shop").revision });
      await client.send("POST", "/v1/groups/shop/compact", { body });
      afterwards();
      return answer;
    });
    return { client, text, time };
  }

  test.each(["restore", "import"])("leaves the backup of the lost group the newest one in the %s", async (kind) => {
    const { client, text } = await prepare(() => undefined);
    if (kind === "restore") await client.post("/v1/groups/shop/restore?into=shop");
    else await client.imported(text, "", {}, "shop");
    expect(await client.pairs("shop")).toEqual(["a=precious"]);
    expect(await (await client.get("/v1/groups/shop/backups")).json()).toMatchObject({ backups: [{ revision: 6 }] });
  });

  test.each([false, true])("does not change what an interrupted restore takes (with a time: %s)", async (hasTime) => {
    const { client, time } = await prepare(() => {
      throw new ApiError("unavailable", "The call was ended.");
    });
    const path = `/v1/groups/shop/restore?into=shop${hasTime ? `&time=${time}` : ""}`;
    const headers = { "idempotency-key": "once" };
    expect(await client.post(path, headers)).toHaveProperty("error");
    await client.post("/v1/groups/shop/backups");
    const result = await client.post(path, headers);
    expect(result).toMatchObject({ created: 1, verified: true });
    expect(result).not.toHaveProperty("revision_raised");
  });
});

test("a restore that was interrupted before its raise makes up for it", async () => {
  await backUp(deploy(), "precious");
  const client = deploy();
  const restore = (): Promise<unknown> =>
    client.post("/v1/groups/shop/restore?into=shop", { "idempotency-key": "once" });
  const { propose } = ClusterClient.prototype;
  const spy = vi.spyOn(ClusterClient.prototype, "propose").mockImplementation(function (this: ClusterClient, ...given) {
    if (decodeCommand(given[1])?.body.kind === "raise") throw new ApiError("unavailable", "The call was ended.");
    return propose.apply(this, given);
  });
  expect(await restore()).toHaveProperty("error");
  spy.mockRestore();
  expect(await restore()).toHaveProperty("verified", true);
  expect(client.nodes.group("shop").revision).toBeGreaterThan(1e15);
});
