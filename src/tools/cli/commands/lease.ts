/** `lease`: lifetimes that keys share. */

import type { Command } from "commander";
import { setTimeout as sleep } from "node:timers/promises";
import { fromBytes, textOf } from "../bytes.ts";
import {
  type Context,
  contextOf,
  parseLeaseId,
  parseLifetime,
  reportChange,
  show,
  untilInterrupted,
} from "../context.ts";
import type { LeaseState } from "../store.ts";
import { formatDuration } from "../../../support/format.ts";

export function addLeaseCommand(program: Command): void {
  const lease = program.command("lease").description("grant, renew and revoke leases, which are TTLs that keys share");
  const grant = lease
    .command("grant")
    .description("create a lease, for use with `put --lease`")
    .argument("<ttl>", "such as 60s", parseLifetime)
    .option("--id <id>", "the id, a number of up to 64 bits", parseLeaseId)
    .action(async (ttlMs: number, { id }: { readonly id?: string }) => {
      const context = contextOf(grant);
      await context.connection.run(async (store) => {
        await print(await store.grantLease(ttlMs, id), "granted for", context);
      });
    });
  const revoke = lease
    .command("revoke")
    .description("revoke a lease and delete its keys")
    .argument("<id>", "a decimal number", parseLeaseId)
    .action(async (id: string) => {
      const context = contextOf(revoke);
      await context.connection.run((store) => store.revokeLease(id));
      await reportChange(context, { id }, `lease ${id} revoked`);
    });
  const keepAlive = lease
    .command("keep-alive")
    .description("renew a lease until Ctrl-C")
    .argument("<id>", "a decimal number", parseLeaseId)
    .option("--once", "renew it once")
    .action(async (id: string, { once }: { readonly once?: boolean }) => {
      const context = contextOf(keepAlive);
      const signal = untilInterrupted();
      await context.connection.run(async (store) => {
        while (!signal.aborted) {
          const renewed = await store.renewLease(id);
          await print(renewed, "renewed for", context);
          if (once === true) return;
          await sleep(renewed.ttlMs / 3, undefined, { signal }).catch(() => {});
        }
      });
    });
  const timeToLive = lease
    .command("timetolive")
    .alias("show")
    .description("print the remaining time of a lease and its keys")
    .argument("<id>", "a decimal number", parseLeaseId)
    .option("--keys", "with its keys")
    .action(async (id: string, { keys }: { readonly keys?: boolean }) => {
      const context = contextOf(timeToLive);
      await context.connection.run(async (store) => printState(await store.lease(id), keys === true, context));
    });
  const list = lease
    .command("list")
    .description("print the ids of all leases")
    .action(async () => {
      const { connection, output } = contextOf(list);
      for (const id of await connection.run((store) => store.leases())) {
        await (output.isJson ? output.json({ id }) : output.line(id));
      }
    });
}

async function print({ id, ttlMs }: LeaseState, verb: string, { output }: Context): Promise<void> {
  if (output.isJson) await output.json({ id, ttl_ms: ttlMs });
  else await output.line(`lease ${id} ${verb} ${formatDuration(ttlMs)}`);
}

async function printState(state: LeaseState, withKeys: boolean, { output, notation }: Context): Promise<void> {
  const { id, ttlMs, remainingMs = 0, keys = [] } = state;
  if (output.isJson) {
    const named = keys.map((key) => textOf(key) ?? { key: fromBytes(key, "base64"), key_encoding: "base64" });
    await output.json({ id, ttl_ms: ttlMs, remaining_ms: remainingMs, ...(withKeys && { keys: named }) });
    return;
  }
  await output.line(`lease ${id} has ${formatDuration(remainingMs)} of ${formatDuration(ttlMs)} left`);
  if (withKeys) for (const key of keys) await output.line(show(key, notation));
}
