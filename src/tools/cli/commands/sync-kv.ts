/** `sync-kv`: copies a namespace of Workers KV into the store, or back. */

import { createHash } from "node:crypto";
import { dirname, join } from "node:path";
import type { Command } from "commander";
import { type Context, contextOf, parseName, reportChange } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { RaftStore } from "../raft-store.ts";
import { settingsPath } from "../settings.ts";
import type { Warn } from "../store.ts";
import { formatCount, plural } from "../../../support/format.ts";
import { clearProgress } from "../terminal/progress.ts";
import { CloudflareApi } from "../workers-kv/api.ts";
import { NamespaceSide } from "../workers-kv/namespace-side.ts";
import { SyncState } from "../workers-kv/state.ts";
import { StoreSide } from "../workers-kv/store-side.ts";
import { namesWith, type Sync, synchronize, type SyncResult } from "../workers-kv/sync.ts";
import { largeValueAdvice } from "../../../store/model/large-values.ts";

interface SyncFlags {
  readonly account?: string;
  readonly prefix?: string;
  readonly state?: string;
  readonly back?: boolean;
  readonly dryRun?: boolean;
  readonly overwrite?: boolean;
  readonly keepExisting?: boolean;
  readonly skipLarge?: boolean;
  readonly oneByOne?: boolean;
}

export function addSyncKvCommand(program: Command): void {
  const command = program
    .command("sync-kv")
    .description("copy a namespace of Workers KV, or catch up with it, and compare both sides")
    .argument("<namespace>", "id of the namespace", parseName)
    .option("--account <id>", "Cloudflare account (CLOUDFLARE_ACCOUNT_ID)")
    .option("--prefix <prefix>", "prefix of the keys in the store, as in the props of KvNamespace")
    .option("--back", "copy from the store to Workers KV")
    .option("--dry-run", "only compare")
    .option("--overwrite", "replace a key that has changed on both sides")
    .option("--keep-existing", "keep a key that has changed on both sides")
    .option("--skip-large", "leave out keys that are too large for the target")
    .option("--one-by-one", "read each value as bytes, which is slow but keeps byte order marks")
    .option("--state <file>", "file that records what earlier runs have copied", parseName);
  command.action((namespace: string, flags: SyncFlags) =>
    syncKv(contextOf(command), namespace, flags).finally(clearProgress),
  );
}

async function syncKv(context: Context, namespace: string, flags: SyncFlags): Promise<void> {
  const { connection, output } = context;
  const { prefix = "", back = false, dryRun = false, overwrite = false, keepExisting = false } = flags;
  const warn: Warn = (message) => {
    clearProgress();
    output.note(message, "yellow");
  };
  const api = apiOf(namespace, flags, warn);
  const move = { namespace, group: connection.group, prefix };
  const id = createHash("sha256")
    .update(JSON.stringify([connection.settings.url, move]))
    .digest("hex");
  const path = flags.state ?? join(dirname(settingsPath()), `sync-kv-${id.slice(0, 16)}.ndjson`);
  await connection.run(async (store) => {
    if (!(store instanceof RaftStore)) throw new CliError("sync-kv does not work with etcd.", exitCode.usage);
    const state = await SyncState.open(path, move);
    const remote = new NamespaceSide(api, state, flags.oneByOne === true);
    const local = new StoreSide(store, prefix, warn);
    const [source, target] = back ? [local, remote] : [remote, local];
    const onConflict = overwrite ? "outdated" : keepExisting ? "kept" : "conflict";
    const sync: Sync = { source, target, dryRun, onConflict, state };
    const result = await synchronize(sync);
    if (!back && remote.mayHaveDroppedMarks) {
      warn(
        "Bulk reads may drop a byte order mark at the start of a value. If you store such files, run once with --one-by-one.",
      );
    }
    await report(context, sync, result, flags);
  });
}

/** Creates the client of Cloudflare's API for a namespace. It reads the same environment variables as Wrangler. */
function apiOf(namespace: string, flags: SyncFlags, warn: Warn): CloudflareApi {
  const variable = (name: string): string => process.env[`CLOUDFLARE_${name}`]?.trim() ?? "";
  const [account, token] = [flags.account ?? variable("ACCOUNT_ID"), variable("API_TOKEN")];
  if (account === "") {
    throw new CliError(
      "Set CLOUDFLARE_ACCOUNT_ID, or pass --account.",
      exitCode.usage,
      "`npx wrangler whoami` shows the id.",
    );
  }
  if (!/^[!-~]+$/.test(token)) {
    throw new CliError("Set CLOUDFLARE_API_TOKEN to a token with access to Workers KV Storage.", exitCode.usage);
  }
  const base = variable("API_BASE_URL").replace(/\/+$/, "") || "https://api.cloudflare.com/client/v4";
  if (!/^https?:\/\//.test(base) || !URL.canParse(base)) {
    throw new CliError("CLOUDFLARE_API_BASE_URL is not a URL.", exitCode.usage);
  }
  const path = `accounts/${encodeURIComponent(account)}/storage/kv/namespaces/${encodeURIComponent(namespace)}`;
  return new CloudflareApi(`${base}/${path}`, token, warn);
}

const maxShownNames = 20;

async function report(
  context: Context,
  { target, state, dryRun }: Sync,
  result: SyncResult,
  flags: SyncFlags,
): Promise<void> {
  const { copied, deleted } = result;
  const equal = namesWith("equal", result).length;
  const differences = (
    [
      ["kept", `changed in ${target.name}, and kept`, ""],
      ["not_visible", "written to Workers KV, but not visible yet (compare again in a minute)", ""],
      [
        "outdated",
        dryRun ? "to copy or delete" : "still different",
        dryRun ? "" : "Run the command again to catch up.",
      ],
      [
        "conflict",
        "changed on both sides",
        `--keep-existing keeps the changes in ${target.name}, and --overwrite replaces them.`,
      ],
      [
        "large",
        `too large for ${target.name}`,
        flags.skipLarge === true ? "" : `--skip-large leaves out the large keys. ${largeValueAdvice}`,
      ],
    ] as const
  ).map(([outcome, label, hint]) => ({ outcome, label, hint, names: namesWith(outcome, result) }));
  const lists = Object.fromEntries(differences.map(({ outcome, names }) => [outcome, names]));
  const summary = `${plural(copied, "key")} copied, ${formatCount(deleted)} deleted, ${formatCount(equal)} equal on both sides`;
  await reportChange(context, { copied, deleted, equal, ...lists, state: state.path }, summary);
  const found = differences.filter(({ names }) => names.length > 0);
  for (const { outcome, label, names } of context.output.isJson ? [] : found) {
    const isCut = outcome !== "large" && names.length > maxShownNames;
    const shown = isCut ? [...names.slice(0, maxShownNames), "… (--json lists all)"] : names;
    context.output.note([`${plural(names.length, "key")} ${label}:`, ...shown].join("\n  "), "yellow");
  }
  const hints = found.map(({ hint }) => hint).filter((hint) => hint !== "");
  if (hints.length > 0) throw new CliError("The copy is not complete.", exitCode.unmet, hints.join("\n"));
}
