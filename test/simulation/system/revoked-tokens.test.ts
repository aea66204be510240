/** Tests in virtual time, with faults, that no isolate serves a revoked token or etcd user for longer than promised. */

import { expect, test } from "vitest";
import { maxRecordAgeMs, RecordCache } from "../../../src/store/service/system/record-cache.ts";
import type { Access } from "../../../src/store/service/access/access.ts";
import { UserDirectory } from "../../../src/store/service/system/users/user-directory.ts";
import { systemGroup } from "../../../src/support/settings/env.ts";
import { patchMethod } from "../core/patch.ts";
import { Random } from "../core/random.ts";
import type { Client } from "./client.ts";
import type { Json, Reply } from "./record.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

const nodes = ["n1", "n2", "n3"] as const;
/** How often clients use the token, and after how many times it is revoked. */
const [rounds, revokedAfter] = [30, 8];
/** Requests end by then. */
const patienceMs = 30_000;

interface Result {
  readonly served: number;
  /** Requests that were served although they began too long after the revocation. */
  readonly late: number;
}

type Asked = readonly [method: string, path: string, body?: object];

/** How a caller gets its credential, uses it and loses it. */
interface Credential {
  readonly create: readonly Asked[];
  readonly use: Asked;
  /** @param created the response to the last request of `create` */
  revoke(created: Json): Asked;
}

const etcd = (method: string, body: object = {}): Asked => ["POST", `groups/default/v3/${method}`, body];

const credentials = {
  token: {
    create: [["POST", "tokens", { name: "ann", role: "writer" }]],
    use: ["PUT", "kv/a"],
    revoke: ({ id }) => ["DELETE", `tokens/${String(id)}`],
  },
  "etcd user": {
    create: [
      ...["root", "ann"].flatMap((name) => [
        etcd("auth/user/add", { name, password: "p" }),
        etcd("auth/user/grant", { user: name, role: "root" }),
      ]),
      etcd("auth/enable"),
      etcd("auth/authenticate", { name: "ann", password: "p" }),
    ],
    use: etcd("kv/put", { key: "YQ==" }),
    revoke: () => etcd("auth/user/delete", { name: "ann" }),
  },
} as const satisfies Readonly<Record<string, Credential>>;
const kinds = ["token", "etcd user"] as const;

class Revocation {
  private readonly credential: Credential;
  private readonly system: SimulatedSystem;
  private readonly random: Random;
  private readonly admin: Client;
  private readonly users: readonly Client[];

  constructor(credential: Credential, seed: number) {
    this.credential = credential;
    this.system = new SimulatedSystem(drawSettings(seed), new TraceHash());
    this.random = new Random(seed, "tokens");
    this.admin = this.system.newClient(this.random);
    this.users = [0, 1].map((isolate) => this.system.clientOf(isolate));
  }

  async run(): Promise<Result> {
    const { create, use, revoke } = this.credential;
    let made: Reply | null = null;
    for (const asked of create) made = await this.ask(this.admin, asked);
    const created = made?.body ?? {};
    // The server is open, and ignores what is not a token.
    if (typeof created["token"] !== "string") throw new Error(`no token: ${made?.text}`);
    const headers = { authorization: `Bearer ${created["token"]}` };
    const asked: { readonly atMs: number; readonly reply: Reply | null }[] = [];
    let revokedAtMs = Number.POSITIVE_INFINITY;
    // Chance seldom cuts a user's isolate off for long enough, while that of the admin reaches the tokens.
    const missesRevocation = this.random.chance(0.5);
    for (let round = 0; round < rounds; round += 1) {
      if (missesRevocation && round === revokedAfter) this.cutOffUser();
      if (round >= revokedAfter && revokedAtMs === Number.POSITIVE_INFINITY) {
        const reply = await this.ask(this.admin, revoke(created));
        // An earlier attempt may have revoked it: then there is no such token, or no such user.
        if (reply !== null && [200, 404, 412].includes(reply.status)) revokedAtMs = reply.atMs;
      }
      if (!missesRevocation || round < revokedAfter || round >= 2 * revokedAfter) this.disturb();
      for (const user of this.users) {
        const atMs = this.system.timeline.nowMs;
        asked.push({ atMs, reply: await this.ask(user, use, headers) });
      }
      await this.system.pass(this.random.pick([100, 1000, 3000]));
    }
    this.system.close();
    const served = asked.filter(({ reply }) => reply !== null && reply.status < 300);
    return { served: served.length, late: served.filter(({ atMs }) => atMs > revokedAtMs + maxRecordAgeMs).length };
  }

  private async ask(client: Client, [method, path, body = {}]: Asked, headers = {}): Promise<Reply | null> {
    const sent = { body: JSON.stringify(body), headers };
    const asked = client.ask({ kind: "other" }, method, `${path}?timeout=3s`, sent);
    await this.system.until(begin(asked), patienceMs);
    return await asked;
  }

  private cutOffUser(): void {
    this.system.heal();
    const user = this.users.find(({ isolate }) => isolate !== this.admin.isolate);
    if (user) for (const node of nodes) this.system.network.cut(user.isolate.name, `${systemGroup}/${node}`, true);
  }

  /** Isolates a Worker from the tokens, ends a node that has them, or ends all faults. */
  private disturb(): void {
    const { system, random } = this;
    const isolate = random.pick(system.deployment.isolates).name;
    const kind = random.pick(["cut", "crash", "heal", "nothing"]);
    if (kind === "heal") system.heal();
    if (kind === "crash") system.deployment.objects.get(`${systemGroup}/${random.pick(nodes)}`)?.crash();
    if (kind !== "cut") return;
    for (const node of nodes) system.network.cut(isolate, `${systemGroup}/${node}`, random.chance(0.5));
  }
}

async function search(kind: keyof typeof credentials, seeds: number): Promise<Result> {
  let [served, late] = [0, 0];
  for (let seed = 1; seed <= seeds && late === 0; seed += 1) {
    const result = await new Revocation(credentials[kind], seed).run();
    served += result.served;
    late += result.late;
  }
  return { served, late };
}

test.each(kinds)("a revoked %s is refused in time, whatever fails", async (kind) => {
  const { served, late } = await search(kind, 5);
  expect(served).toBeGreaterThan(20);
  expect(late).toBe(0);
});

test.each(kinds)(
  "it is found that an isolate authorizes a %s by the last record while it can't read another",
  async (kind) => {
    const undo = patchMethod(RecordCache.prototype, "load", async (self, inputs, original) => {
      const last = (self["known"] as Map<unknown, unknown>).get(inputs[0]);
      return await (original(...inputs) as Promise<unknown>).catch((error: unknown) => {
        if (last === undefined) throw error;
        return last;
      });
    });
    const { late } = await search(kind, 20).finally(undo);
    expect(late).toBeGreaterThan(0);
  },
);

test("it is found that an isolate keeps what it has once granted an etcd user", async () => {
  const known = new Map<unknown, Access>();
  const undo = patchMethod(UserDirectory.prototype, "authorize", async (_, inputs, original) => {
    const [{ secret }] = inputs as Parameters<UserDirectory["authorize"]>;
    const { renew: _renew, ...access } = known.get(secret) ?? ((await original(...inputs)) as Access);
    known.set(secret, access);
    return access;
  });
  const { late } = await search("etcd user", 20).finally(undo);
  expect(late).toBeGreaterThan(0);
});
