/** Writes the wrangler.toml of a new project. */

import { freeStoreBytes, type Layout, spareRegionsOf } from "../../config/defaults.ts";
import type { Choices } from "./choices.ts";
import { describeLayout } from "./layouts.ts";

const compatibilityDate = "2027-01-08";
const compatibilityFlags = ["no_nodejs_global_timers", "global_fetch_strictly_public"];

/** The top level, an environment or the previews. Each needs its own copy of the tables that are not inherited. */
interface Scope {
  /** Precedes the name of each table: empty, or such as `env.staging.`. */
  readonly prefix: string;
  /** The name of the scope's Worker. Missing for the previews. */
  readonly workerName?: string;
}

export function wranglerToml(name: string, choices: Choices): string {
  const staging = ownTables({ prefix: "env.staging.", workerName: `${name}-staging` }, choices);
  const previews = ownTables({ prefix: "previews." }, choices);
  return `${sharedTables(name, choices)}
${ownTables({ prefix: "", workerName: name }, choices)}
# Each preview has nodes and data of its own: \`npx wrangler preview\`.
${previews.replaceAll(/^(?:#|code_update_strategy).*\n/gm, "")}
# A second Worker with data of its own: \`npm run deploy:staging\`. It inherits neither variables nor bindings.
${staging.replaceAll(/^#.*\n/gm, "")}`;
}

function sharedTables(name: string, { template, isFree = false }: Choices): string {
  const isStore = template === "store";
  return `# node_modules/durable-raft/docs/reference/configuration.md explains all settings.
name = "${name}"
main = "src/worker.ts"
compatibility_date = "${compatibilityDate}"
compatibility_flags = ["${compatibilityFlags.join('", "')}"]

${isStore ? storeTables : pageTables}
[[migrations]]
tag = "v1"
new_sqlite_classes = ["${isStore ? "KeyValueNode" : "Notes"}"]

${isFree ? limits.replaceAll(/^(?=[^#\n])/gm, "# ") : limits}
# Stores what the nodes log, without a line or a trace for each heartbeat.
[observability.logs]
enabled = true
invocation_logs = false

[observability.traces]
enabled = false
`;
}

const limits = `# A leader calls its peers for as long as it leads. A limit above the default needs Workers Paid.
[limits]
subrequests = 10_000_000
# Large backups, and deletions in groups with many millions of keys, need more than the default of 30 s.
cpu_ms = 300_000
`;

const storeTables = `# Each new isolate loads the whole script, and these settings shorten that. The source map restores the names in the stack
# trace of an uncaught exception.
minify = true
keep_names = false
upload_source_maps = true

# The console.
[assets]
directory = "node_modules/durable-raft/dist/site"
binding = "RAFT_CONSOLE"

# When the Worker makes its backups, if it has a bucket, and completes the deletion of groups.
[triggers]
crons = ["0 * * * *"]
`;

const pageTables = `# The page. Requests for other paths reach the Worker.
[assets]
directory = "public"

# When the Worker backs up the objects that have changed, if it has a bucket.
[triggers]
crons = ["0 * * * *"]
`;

function ownTables({ prefix, workerName }: Scope, { template, layout, isFree = false }: Choices): string {
  const [binding, className] = template === "store" ? ["RAFT_NODE", "KeyValueNode"] : ["NOTES", "Notes"];
  const freeStore = `# The Free plan stores 5 GB for the whole account.
RAFT_STORE = { maxBytes = ${freeStoreBytes(layout)} }
`;
  const common = `[${prefix}durable_objects]
bindings = [{ name = "${binding}", class_name = "${className}" }]
# A deploy updates all nodes at once. By default, an object in use would run the old code for up to five minutes.
code_update_strategy = { mode = "immediate" }

[${prefix}vars]
${members(layout)}${isFree ? freeStore : ""}`;
  const { jurisdiction } = layout;
  // R2 needs a subscription of its own, and Cloudflare runs no cron trigger in a preview.
  const hasBucket = !isFree && workerName !== undefined;
  const bucket = `
[[${prefix}r2_buckets]]
binding = "RAFT_BACKUPS"
bucket_name = "${workerName}-backups"
${jurisdiction === undefined ? "" : `jurisdiction = "${jurisdiction}"\n`}`;
  if (template !== "store") {
    return hasBucket ? `${common}RAFT_BACKUP_PLAN = { keepDays = 30 }\n${bucket}` : common;
  }
  const store = `${common}# Only \`raftctl group put NAME\` creates a group beside "default", so a mistyped name creates none.
RAFT_ACCESS = { createGroupsByUse = false }
# Replaced and deleted values stay for so many revisions, and at most 30 days.
RAFT_HISTORY = { keepRevisions = 100_000, keepMs = 2_592_000_000 }
`;
  const others = `
# Shows which deploy each node runs.
[${prefix}version_metadata]
binding = "RAFT_VERSION"
`;
  if (!hasBucket) return store + others;
  return `${store}RAFT_BACKUP_PLAN = { copyEveryDays = 1, keepDays = 30 }
# For the metrics of requests by status and token. It costs a call in five seconds for each busy isolate.
RAFT_COUNT_REQUESTS = true
${others}${bucket}`;
}

function members(layout: Layout): string {
  const { regions, jurisdiction } = layout;
  const lines = regions.map((region, position) => `  { id = "n${position + 1}", locationHint = "${region}" },\n`);
  const spares = spareRegionsOf(layout).map((region) => `"${region}"`);
  const restriction = `# Cloudflare keeps all nodes inside it. Never change it: a name is another object in each jurisdiction.
RAFT_JURISDICTION = "${jurisdiction}"
`;
  return `# ${describeLayout(layout).replace("\n", "\n# ")}
# Objects never move, so change this list only before the first request.
RAFT_MEMBERS = [
${lines.join("")}]
# A group replaces a node that has lost its storage, or has been unreachable for half an hour. If the node's region is degraded,
# the new node and its copy of the data go to a spare region.
RAFT_REPAIR = { spareRegions = [${spares.join(", ")}] }
${jurisdiction === undefined ? "" : restriction}`;
}
