/** The fuzz target for calls from the Worker to a node, such as those of another version. */

import * as fc from "fast-check";
import { maxBatchCommands } from "../../../src/node/protocol/batch.ts";
import { internalHeader, internalPath, refusalStatus } from "../../../src/node/protocol/calls.ts";
import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import { encodeQuery } from "../../../src/store/model/query-codec.ts";
import { decodeResult } from "../../../src/store/model/result-codec.ts";
import { encodeWatchRequest } from "../../../src/store/model/watch-codec.ts";
import { type BundledCall, encodeBundle } from "../../../src/node/protocol/bundle.ts";
import { encodeParts } from "../../../src/support/bytes/parts.ts";
import * as records from "../../store/model/record-arbitraries.ts";
import { byteChange, changeBytes } from "./change-bytes.ts";
import { changeJson, jsonChange } from "./change-json.ts";
import { unfitForClients } from "./documented-errors.ts";
import type { FuzzSession, FuzzTarget, Outcome } from "./fuzz-target.ts";
import { LiveGroup } from "./live-group.ts";

interface Call {
  readonly path: string;
  readonly body: Uint8Array;
}

const spoilt = (bodies: fc.Arbitrary<Uint8Array>): fc.Arbitrary<Uint8Array> =>
  fc.tuple(bodies, fc.array(byteChange, { maxLength: 3 })).map(([body, changes]) => changeBytes(body, changes));
const json = (...documents: readonly unknown[]): fc.Arbitrary<Uint8Array> =>
  spoilt(
    fc
      .tuple(fc.constantFrom(...documents), fc.array(jsonChange, { maxLength: 3 }))
      .map(([document, changes]) => new TextEncoder().encode(changeJson(document, changes))),
  );
const call = (path: string, body: fc.Arbitrary<Uint8Array>): fc.Arbitrary<Call> =>
  body.map((bytes) => ({ path, body: bytes }));

const commands = records.command.map(encodeCommand);
const batches = fc.oneof(
  fc.array(commands, { maxLength: 5 }),
  commands.map((command) => Array<Uint8Array>(maxBatchCommands + 1).fill(command)),
);
const common = { timeoutMs: 200, attempt: null, minIndex: 0, rate: "" };
const bundles = fc.array(
  fc.oneof(
    commands.map((body): BundledCall => ({ kind: "propose", body, ...common })),
    records.query.map((query): BundledCall => ({ kind: "query", body: encodeQuery(query), ...common })),
  ),
  { maxLength: 5 },
);
const changesOfMembers = [
  { changes: [{ action: "promote", id: "n1" }], force: false },
  { changes: [{ action: "add", id: "n2", role: "voter", promote: true, locationHint: "weur" }], force: false },
  {
    changes: [
      { action: "remove", id: "n7" },
      { action: "demote", id: "n8" },
    ],
    force: false,
  },
];
const joining = {
  groupId: "f00d",
  first: { voters: ["n1", "n2", "n3"], learners: [] },
  storageIds: { n1: "a", n2: "b" },
  appliedIndex: 5,
  force: false,
};

const calls: fc.Arbitrary<Call> = fc.oneof(
  { weight: 6, arbitrary: call(internalPath.propose, spoilt(commands)) },
  { weight: 2, arbitrary: call(internalPath.proposeAll, spoilt(batches.map(encodeParts))) },
  { weight: 3, arbitrary: call(internalPath.bundle, spoilt(bundles.map(encodeBundle))) },
  { weight: 6, arbitrary: call(internalPath.query, spoilt(records.query.map(encodeQuery))) },
  { weight: 3, arbitrary: call(internalPath.subscribe, spoilt(records.watchRequest.map(encodeWatchRequest))) },
  { weight: 2, arbitrary: call(internalPath.members, json(...changesOfMembers)) },
  { weight: 1, arbitrary: call(internalPath.transfer, json({ to: "n9" }, { to: "n1 " })) },
  { weight: 2, arbitrary: call(internalPath.join, json(joining)) },
  { weight: 1, arbitrary: call(internalPath.recover, json({ node: "n1", confirm: "the majority is gone" })) },
  { weight: 1, arbitrary: call(internalPath.raft, fc.uint8Array({ maxLength: 30 })) },
  { weight: 1, arbitrary: call(internalPath.snapshot, fc.uint8Array({ maxLength: 30 })) },
  { weight: 1, arbitrary: call(internalPath.confirm, fc.uint8Array({ maxLength: 30 })) },
  { weight: 1, arbitrary: call(internalPath.status, fc.constant(new Uint8Array(0))) },
  { weight: 1, arbitrary: fc.record({ path: fc.constantFrom("", "/", "/raft/", "/x?y"), body: fc.uint8Array() }) },
);

const oddHeaders = ["", "0", "-1", "NaN", "1e400", "9".repeat(40), "stale", "linearizable", "default", "n2", "@@", "ä"];
const inputs = fc.record({
  to: fc.constantFrom("leader", "leader", "n2", "n3"),
  call: calls,
  headers: fc.oneof(
    { weight: 4, arbitrary: fc.constant([]) },
    {
      weight: 1,
      arbitrary: fc.array(fc.tuple(fc.constantFrom(...Object.values(internalHeader)), fc.constantFrom(...oddHeaders)), {
        maxLength: 2,
      }),
    },
  ),
});
type Input = typeof inputs extends fc.Arbitrary<infer Value> ? Value : never;

const checkEvery = 250;
/** An object outside the group, as one is before it joins. */
const newcomer = "n9";

export const internalTarget: FuzzTarget = {
  name: "internal",
  weight: 1,
  inputsPerSession: 3000,
  open: async () => {
    const session = new InternalSession();
    await session.check();
    return session;
  },
};

class InternalSession implements FuzzSession<Input> {
  readonly inputs = inputs;
  private readonly group = new LiveGroup();
  private taken = 0;

  async take({ to, call: { path, body }, headers }: Input): Promise<Outcome> {
    this.taken += 1;
    const node = path === internalPath.join ? newcomer : to === "leader" ? this.group.leader : to;
    const leaving = new AbortController();
    try {
      const named = {
        [internalHeader.group]: "default",
        [internalHeader.node]: node,
        [internalHeader.timeoutMs]: "200",
      };
      const init = {
        method: "POST",
        body: Uint8Array.from(body),
        headers: { ...named, ...Object.fromEntries(headers) },
      };
      const outcome = await this.group.run(this.taken, async () => {
        return await this.checkAnswer(path, await this.group.call(node, path, { ...init, signal: leaving.signal }));
      });
      if (this.taken % checkEvery === 0) await this.check();
      return outcome;
    } finally {
      leaving.abort();
    }
  }

  async check(): Promise<void> {
    await this.group.assertServing();
  }

  close(): void {
    this.group.close();
  }

  private async checkAnswer(path: string, response: Response): Promise<Outcome> {
    if (response.status === 200) return await this.checkAccepted(path, response);
    const refusal: Readonly<Record<string, unknown>> = await response.json();
    const { code, message, ambiguous } = refusal;
    if (response.status !== refusalStatus || typeof code !== "string" || typeof ambiguous !== "boolean") {
      throw new Error(`HTTP ${response.status}: ${JSON.stringify(refusal)}`);
    }
    if (typeof message !== "string") throw new Error("a refusal without a message");
    if (unfitForClients.test(message)) throw new Error(`the message reveals internals: ${message}`);
    if (!ambiguous && this.group.hasEffect(this.taken)) {
      throw new Error(`the request was refused with ${code}, but changed the state`);
    }
    return "refused";
  }

  private async checkAccepted(path: string, response: Response): Promise<Outcome> {
    if (path === internalPath.subscribe) {
      await response.body?.cancel();
      return "accepted";
    }
    const answer = new Uint8Array(await response.arrayBuffer());
    if (path !== internalPath.propose) return "accepted";
    const result = decodeResult(answer);
    if (result === undefined) throw new Error("an invalid result");
    if (result.status !== "refused") return "accepted";
    if (this.group.hasEffect(this.taken)) {
      throw new Error(`the command was refused with ${result.refusal.reason}, but changed the state`);
    }
    return "refused";
  }
}
