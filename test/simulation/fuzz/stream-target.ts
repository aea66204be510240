/** The fuzz target for streams of commands: damaged messages to the leader of a group that must keep serving. */

import * as fc from "fast-check";
import { StreamReader } from "../../../src/store/http/streamed-commands.ts";
import { CommandStream } from "../../../src/node/streams/command-stream.ts";
import type { Node } from "../../../src/node/node.ts";
import { changeJson, jsonChange } from "./change-json.ts";
import { documentedStatus, unfitForClients } from "./documented-errors.ts";
import type { FuzzSession, FuzzTarget, Outcome } from "./fuzz-target.ts";
import { LiveGroup } from "./live-group.ts";
import { transaction } from "./rest-examples.ts";

/** Text instead of objects: an object with a field `then` would be treated as a promise. */
const commands = [
  '{"id":1,"put":{"key":"a","value":"1"}}',
  '{"id":"x","get":{"prefix":"a","limit":5}}',
  '{"id":2,"increment":{"key":"n","by":2}}',
  '{"delete":{"prefix":"a","previous":true}}',
  JSON.stringify({ id: 3, txn: transaction }),
];

const line = fc.oneof(
  fc.constantFrom(...commands, "", " \r"),
  fc
    .tuple(fc.constantFrom(...commands), fc.array(jsonChange, { minLength: 1, maxLength: 3 }))
    .map(([command, changes]) => changeJson(JSON.parse(command), changes)),
  fc.string({ unit: "binary", maxLength: 40 }),
);

interface Input {
  readonly text: string;
  readonly bytes: Uint8Array | null;
  readonly session: string;
}

const inputs: fc.Arbitrary<Input> = fc.record({
  text: fc.array(line, { maxLength: 6 }).map((lines) => lines.join("\n")),
  bytes: fc.oneof(
    { weight: 9, arbitrary: fc.constant(null) },
    { weight: 1, arbitrary: fc.uint8Array({ maxLength: 40 }) },
  ),
  session: fc.constantFrom("", "", "of-old"),
});

const checkEvery = 250;
/** A repeated field can make a message too large. The group may elect another leader meanwhile. */
const expectedEnds: ReadonlySet<string> = new Set(["invalid_text", "too_large", "moved"]);

export const streamTarget: FuzzTarget = {
  name: "stream",
  weight: 1,
  inputsPerSession: 2000,
  open: async () => {
    const session = new StreamSession();
    await session.check();
    return session;
  },
};

class StreamSession implements FuzzSession<Input> {
  readonly inputs = inputs;
  private readonly group = new LiveGroup();
  private taken = 0;

  async take({ text, bytes, session }: Input): Promise<Outcome> {
    this.taken += 1;
    const node = this.group.system.node(this.group.leader)!;
    const message = bytes === null ? text : new Uint8Array(bytes).buffer;
    const { answers, ended } = await this.group.run(this.taken, () => exchange(node, session, message));
    if (this.taken % checkEvery === 0) await this.check();
    if (ended !== null) {
      if (!expectedEnds.has(ended)) throw new Error(`the stream has ended: ${ended}`);
      return "refused";
    }
    const expected = bytes === null ? text.split("\n").filter((one) => one.trim() !== "").length : answers.length;
    if (answers.length !== expected) throw new Error(`${answers.length} answers to ${expected} commands`);
    const outcomes = answers.map(checkAnswer);
    return outcomes.includes("accepted") ? "accepted" : "refused";
  }

  async check(): Promise<void> {
    await this.group.assertServing();
  }

  close(): void {
    this.group.close();
  }
}

/** Returns the lines of the answer, and why the stream has ended. */
async function exchange(
  node: Node,
  session: string,
  message: string | ArrayBuffer,
): Promise<{ readonly answers: readonly string[]; readonly ended: string | null }> {
  const answers: string[] = [];
  let ended: string | null = null;
  const connection = {
    pendingBytes: 0,
    write: (answer: string | Uint8Array) => {
      answers.push(...(typeof answer === "string" ? answer : new TextDecoder().decode(answer)).split("\n"));
    },
    onRoom: (proceed: () => void) => proceed(),
    keep: () => undefined,
    close: (_: number, reason: string) => void (ended = (JSON.parse(reason) as { readonly code: string }).code),
  };
  const kept = { name: session, term: node.driver.raft.term, answered: 0 };
  const host = { connection, reader: new StreamReader(session), running: () => node, onClosed: () => undefined };
  await new CommandStream(kept, host).receive(message);
  return { answers, ended };
}

function checkAnswer(answer: string): Outcome {
  const { error } = JSON.parse(answer) as { readonly error?: { readonly code: string; readonly message: string } };
  if (error === undefined) return "accepted";
  const { code, message } = error;
  if (!documentedStatus.has(code) || code === "internal") throw new Error(`${code} is not documented: ${message}`);
  if (unfitForClients.test(message)) throw new Error(`the message reveals internals: ${message}`);
  return "refused";
}
