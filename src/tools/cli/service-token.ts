/** Sends requests with a service token of Cloudflare Access, if the environment has one. */

import { fetchAlive } from "../../client/transport/connections.ts";
import { fetchWithSameMethod } from "../../client/transport/redirect.ts";
import { CliError, exitCode } from "./exit.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** Undefined without a service token. Throws a `CliError` for half of one, or one that no header can carry. */
export function serviceTokenHeaders(environment: Environment = process.env): Record<string, string> | undefined {
  const [id = "", secret = ""] = [environment["RAFT_ACCESS_ID"]?.trim(), environment["RAFT_ACCESS_SECRET"]?.trim()];
  if (id === "" && secret === "") return undefined;
  if (![id, secret].every((text) => /^[!-~]+$/.test(text))) {
    throw new CliError(
      "Set both RAFT_ACCESS_ID and RAFT_ACCESS_SECRET to the parts of a service token.",
      exitCode.usage,
    );
  }
  return { "cf-access-client-id": id, "cf-access-client-secret": secret };
}

export function fetchWithServiceToken(input: string, init: RequestInit): Promise<Response> {
  const token = serviceTokenHeaders();
  if (token === undefined) return fetchWithSameMethod((sent) => fetchAlive(input, sent), init);
  const headers = { ...Object.fromEntries(new Headers(init.headers)), ...token };
  // Unlike `Authorization`, these headers would follow a redirect to another host.
  return fetchAlive(input, { ...init, headers, redirect: "manual" });
}
