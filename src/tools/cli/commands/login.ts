/** `login` and `logout`: remember the address and the token of a server. */

import type { Command } from "commander";
import { contextOf } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { ask, askSecret, canAsk, readStdin } from "../input.ts";
import { Connection } from "../connection.ts";
import {
  normalizeUrl,
  readSettings,
  type ServerSettings,
  type Settings,
  settingsPath,
  checkExposure,
  writeSettings,
} from "../settings.ts";
import { classesInstead } from "./object-classes.ts";

export function addLoginCommands(program: Command): void {
  const login = program
    .command("login")
    .description("remember the address and the token of a server")
    .argument("[url]")
    .action(async (given: string | undefined) => {
      const { connection, output } = contextOf(login);
      const flags = login.optsWithGlobals<Partial<Settings> & { readonly endpoints?: string }>();
      const url = normalizeUrl(given ?? flags.url ?? flags.endpoints ?? (await askForUrl(connection.settings.url)));
      const token = flags.token ?? (flags.user === undefined ? await askForToken() : undefined);
      const path = settingsPath();
      const { servers } = readSettings(path);
      // A login that only replaces the token keeps the stored group, so that later commands do not go to another one.
      const group = flags.group ?? servers[url]?.group;
      const server: ServerSettings = { token, group, user: flags.user, etcd: flags.etcd };
      checkExposure({ ...server, url });
      // Try the settings before storing them, so that a wrong token fails this command instead of the next.
      const trial = new Connection({ ...server, url }, connection.timeoutMs);
      await trial.run((store) => store.check()).catch((error: unknown) => classesInstead(trial, error));
      writeSettings(path, { url, servers: { ...servers, [url]: server } });
      const location = token === undefined ? "" : ` ${path} stores the token, and only you can read it.`;
      if (output.isJson) await output.json({ url });
      else output.note(`raftctl now calls ${group === undefined ? "" : `the group ${group} at `}${url}.${location}`);
    });

  const logout = program
    .command("logout")
    .description("delete the stored address and token of a server")
    .argument("[url]", "default: the one of the last login")
    .action(async (named: string | undefined) => {
      const { output } = contextOf(logout);
      const flags = logout.optsWithGlobals<{ readonly url?: string; readonly endpoints?: string }>();
      const given = named ?? flags.url ?? flags.endpoints;
      const path = settingsPath();
      const { url: last, servers } = readSettings(path);
      const url = given === undefined ? last : normalizeUrl(given);
      if (url === undefined || !(url in servers)) {
        throw new CliError("You are not logged in to that server.", exitCode.unmet);
      }
      const rest = Object.fromEntries(Object.entries(servers).filter(([name]) => name !== url));
      writeSettings(path, { ...(last !== undefined && last !== url && { url: last }), servers: rest });
      if (output.isJson) await output.json({ url });
      else output.note(`Logged out of ${url}.`);
    });
}

async function askForUrl(present: string): Promise<string> {
  if (!canAsk()) throw new CliError("Name the address: raftctl login URL.", exitCode.usage);
  const answer = await ask(`Address of the server [${present}]:`);
  if (answer === undefined) throw new CliError("Nothing was changed.", exitCode.refused);
  return answer.trim() === "" ? present : answer.trim();
}

/** Without a terminal, the token is read from standard input, so that it appears in no process list. */
async function askForToken(): Promise<string | undefined> {
  const answer = canAsk()
    ? await askSecret("Token (empty if the server needs none):")
    : Buffer.from(await readStdin("the token")).toString("utf8");
  if (answer === undefined) throw new CliError("Nothing was changed.", exitCode.refused);
  return answer.trim() === "" ? undefined : answer.trim();
}
