/** `revert`: gives a key an earlier value. */

import type { Command } from "commander";
import type { Entry } from "../../client/index.ts";
import { toKey } from "../bytes.ts";
import { contextOf, parseCount, reportChange } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import type { Store } from "../store.ts";

export function addRevertCommand(program: Command): void {
  const revert = program
    .command("revert")
    .description("give a key the value that it had at an earlier revision")
    .argument("<key>")
    .argument("[revision]", "default: before its last change", parseCount)
    .action(async (name: string, revision: number | undefined) => {
      const context = contextOf(revert);
      const { connection, notation } = context;
      const key = toKey(name, notation);
      await connection.run(async (store) => {
        const written = await revertKey(store, key, revision);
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

/** Writes only if nobody else has changed the key meanwhile. */
async function revertKey(store: Store, key: Uint8Array, wanted: number | undefined): Promise<Reverted> {
  const present = await only(store, key);
  if (present === undefined && wanted === undefined) {
    throw new CliError("The key does not exist.", exitCode.unmet, "`raftctl log` shows its earlier revisions.");
  }
  const revision = wanted ?? (present?.modRevision ?? 0) - 1;
  const earlier = revision === 0 ? undefined : await only(store, key, revision);
  if (earlier?.value === undefined || earlier.value === null) {
    throw new CliError(
      `The key did not exist at revision ${revision}.`,
      exitCode.unmet,
      "To delete it, use `raftctl del`.",
    );
  }
  const condition = present === undefined ? { ifAbsent: true } : { ifRevision: present.modRevision };
  const { contentType, metadata, value, modRevision } = earlier;
  const content = { ...(contentType !== "" && { contentType }), ...(metadata !== null && { metadata }) };
  const hasLease = present !== undefined && present.lease !== null;
  const written = await store.put(key, value, { ...content, ...condition, ...(hasLease && { keepLease: true }) });
  return { revision: written.revision, from: modRevision };
}

async function only(store: Store, key: Uint8Array, revision?: number): Promise<Entry | undefined> {
  for await (const entry of store.entries({ key }, { revision })) return entry;
  return undefined;
}
