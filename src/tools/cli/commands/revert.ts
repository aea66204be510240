/** `revert`: gives a key an earlier value. */

import type { Command } from "commander";
import type { Entry } from "../../../client/index.ts";
import { toKey } from "../bytes.ts";
import { contextOf, parseCount, reportChange } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import type { Store, Warn } from "../store.ts";

export function addRevertCommand(program: Command): void {
  const revert = program
    .command("revert")
    .description("give a key the value, type, metadata and TTL of an earlier revision")
    .argument("<key>")
    .argument("[revision]", "default: before its last change", parseCount)
    .action(async (name: string, revision: number | undefined) => {
      const context = contextOf(revert);
      const { connection, output, notation } = context;
      const key = toKey(name, notation);
      await connection.run(async (store) => {
        const written = await revertKey(store, key, revision, (message) => output.note(message, "yellow"));
        await reportChange(
          context,
          written,
          `OK, revision ${written.revision} has the value of revision ${written.from}`,
        );
      });
    });
}

interface Reverted {
  readonly revision: number;
  readonly from: number;
}

/** Writes only if no other client has changed the key meanwhile. */
async function revertKey(store: Store, key: Uint8Array, wanted: number | undefined, warn: Warn): Promise<Reverted> {
  const present = await only(store, key);
  const revision = wanted ?? (present?.modRevision ?? (await deletionOf(store, key))) - 1;
  const earlier = revision === 0 ? undefined : await only(store, key, revision);
  if (earlier === undefined) {
    throw new CliError(
      `The key did not exist at revision ${revision}.`,
      exitCode.unmet,
      "To delete it, use `raftctl del`.",
    );
  }
  const condition = present === undefined ? { ifAbsent: true } : { ifRevision: present.modRevision };
  return { revision: await store.revert(key, revision, condition, warn), from: earlier.modRevision };
}

/** Returns the revision at which a missing key was deleted. */
async function deletionOf(store: Store, key: Uint8Array): Promise<number> {
  const last = (await store.history(key)).at(-1);
  if (last !== undefined) return last.entry.modRevision;
  throw new CliError("The key does not exist, and it has no history.", exitCode.unmet);
}

async function only(store: Store, key: Uint8Array, revision?: number): Promise<Entry | undefined> {
  for await (const entry of store.entries({ key }, { revision, keysOnly: true })) return entry;
  return undefined;
}
