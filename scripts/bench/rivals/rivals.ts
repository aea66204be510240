/** Starts the rivals: etcd, if it is installed, and two npm packages with durable storage. */

import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { projectPath } from "../../lib/deployment.ts";
import type { Contestant } from "../contestants.ts";
import { rest } from "../requests.ts";
import { deleteFolder, newFolder } from "../scratch.ts";
import { leaderOf, memberIds } from "./etcd-members.ts";
import { installPackages, packageVersions } from "./packages.ts";
import { freeUrls, ServerProcess } from "./server-process.ts";

/** `ETCD` selects another command than that of Debian's package `etcd-server`. */
const etcdCommand = process.env["ETCD"] ?? "etcd";

type Start = (folder: string, members: ServerProcess[]) => Promise<Contestant>;

/** Undefined if etcd is not installed. */
export function etcdVersion(): string | undefined {
  try {
    return /\d+\.\d+\.\d+/.exec(execFileSync(etcdCommand, ["--version"], { encoding: "utf8" }))?.[0];
  } catch {
    return undefined;
  }
}

export function rivalVersions(): Record<string, string> {
  return { etcd: etcdVersion() ?? "not installed", ...packageVersions };
}

/** Runs `work` with all of them, or with etcd alone. Without etcd on this machine it is missing. */
export async function withRivals<Result>(
  which: "etcd" | "all",
  work: (rivals: readonly Contestant[]) => Promise<Result>,
): Promise<Result> {
  const starts: Start[] = etcdVersion() === undefined ? [] : [startEtcd];
  if (which === "all") starts.push(startAntietcd, startCoaty);
  const folder = newFolder();
  const members: ServerProcess[] = [];
  try {
    return await work(await Promise.all(starts.map((start) => start(folder, members))));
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

async function startAntietcd(folder: string, members: ServerProcess[]): Promise<Contestant> {
  const app = join(installPackages(), "node_modules/antietcd/antietcd-app.js");
  const urls = await freeUrls(memberIds.length);
  const own = memberIds.map((id, at) => {
    const options = {
      ip: "127.0.0.1",
      port: new URL(urls[at] ?? "").port,
      data: join(folder, `antietcd-${id}.gz`),
      node_id: id,
      cluster_key: "benchmark",
      cluster: memberIds.map((member, position) => `${member}=${urls[position]}`).join(","),
      // Linearizable reads, as in the others.
      stale_read: "0",
      // By default its leader gives up after a second, which many clients exceed.
      replication_timeout: "30000",
      compact_timeout: "30000",
    };
    return new ServerProcess(process.execPath, [app, ...toWords(options)]);
  });
  members.push(...own);
  return await leaderOf("antietcd", urls, own);
}

async function startCoaty(folder: string, members: ServerProcess[]): Promise<Contestant> {
  const statePath = join(folder, "coaty");
  mkdirSync(statePath);
  const host = resolve(projectPath, "scripts/bench/rivals/coaty-host.ts");
  const server = new ServerProcess(process.execPath, [host, installPackages(), statePath]);
  members.push(server);
  return { name: "consensus.raft", origin: await server.firstLine(), dialect: rest };
}

function toWords(options: Readonly<Record<string, string>>): string[] {
  return Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]);
}
