/** `token`: gives others access, with a role, key prefixes and quotas of their own. */

import { type Command, Option } from "commander";
import { collect } from "../check-options.ts";
import { type Context, contextOf, parseCount, parseDuration, parseSize } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { formatBytes, formatCount } from "../terminal/format.ts";

interface Rights {
  readonly role?: string;
  readonly groups?: readonly string[];
  readonly prefix?: readonly string[];
  readonly allKeys?: boolean;
  readonly ttl?: number | "never";
  readonly maxKeys?: number;
  readonly maxBytes?: number;
  readonly maxRequests?: number;
}

interface Disconnecting {
  readonly disconnect?: boolean;
}

interface Disconnected {
  /** The nodes and groups that may still have connections of the token. */
  readonly unreached?: readonly string[];
}

interface TokenJson extends Disconnected {
  readonly id: string | null;
  readonly name: string | null;
  readonly role: string;
  readonly groups: readonly string[];
  readonly prefixes: readonly string[];
  readonly expires_at: string | null;
  readonly quotas: Readonly<Record<"keys" | "bytes" | "requests_per_second", number | null>>;
  /** The secret, in the response that creates it. */
  readonly token?: string;
  readonly warning?: string;
}

const roles = ["reader", "writer", "admin"];

export function addTokenCommand(program: Command): void {
  const token = program.command("token").description("give others access, with rights and quotas of their own");
  const show = token
    .command("show", { isDefault: true })
    .description("print what a token may do")
    .argument("[token]", "its name or id; default: the token that you use")
    .action(async (named: string | undefined) => {
      const context = contextOf(show);
      const path = named === undefined ? "/token" : pathOf(await idOf(named, context));
      await print([await call<TokenJson>(context, path, "role")], context);
    });
  const usage = token
    .command("usage")
    .description("print how much the keys of a token take up in the group")
    .argument("[token]", "its name or id; default: the token that you use")
    .action(async (named: string | undefined) => {
      const context = contextOf(usage);
      const query = named === undefined ? {} : { token: await idOf(named, context) };
      await printUsage(await context.connection.call<Usage>("/usage", "quotas", { query }), context);
    });
  const list = token
    .command("list")
    .description("print all tokens")
    .action(async () => {
      const context = contextOf(list);
      await print(await listTokens(context), context);
    });
  const create = token
    .command("create")
    .description("create a token, and print its secret")
    .argument("<name>", "author of what it writes")
    .addOption(new Option("--role <role>", "what it may do").choices(roles).makeOptionMandatory())
    .action(async (name: string, flags: Rights) => {
      const context = contextOf(create);
      const created = await call<TokenJson>(context, "/tokens", "token", { body: { name, ...bodyOf(flags) } });
      warn(created, context);
      await printSecret(created, context);
    });
  addRightsOptions(create);
  const update = token
    .command("update")
    .description("change what a token may do")
    .argument("<token>", "its name or id")
    .addOption(new Option("--role <role>", "what it may do").choices(roles))
    .action(async (named: string, flags: Rights & Disconnecting) => {
      const context = contextOf(update);
      const id = await idOf(named, context);
      const options = { method: "PATCH", body: bodyOf(flags), query: queryOf(flags, context) };
      const updated = await call<TokenJson>(context, pathOf(id), "role", options);
      warn(updated, context);
      await print([updated], context);
      requireDisconnected(updated, `token update ${id}`);
    });
  addRightsOptions(update);
  update.option("--all-keys", "remove its prefixes");
  const rotate = token
    .command("rotate")
    .description("replace the secret of a token, and print the new one")
    .argument("<token>", "its name or id")
    .option("--overlap <duration>", "how long the earlier secret still works", parseDuration)
    .action(async (named: string, flags: Disconnecting & { readonly overlap?: number }) => {
      const { overlap } = flags;
      const context = contextOf(rotate);
      const id = await idOf(named, context);
      const body = overlap === undefined ? {} : { overlap: `${overlap}ms` };
      const rotated = await call<TokenJson>(context, `${pathOf(id)}/rotate`, "token", {
        body,
        query: queryOf(flags, context),
      });
      await printSecret(rotated, context);
      requireDisconnected(rotated, `token update ${id}`);
    });
  const revoke = token
    .command("revoke")
    .description("end a token")
    .argument("<token>", "its name or id")
    .action(async (named: string, flags: Disconnecting) => {
      const context = contextOf(revoke);
      const id = await idOf(named, context);
      const result = await call<Disconnected & { readonly deleted: true }>(context, pathOf(id), "deleted", {
        method: "DELETE",
        query: queryOf(flags, context),
      });
      await (context.output.isJson ? context.output.json(result) : context.output.line(`token ${id} revoked`));
      requireDisconnected(result, `token revoke ${id}`);
    });
  for (const command of [update, rotate, revoke]) command.option("--disconnect", "also end its open connections now");
}

/** The server's time limit decides how many groups a disconnection reaches. */
function queryOf({ disconnect }: Disconnecting, { connection }: Context): Readonly<Record<string, string>> {
  return disconnect === true ? { disconnect: "true", timeout: connection.serverTimeout } : {};
}

/** @param command disconnects again and changes nothing else */
function requireDisconnected({ unreached = [] }: Disconnected, command: string): void {
  if (unreached.length === 0) return;
  const sentence = `The token may still have connections to ${unreached.join(", ")}.`;
  throw new CliError(sentence, exitCode.ambiguous, `To try again: raftctl ${command} --disconnect`);
}

interface TokenPage {
  readonly tokens: readonly TokenJson[];
  readonly cursor: string | null;
}

interface Usage {
  readonly keys: number;
  readonly bytes: number;
  readonly quotas: TokenJson["quotas"];
}

async function listTokens(context: Context): Promise<readonly TokenJson[]> {
  const tokens: TokenJson[] = [];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await call<TokenPage>(context, "/tokens", "tokens", { query: { cursor } });
    tokens.push(...page.tokens);
    ({ cursor } = page);
  }
  return tokens;
}

/** Several tokens can have the same name, and then only an id will do. */
async function idOf(named: string, context: Context): Promise<string> {
  if (/^[0-9a-f]{16}$/.test(named)) return named;
  const ids = (await listTokens(context)).filter(({ name }) => name === named).map(({ id }) => id ?? "");
  const [id] = ids;
  if (id !== undefined && ids.length === 1) return id;
  throw id === undefined
    ? new CliError(`There is no token "${named}".`, exitCode.unmet, "`raftctl token list` prints all of them.")
    : new CliError(`Several tokens are named ${named}: ${ids.join(", ")}.`, exitCode.usage, "Give the id of one.");
}

function addRightsOptions(command: Command): void {
  command
    .option("--groups <names>", "groups, or their beginnings with a *, separated by commas", (text) => text.split(","))
    .option("--prefix <text>", "only keys that begin with it; can be repeated", collect)
    .option("--ttl <duration>", "when it ends, or never", (text) => (text === "never" ? text : parseDuration(text)))
    .option("--max-keys <count>", "quota of keys; 0: no limit", parseCount)
    .option("--max-bytes <size>", "quota of bytes, such as 50MiB; 0: no limit", parseSize)
    .option("--max-requests <count>", "requests per second; 0: no limit", parseCount);
}

/** `--groups` beside it takes patterns and lists, but a prefix is taken literally. */
function warn({ prefixes, warning }: TokenJson, { output }: Context): void {
  if (warning !== undefined) output.note(warning, "yellow");
  for (const text of prefixes.filter((one) => /[*,]/.test(one) && warning?.includes(one) !== true)) {
    const advice = "A prefix needs no *, and each one needs a --prefix of its own.";
    output.note(`The token may use only keys that begin with exactly ${JSON.stringify(text)}. ${advice}`, "yellow");
  }
}

function bodyOf({ role, groups, prefix, allKeys, ttl, maxKeys, maxBytes, maxRequests }: Rights): object {
  const quotas = { keys: maxKeys, bytes: maxBytes, requests_per_second: maxRequests };
  const hasQuota = Object.values(quotas).some((quota) => quota !== undefined);
  // JSON leaves out what is undefined.
  return {
    role,
    groups,
    prefixes: allKeys === true ? "all" : prefix,
    ttl: typeof ttl === "number" ? `${ttl}ms` : ttl,
    ...(hasQuota && { quotas }),
  };
}

function pathOf(id: string): string {
  return `/tokens/${encodeURIComponent(id)}`;
}

interface TokenCall {
  readonly method?: string;
  readonly body?: object;
  readonly query?: Readonly<Record<string, string | undefined>>;
}

async function call<Result>(
  { connection }: Context,
  path: string,
  field: keyof Result & string,
  options: TokenCall = {},
): Promise<Result> {
  const { body, method = body === undefined ? "GET" : "POST", query = {} } = options;
  const json = body === undefined ? {} : { body: JSON.stringify(body) };
  return await connection.call<Result>(path, field, { method, query, global: true, ...json });
}

/** The secret alone is on standard output, so that a script can store it. */
async function printSecret(created: TokenJson, { output }: Context): Promise<void> {
  if (output.isJson) {
    await output.json(created);
    return;
  }
  const { id, name, role, groups, prefixes } = created;
  const keys = prefixes.length === 0 ? "all keys" : `keys that begin with ${prefixes.join(" or ")}`;
  const where = groups.includes("*") ? "all groups" : `the groups ${groups.join(", ")}`;
  output.note(`Token ${id} of ${name}: ${role} of ${keys} in ${where}. Its secret is shown only now:`);
  await output.line(created.token ?? "");
}

async function print(tokens: readonly TokenJson[], { output }: Context): Promise<void> {
  if (output.isJson) {
    for (const token of tokens) await output.json(token);
    return;
  }
  const rows = tokens.map(({ id, name, role, groups, prefixes, expires_at: end, quotas }) => [
    id ?? "–",
    name ?? "–",
    role,
    groups.join(" "),
    prefixes.join(" ") || "all",
    end ?? "never",
    describeQuotas(quotas),
  ]);
  await output.table([["ID", "NAME", "ROLE", "GROUPS", "KEYS", "ENDS", "QUOTAS"], ...rows]);
}

function describeQuotas({ keys, bytes, requests_per_second: requests }: TokenJson["quotas"]): string {
  const parts = [
    keys === null ? "" : `${formatCount(keys)} keys`,
    bytes === null ? "" : formatBytes(bytes),
    requests === null ? "" : `${formatCount(requests)} requests/s`,
  ];
  return parts.filter((part) => part !== "").join(", ") || "none";
}

async function printUsage({ keys, bytes, quotas, ...rest }: Usage, { output }: Context): Promise<void> {
  if (output.isJson) {
    await output.json({ ...rest, keys, bytes, quotas });
    return;
  }
  await output.table([
    ["KEYS", "BYTES", "QUOTAS"],
    [formatCount(keys), formatBytes(bytes), describeQuotas(quotas)],
  ]);
}
