/** Deliberate bugs in streams of commands, and in other sequences that clients repeat. */

import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { decodeCommand, encodeCommand } from "../../../src/store/model/command-codec.ts";
import { KeyValueNode } from "../../../src/store/node.ts";
import { CommandStream } from "../../../src/node/streams/command-stream.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import { patchMethod } from "../core/patch.ts";
import type { Mutant } from "./mutants.ts";

export const streamMutants: readonly Mutant[] = [
  {
    name: "an answer of a stream is given to the wrong command",
    shape: "stream pause",
    withinSeeds: 10,
    breaks: "a definite answer stays true",
    install: () =>
      patchMethod(CommandStream.prototype, "propose", async (_, [commands], original) => {
        const [first, second, ...others] = (await original(commands)) as readonly CallOutcome[];
        return [second, first, ...others].filter((outcome) => outcome !== undefined);
      }),
  },
  {
    name: "a command of a session is repeated after its stream has moved",
    shape: "stream crash pause",
    withinSeeds: 10,
    breaks: "once means once",
    install: () => patchMethod(KeyValueNode.prototype, "createMessageReader", (_, __, original) => original("")),
  },
  {
    name: "a repeated batch runs a line without an effect again",
    shape: "lose-answer refill-batch",
    withinSeeds: 10,
    breaks: "once means once",
    install: () =>
      patchMethod(ClusterClient.prototype, "proposeLines", (_, [target, commands, name], original) =>
        original(target, asSingleCommands(commands), name),
      ),
  },
  {
    name: "a repeated stream runs a command without an effect again",
    shape: "refill-stream",
    withinSeeds: 10,
    breaks: "once means once",
    install: () =>
      patchMethod(CommandStream.prototype, "propose", (_, [commands], original) =>
        original(asSingleCommands(commands)),
      ),
  },
];

function asSingleCommands(lines: unknown): readonly Uint8Array[] {
  return (lines as readonly Uint8Array[]).map((line) => {
    const { isLine: _, laterKeys: __, ...command } = decodeCommand(line)!;
    return encodeCommand(command);
  });
}
