/** Tests that the client's error, the log and the metrics name the cause of an incident, with default options. */

import { expect, test } from "vitest";
import { key, type RaftClient, type RaftError } from "../../../../src/client/index.ts";
import { platformError } from "../../../../src/tools/emulator/network/rules.ts";
import type { RequestLine } from "../../../../src/node/protocol/monitor.ts";
import type { Fault } from "../map-network.ts";
import { served } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import { User } from "../user.ts";
import type { World } from "../world.ts";

type Call = (raft: RaftClient) => Promise<unknown>;

const put: Call = (raft) => raft.put("private-key", "private-value");

function strike(stage: World, fault: Fault, ...nodes: string[]): void {
  for (const node of nodes) stage.network.faults.set(stage.placeOf(`default/${node}`), fault);
}

function errorOf(stage: World, call: Call): Promise<RaftError | undefined> {
  return stage
    .worker(0)
    .request(call)
    .then(
      () => undefined,
      (error: unknown) => error as RaftError,
    );
}

/** Returns the error of a call after a fault, and the Worker's lines since the fault began. */
async function incident(stage: World, cause: () => unknown, call = put) {
  const log: string[] = [];
  Object.assign(stage, { note: (line: string) => line.startsWith("{") && log.push(line) });
  await cause();
  const error = await errorOf(stage, call);
  expect(log.join()).not.toContain("private");
  return {
    error,
    log,
    lines: log.filter((line) => line.includes('"request_')).map((line) => JSON.parse(line) as RequestLine),
  };
}

test("without a majority, the error and the log name the missing voters", () =>
  onStage({ isolates: 1 }, async (stage) => {
    const { error, lines } = await incident(stage, () => strike(stage, "down", "n2", "n3"));
    expect(error).toMatchObject({ code: "no_leader", ambiguous: true });
    expect(error?.message).toContain("no response from n2, n3, and the other voters are not a majority");
    expect(lines.at(-1)).toMatchObject({ event: "request_failed", silent: "n2 (enam), n3 (eeur)" });
    for (const line of lines) expect(line.search_ms + line.node_ms + line.pause_ms).toBeCloseTo(line.ms, -1);
  }));

test("when the leader's region hangs, a write succeeds, and the log names that region", () =>
  onStage({ isolates: 1, at: ["us"] }, async (stage) => {
    const { error, lines } = await incident(stage, () => strike(stage, "hanging", "n1"));
    expect(error).toBeUndefined();
    expect(lines).toMatchObject([{ event: "request_slow", silent: "n1 (weur)" }]);
    expect(lines[0]?.trace).toMatch(/^n1 \(weur\) no_response \d+ ms, .* ok \d+ ms$/);
    // The monitor is in that region, and gets the report after its return.
    await stage.sleep(10_000);
    stage.network.faults.clear();
    await stage.sleep(60_000);
    await errorOf(stage, put);
    await stage.sleep(6000);
    expect(await read(stage, "metrics")).toContain('requests_slow_total{group="default"} 1\n');
    expect(JSON.parse(await read(stage, "report"))).toMatchObject({ events: lines });
  }));

test("behind the heavy commands of another caller, a write is slow, and the log blames those", () =>
  onStage({ isolates: 1 }, async (stage) => {
    const ifFilled = (prefix: string) => ({ if: [{ prefix, exists: true }], success: [key("private-sum").put("")] });
    const flood = async (): Promise<void> => {
      for (const part of [0, 1, 2, 3, 4]) {
        await stage.other.request((raft) => raft.batch(times(1000, (at) => key(`private/${part}/${at}`).put(""))));
      }
      const txn = ifFilled("private/");
      void stage.other.request(() =>
        stage.other.rpc((binding) => Promise.allSettled(times(400, () => binding.txn(txn)))),
      );
      await stage.sleep(100);
    };
    const { error, log, lines } = await incident(stage, flood, (raft) => raft.txn(ifFilled("private/")));
    expect(error).toBeUndefined();
    expect(lines.map(({ silent }) => silent).join("")).toBe("");
    expect(lines.at(-1)?.reason).toContain("other commands took too long");
    expect(log.filter((line) => line.includes("writes_queued"))).toEqual([expect.stringContaining("heavy_commands")]);
  }));

test("a full store is named, logged once for many writes, and counted for each", () =>
  onStage({ isolates: 1, vars: { RAFT_STORE: { maxBytes: 4_000_000 } } }, async (stage) => {
    let count = 0;
    const putLarge: Call = (raft) => raft.put(`private/${(count += 1)}`, "private".repeat(20_000));
    const fill = async (): Promise<void> => {
      for (let refused = 0; refused < 5;) if ((await errorOf(stage, putLarge)) !== undefined) refused += 1;
    };
    const { error, lines } = await incident(stage, fill, putLarge);
    expect(error).toMatchObject({ code: "store_full", ambiguous: false });
    expect(lines.filter(({ code }) => code === "store_full")).toHaveLength(1);
    await stage.sleep(6000);
    expect(await read(stage, "metrics")).toContain('requests_failed_total{group="default",code="store_full"} 6\n');
  }));

test("a spent daily quota of the account is named in the error and in the log", () =>
  onStage({ isolates: 1 }, async (stage) => {
    const getByName = () => ({ fetch: () => Promise.reject(platformError("quota")) });
    const spend = () => Object.assign(stage.worker(0)["storeEnv"].RAFT_NODE, { getByName });
    const { error, lines } = await incident(stage, spend);
    expect(error).toMatchObject({ code: "unavailable", facts: { platform: "quota" } });
    expect(lines[0]?.reason).toContain("daily quota");
  }));

const update: Call = (raft) => raft.update("a", () => "1");
const calls: Readonly<Record<string, Call>> = {
  get: (raft) => raft.get("a"),
  list: (raft) => raft.list(),
  batch: async (raft) => {
    const [result] = await raft.batch([key("a").put("1")]);
    if (result instanceof Error) throw result;
  },
  transaction: (raft) => raft.transaction((tx) => tx.put("a", "1")),
  update,
  "an update behind another": update,
  grantLease: (raft) => raft.grantLease(10_000),
  lock: (raft) => raft.lock("l"),
  observe: async (raft) => await (await raft.observe("e")).next(),
  watch: (raft) => raft.watch({ all: true }),
};

test.for(["down", "hanging"] as const)(
  "with two of three regions %s, each kind of call names the lost majority",
  (fault) =>
    onStage({ isolates: 1 }, async (stage) => {
      strike(stage, fault, "n2", "n3");
      await errorOf(stage, put);
      const messages = await Promise.all([
        ...Object.entries(calls).map(async ([name, call]) => `${name}: ${(await errorOf(stage, call))?.message}`),
        errorOf(stage, () => stage.worker(0).rpc((binding) => binding.put("a", "1"))).then(
          (error) => `RPC: ${error?.message}`,
        ),
        new User(stage, "eu").put().then(({ text }) => `HTTP: ${text}`),
      ]);
      expect(messages.filter((message) => !message.includes("not a majority"))).toEqual([]);
    }),
);

test("requests over a binding are not counted as those of API_TOKEN", () =>
  onStage({ isolates: 1, vars: { RAFT_COUNT_REQUESTS: true } }, async (stage) => {
    await stage.sleep(6000);
    expect(await read(stage, "metrics")).toContain('{group="default",status="200",token="_binding"} 5\n');
  }));

async function read(stage: World, name: string): Promise<string> {
  return served(await new User(stage, "eu").ask("GET", `deployment/${name}`)).text;
}

function times<Item>(length: number, make: (at: number) => Item): Item[] {
  return Array.from({ length }, (_, at) => make(at));
}
