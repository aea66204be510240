/** Resolves the server's settings from flags, the environment, or the file that `raftctl login` writes. */

import { chmodSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { guardCredentials } from "../../client/base/plain-text.ts";
import { withScheme } from "../../client/transport/connect-options.ts";
import { isBoundName } from "../../group/base/group-name.ts";
import { CliError, exitCode } from "./exit.ts";

/** The address of `npm start`. */
export const defaultUrl = "http://localhost:8787";

export interface ServerSettings {
  readonly token?: string | undefined;
  readonly group?: string | undefined;
  /** A user and a password of etcd. */
  readonly user?: string | undefined;
  readonly etcd?: boolean | undefined;
}

export interface Settings extends ServerSettings {
  readonly url: string;
}

/** The content of the file that `login` writes. A stored token belongs to one address, and is sent to no other. */
export interface StoredSettings {
  readonly url?: string;
  readonly servers: Readonly<Record<string, ServerSettings>>;
}

type Environment = Readonly<Record<string, string | undefined>>;

const variables = { "--url": "RAFT_URL", "--group": "RAFT_GROUP", "--token": "RAFT_TOKEN" } as const;

export function settingsPath({ XDG_CONFIG_HOME: folder = "" }: Environment = process.env): string {
  return join(folder === "" ? join(homedir(), ".config") : folder, "raftctl", "settings.json");
}

/** A flag overrides a variable, and a variable overrides the file. */
export function resolveSettings(
  flags: Partial<Settings>,
  environment: Environment = process.env,
  stored: StoredSettings = readSettings(settingsPath(environment)),
): Settings {
  const url = normalizeUrl(flags.url ?? given(environment["RAFT_URL"]) ?? stored.url ?? defaultUrl);
  const own = stored.servers[url] ?? {};
  const token = flags.token ?? given(environment["RAFT_TOKEN"]);
  const named = environment["RAFT_GROUP"];
  // The name of an object can end with a blank.
  const group = flags.group ?? (isBoundName(named) ? named : given(named)) ?? own.group;
  // The group becomes a segment of each request's path. A URL resolves "." and "..", and ".." would lead to the default
  // group.
  if (group === "." || group === "..") throw new CliError(`"${group}" is not the name of a group.`, exitCode.usage);
  return {
    url,
    token: token ?? own.token,
    group,
    // A token from a flag or a variable overrides a stored etcd user. Otherwise that user would sign in, and the token
    // would go unused.
    user: flags.user ?? (token === undefined ? own.user : undefined),
    etcd: flags.etcd ?? own.etcd,
  };
}

/**
 * Throws if a variable is empty, and another setting would take its place. A script with `RAFT_GROUP=$UNSET` would
 * otherwise work on the wrong group.
 *
 * @param unset the options that the command uses, and that were not given
 */
export function refuseEmptyVariables(
  unset: readonly string[],
  { endpoints, ...flags }: Partial<Settings> & { readonly endpoints?: string },
  environment: Environment = process.env,
  stored?: StoredSettings,
): void {
  for (const [flag, name] of Object.entries(variables)) {
    if (!unset.includes(flag) || environment[name]?.trim() !== "") continue;
    if (name === "RAFT_TOKEN") {
      const { token, user } = resolveSettings(
        { ...(endpoints !== undefined && { url: endpoints }), ...flags },
        environment,
        stored,
      );
      // Without a stored login, no token is sent, as the variable says.
      if (flags.user !== undefined || (token ?? user) === undefined) continue;
    }
    throw new CliError(`${name} is empty.`, exitCode.usage, `Give it a value, unset it, or add ${flag}.`);
  }
}

/** The flags that etcdctl also reads from variables. */
const etcdctlVariables = {
  "--url": "ETCDCTL_ENDPOINTS",
  "--user": "ETCDCTL_USER",
  "--cacert": "ETCDCTL_CACERT",
  "--cert": "ETCDCTL_CERT",
  "--cert-key": "ETCDCTL_KEY",
  "--timeout": "ETCDCTL_COMMAND_TIMEOUT",
  "--json": "ETCDCTL_WRITE_OUT",
  "--hex": "ETCDCTL_HEX",
};

/**
 * Warns of etcdctl's variables, which raftctl ignores. During a move from etcd, one shell runs both programs, each with
 * its own server.
 */
export function etcdctlVariableWarnings(
  unset: readonly string[],
  environment: Environment = process.env,
  stored?: StoredSettings,
): string[] {
  const ignored = Object.entries(etcdctlVariables).filter(([flag, name]) => {
    return unset.includes(flag) && given(environment[name]) !== undefined;
  });
  return ignored.map(([flag, name]) => {
    const outcome = flag === "--url" ? `, so this goes to ${resolveSettings({}, environment, stored).url}` : "";
    return `${name} is ignored${outcome}. Use ${flag}.`;
  });
}

export function checkExposure({ url, token, user }: Settings): void {
  const secrets = [token, user, process.env["RAFT_ACCESS_SECRET"]];
  if (secrets.some((secret) => given(secret) !== undefined)) guardCredentials(url, "raftctl");
}

/** An empty variable counts as missing. */
function given(variable: string | undefined): string | undefined {
  return variable === undefined || variable.trim() === "" ? undefined : variable.trim();
}

/** Accepts `localhost:8787`, the path that a browser appends, and that of the HTTP API. */
export function normalizeUrl(text: string): string {
  // A password or a query may be secret, and errors end up in logs.
  const shown = JSON.stringify(text.replace(/^(\w+:\/\/)?.*@/s, "$1…@").replace(/\?.+/s, "?…"));
  if (text.includes(",")) {
    throw new CliError(`${shown} has several addresses.`, exitCode.usage, "Name one of them.");
  }
  const address = withScheme(text);
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.username !== "" || url.search !== "") {
    throw new CliError(`${shown} is not an address such as ${defaultUrl}.`, exitCode.usage);
  }
  // An address that was copied from the console has its group in the fragment, which would be dropped.
  if (/[?&]group=/.test(url.hash)) {
    throw new CliError(`${shown} names a group.`, exitCode.usage, "Remove all from the # on, and use --group.");
  }
  return `${url.origin}${url.pathname}`.replace(/\/+$/, "").replace(/\/v1$/, "");
}

export function readSettings(path: string): StoredSettings {
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return { servers: {} };
    throw new CliError(`${path} cannot be read: ${(error as Error).message}`, exitCode.usage);
  }
  if (process.platform !== "win32" && (statSync(path).mode & 0o077) !== 0) chmodSync(path, 0o600);
  try {
    const { url, servers = {} } = JSON.parse(text) as Partial<StoredSettings>;
    return { ...(url !== undefined && { url }), servers };
  } catch {
    throw new CliError(`${path} is not valid JSON.`, exitCode.usage, "Delete it and run `raftctl login` again.");
  }
}

/** Only the user can read the file, from its first byte on. */
export function writeSettings(path: string, settings: StoredSettings): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const draft = `${path}.${process.pid}`;
  writeFileSync(draft, `${JSON.stringify(settings, undefined, 2)}\n`, { mode: 0o600 });
  renameSync(draft, path);
}
