/** `token`: gives others access, with a role, key prefixes and quotas of their own. */

import { type Command, Option } from "commander";
import type {
  Caller,
  Disconnection,
  Quotas,
  RaftAdmin,
  Token,
  TokenChange,
  TokenRole,
  TokenWithSecret,
  Usage,
} from "../../../client/index.ts";
import { collect } from "../check-options.ts";
import { type Context, contextOf, parseCount, parseDuration, parseSize } from "../context.ts";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { formatBytes, formatCount } from "../../../support/format.ts";
import { surviveOutputErrors } from "../terminal/stdout.ts";

interface Rights {
  readonly role?: TokenRole;
  readonly groups?: readonly string[];
  readonly prefix?: readonly string[];
  readonly allKeys?: boolean;
  readonly ttl?: number | "never";
  readonly maxKeys?: number;
  readonly maxBytes?: number;
  readonly maxRequests?: number;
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
      const shown = await context.connection.administer(async (admin) => {
        return named === undefined ? await admin.whoAmI() : await admin.getToken(await idOf(named, admin));
      });
      await print([shown], context);
    });
  const usage = token
    .command("usage")
    .description("print how many keys and bytes a token uses in the group")
    .argument("[token]", "its name or id; default: the token that you use")
    .action(async (named: string | undefined) => {
      const context = contextOf(usage);
      const used = await context.connection.administer(async (admin) => {
        return await admin.usage(named === undefined ? undefined : await idOf(named, admin));
      });
      await printUsage(used, context);
    });
  const list = token
    .command("list")
    .description("print all tokens")
    .action(async () => {
      const context = contextOf(list);
      await print(await context.connection.administer(listTokens), context);
    });
  const create = token
    .command("create")
    .description("create a token, and print its secret")
    .argument("<name>", "recorded as the author of its writes")
    .addOption(new Option("--role <role>", "what it may do").choices(roles).makeOptionMandatory())
    .action(async (name: string, flags: Rights & { readonly role: TokenRole }) => {
      const context = contextOf(create);
      const wanted = { ...changeOf(flags), name, role: flags.role };
      const created = await context.connection.administer((admin) => admin.createToken(wanted));
      warn(created, context);
      await printSecret(created, context);
    });
  addRightsOptions(create, " (default: the group of this command)");
  const update = token
    .command("update")
    .description("change what a token may do")
    .argument("<token>", "its name or id")
    .addOption(new Option("--role <role>", "what it may do").choices(roles))
    .action(async (named: string, flags: Rights) => {
      const context = contextOf(update);
      const updated = await context.connection.administer(async (admin) => {
        return await admin.updateToken(await idOf(named, admin), changeOf(flags));
      });
      warn(updated, context);
      await print([updated], context);
      requireDisconnected(updated, `token update ${updated.id}`);
    });
  addRightsOptions(update);
  update.option("--all-keys", "remove its prefixes");
  const rotate = token
    .command("rotate")
    .description("replace the secret of a token, and print the new one")
    .argument("<token>", "its name or id")
    .option("--overlap <duration>", "how long the earlier secret still works", parseDuration)
    .action(async (named: string, flags: { readonly overlap?: number }) => {
      const overlap = flags.overlap === undefined ? undefined : `${flags.overlap}ms`;
      const context = contextOf(rotate);
      const rotated = await context.connection.administer(async (admin) => {
        return await admin.rotateToken(await idOf(named, admin), { overlap });
      });
      await printSecret(rotated, context);
      if (flags.overlap !== 0) {
        const advice = "After a leak, rotate with --overlap 0s.";
        context.output.note(`The earlier secret works until ${rotated.earlier_until}. ${advice}`, "yellow");
      }
      requireDisconnected(rotated, `token update ${rotated.id}`);
    });
  const revoke = token
    .command("revoke")
    .description("revoke a token")
    .argument("<token>", "its name, id or secret")
    .action(async (named: string) => {
      const context = contextOf(revoke);
      const result = await context.connection.administer(async (admin) => {
        return await admin.revokeToken(await idOf(named, admin));
      });
      const { id } = result;
      await (context.output.isJson ? context.output.json(result) : context.output.line(`token ${id} revoked`));
      requireDisconnected(result, `token revoke ${id}`);
    });
  // Scripts for 0.10.0 pass it.
  for (const command of [update, rotate, revoke]) command.addOption(new Option("--disconnect").hideHelp());
}

/**
 * Throws unless the server has ended the token's connections in all groups.
 *
 * @param command a command for the hint, which disconnects again and changes nothing else
 */
function requireDisconnected({ unreached = [] }: Disconnection, command: string): void {
  if (unreached.length === 0) return;
  const message = `The change is stored, but connections to ${unreached.join(", ")} may keep their rights for five minutes.`;
  throw new CliError(message, exitCode.ambiguous, `To try again: raftctl ${command}`);
}

async function listTokens(admin: RaftAdmin): Promise<readonly Token[]> {
  const tokens: Token[] = [];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await admin.listTokens({ cursor });
    tokens.push(...page.tokens);
    ({ cursor } = page);
  }
  return tokens;
}

/** Resolves a name or a secret to an id. Throws if several tokens have the name. */
async function idOf(named: string, admin: RaftAdmin): Promise<string> {
  if (/^[0-9a-f]{16}$/.test(named)) return named;
  const ofSecret = /^dr_([0-9a-f]{16})_/.exec(named)?.[1];
  if (ofSecret !== undefined) return ofSecret;
  const ids = (await listTokens(admin)).filter(({ name }) => name === named).map(({ id }) => id);
  const [id] = ids;
  if (id !== undefined && ids.length === 1) return id;
  // A secret may have been pasted with the text before it.
  const shown = named.replace(/(?<=dr_[0-9a-f]{16}_).+/s, "…");
  throw id === undefined
    ? new CliError(`There is no token "${shown}".`, exitCode.unmet, "`raftctl token list` prints all of them.")
    : new CliError(`Several tokens are named ${named}: ${ids.join(", ")}.`, exitCode.usage, "Give the id of one.");
}

function addRightsOptions(command: Command, groupsDefault = ""): void {
  command
    .option("--groups <names>", `group names, or prefixes followed by *, separated by commas${groupsDefault}`, (text) =>
      text.split(","),
    )
    .option("--prefix <text>", "only keys with this prefix; can be repeated", collect)
    .option("--ttl <duration>", "time until it expires, or never", (text) =>
      text === "never" ? text : parseDuration(text),
    )
    .option("--max-keys <count>", "quota of keys; 0: no limit", parseCount)
    .option("--max-bytes <size>", "quota of bytes, such as 50MiB; 0: no limit", parseSize)
    .option("--max-requests <count>", "requests per second; 0: no limit", parseCount);
}

/**
 * Prints the server's warning, and warns of a prefix with `*` or a comma. `--groups` takes patterns and lists, so a
 * user may expect the same of `--prefix`, which is taken literally.
 */
function warn({ prefixes, warning }: Token, { output }: Context): void {
  if (warning !== undefined) output.note(warning, "yellow");
  for (const text of prefixes.filter((one) => /[*,]/.test(one) && warning?.includes(one) !== true)) {
    const advice = "Omit the *, and give each prefix its own --prefix.";
    output.note(`The token may use only keys that begin with exactly ${JSON.stringify(text)}. ${advice}`, "yellow");
  }
}

function changeOf({ role, groups, prefix, allKeys, ttl, maxKeys, maxBytes, maxRequests }: Rights): TokenChange {
  const quotas = { keys: maxKeys, bytes: maxBytes, requests_per_second: maxRequests };
  const hasQuota = Object.values(quotas).some((quota) => quota !== undefined);
  const prefixes = allKeys === true ? "all" : prefix;
  return {
    role,
    ...(groups !== undefined && { groups }),
    ...(prefixes !== undefined && { prefixes }),
    ...(ttl !== undefined && (typeof ttl === "number" ? { ttl: `${ttl}ms` } : { expires_at: ttl })),
    ...(hasQuota && { quotas }),
  };
}

/** The secret alone is on standard output, so that a script can store it. */
async function printSecret(created: TokenWithSecret, { output }: Context): Promise<void> {
  const { id, name, role, groups, prefixes } = created;
  const keys = prefixes.length === 0 ? "all keys" : `keys that begin with ${prefixes.join(" or ")}`;
  const where = groups.includes("*") ? "all groups" : `the groups ${groups.join(", ")}`;
  if (!output.isJson) {
    output.note(`Token ${id} of ${name}: ${role} of ${keys} in ${where}. Its secret is shown only once:`);
  }
  surviveOutputErrors();
  await (output.isJson ? output.json(created) : output.line(created.token)).catch((error: unknown) => {
    const advice = `The secret is lost. For another one: raftctl token rotate ${id}`;
    throw new CliError(`The output cannot be written: ${messageOf(error)}`, exitCode.output, advice);
  });
}

async function print(tokens: readonly Caller[], { output }: Context): Promise<void> {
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

function describeQuotas({ keys, bytes, requests_per_second: requests }: Quotas): string {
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
