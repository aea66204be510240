/** Starts etcd, if it is installed. */

import { execFileSync } from "node:child_process";
import { basename, join } from "node:path";
import type { Contestant } from "../contestants.ts";
import { deleteFolder, newFolder } from "../../../test/harness/scratch.ts";
import { leaderOf, memberIds } from "./etcd-members.ts";
import { freeUrls, ServerProcess } from "./server-process.ts";

/** `ETCD` selects another command than that of Debian's package `etcd-server`. */
const etcdCommand = process.env["ETCD"] ?? "etcd";

/** Undefined if etcd is not installed. */
export function etcdVersion(): string | undefined {
  try {
    return /\d+\.\d+\.\d+/.exec(execFileSync(etcdCommand, ["--version"], { encoding: "utf8" }))?.[0];
  } catch {
    return undefined;
  }
}

/** Runs `work` with three members, or with undefined if etcd is not installed. */
export async function withEtcd<Result>(work: (etcd: Contestant | undefined) => Promise<Result>): Promise<Result> {
  if (etcdVersion() === undefined) return await work(undefined);
  const folder = newFolder();
  const members: ServerProcess[] = [];
  try {
    return await work(await startEtcd(folder, members));
  } finally {
    await Promise.all(members.map((member) => member.stop()));
    deleteFolder(folder);
  }
}

async function startEtcd(folder: string, members: ServerProcess[]): Promise<Contestant> {
  const [clients, peers] = [await freeUrls(memberIds.length), await freeUrls(memberIds.length)];
  const own = memberIds.map((id, at) => {
    const [client = "", peer = ""] = [clients[at], peers[at]];
    const options = {
      name: id,
      "data-dir": join(folder, "etcd", id),
      "listen-client-urls": client,
      "advertise-client-urls": client,
      "listen-peer-urls": peer,
      "initial-advertise-peer-urls": peer,
      "initial-cluster": memberIds.map((member, position) => `${member}=${peers[position]}`).join(","),
    };
    return new ServerProcess(etcdCommand, toWords(options));
  });
  members.push(...own);
  return { ...(await leaderOf("etcd", clients, own)), program: basename(etcdCommand) };
}

function toWords(options: Readonly<Record<string, string>>): string[] {
  return Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]);
}
