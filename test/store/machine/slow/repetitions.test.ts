/** Tests that a repetition takes no second effect after its token has changed, also with the receipts of 0.5.0 and 0.6.0. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import * as present from "../../../../src/client/index.ts";
import { BackupClient } from "../../backup/backup-client.ts";
import { fakeBucket } from "../../backup/fake-bucket.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { loadClient, loadRelease, variablesOf } from "../../../releases/nodes.ts";
import { elsewhere } from "../../../harness/elsewhere.ts";
import { isLong } from "../../../harness/extent.ts";
import { asRequest } from "../../../harness/wait-order.ts";

const clients = { "0.5.0": await loadClient("9f29c3bf"), "0.6.0": await loadClient("e4259999"), today: present };
/** The last client that commits under an idempotency key outside its token's prefixes. */
const lenient = await loadClient("524590e7");
const lenientTwins = new WeakMap<present.RaftClient, present.RaftClient>();
const workers = {
  "0.5.0": await loadRelease("9f29c3bf", "repetitions"),
  "0.6.0": await loadRelease("e4259999", "repetitions"),
};
const versions = ["0.5.0", "0.6.0", "today"] as const;
type Version = (typeof versions)[number];

const variables = { API_TOKEN: "root" };
const headers = { authorization: "Bearer root" };
const reused = "idempotency_key_reused";
// The released Workers remember their nodes, so all tests share one store.
const server = new BackupClient(new FakeNamespace(["n1"]), { ...variables, RAFT_BACKUPS: fakeBucket() });
const root = clientOf("root");
let lastNumber = 0;
const fresh = (): string => `n${(lastNumber += 1)}`;

beforeEach(() => {
  for (const level of ["log", "info", "warn"] as const) vi.spyOn(console, level).mockReturnValue();
});
afterEach(() => void vi.restoreAllMocks());

function clientOf(token: string, client: Version = "today", worker = client, group = "default"): present.RaftClient {
  const fetch = (url: string, init: RequestInit): Promise<Response> =>
    worker === "today"
      ? server.send(init.method ?? "GET", url, init)
      : asRequest(
          async () =>
            await workers[worker].default.fetch(
              new Request(url, init),
              variablesOf(workers[worker].default, server.nodes.env(variables)),
            ),
        );
  const options = { url: "http://localhost", fetch, token, group };
  const raft = clients[client].connect(options);
  lenientTwins.set(raft, lenient.connect(options));
  return raft;
}

interface Token {
  readonly id: string;
  readonly name: string;
  readonly token: string;
}

async function administer(method: string, path: string, body?: object): Promise<Token> {
  const response = await server.send(method, `/v1/tokens${path}`, {
    headers,
    ...(body && { body: JSON.stringify(body) }),
  });
  expect(response.ok).toBe(true);
  return await response.json<Token>();
}

const create = (prefixes: readonly string[], name = fresh()) =>
  administer("POST", "", { name, role: "writer", groups: ["*"], ...(prefixes.length > 0 && { prefixes }) });

/** The ways in which an application comes to other prefixes. Each returns the secret to use from then on. */
const changes = {
  async edited({ id }: Token, prefixes: readonly string[]) {
    await administer("PATCH", `/${id}`, { prefixes: prefixes.length === 0 ? "all" : prefixes });
    return (await administer("POST", `/${id}/rotate`)).token;
  },
  async "replaced under its name"({ id, name }: Token, prefixes: readonly string[]) {
    await administer("DELETE", `/${id}`);
    return (await create(prefixes, name)).token;
  },
  async "replaced under another name"({ id }: Token, prefixes: readonly string[]) {
    await administer("DELETE", `/${id}`);
    return (await create(prefixes)).token;
  },
  async "joined by another"(_: Token, prefixes: readonly string[]) {
    return prefixes.length === 0 ? "root" : (await create(prefixes)).token;
  },
};

/**
 * Counts its commits in `counter`, and returns its result or the code of its error. If today's client refuses the
 * idempotency key of a first call, that of 0.9.0 makes the call, so that repetitions meet its receipt.
 */
async function pay(
  raft: present.RaftClient,
  idempotencyKey: string,
  counter: string,
  result: string,
  meanwhile?: () => Promise<unknown>,
) {
  const work = async (tx: present.Transaction): Promise<string> => {
    await tx.increment(counter);
    await meanwhile?.();
    return result;
  };
  const payWith = (client = raft) =>
    client.transaction(work, { idempotencyKey }).catch((error: unknown) => (error as present.RaftError).code);
  const outcome = await payWith();
  return outcome === "invalid_parameter" && result !== "second" ? await payWith(lenientTwins.get(raft)) : outcome;
}

/** Makes a call only in the first run of a transaction. */
function onlyOnce(call: () => Promise<unknown>): () => Promise<unknown> {
  let made: Promise<unknown> | undefined;
  return () => (made ??= elsewhere(call));
}

const [a, b, c] = ["app/a/", "app/b/", "c/"];
const many = Array.from({ length: 14 }, (_, at) => `a-rather-long-prefix-${at}/`);
const widenings: readonly (readonly [before: readonly string[], after: readonly string[]])[] = [
  [[a], [a]],
  [[a], [a, c]],
  [[a], [c, a]],
  [[a], ["app/"]],
  [[a], []],
  [
    [a, b],
    [b, a],
  ],
  [
    [a, b],
    [a, b, c],
  ],
  [
    [b, a],
    [c, a, b],
  ],
  [[a, b], ["app/"]],
  [
    [a, b],
    ["app/", c],
  ],
  [[a, b], []],
  [
    [a, ...many],
    [c, a, ...many],
  ],
];

/** A quick run gives each test a third of the pairs, so that the three versions together have all. */
const shareOf = (turn: number) => widenings.filter((_, at) => isLong || (at + turn) % versions.length === 0);

describe.each(versions)("a transaction that %s has committed", (version) => {
  test.each(Object.entries(changes))("does not commit again after its token was %s", async (how, change) => {
    for (const [before, after] of shareOf(versions.indexOf(version) + Object.keys(changes).indexOf(how))) {
      // Another token finds a key outside the prefixes only if it has the prefix below which the receipt is.
      const starts = how === "edited" || after.includes(a) ? [a, c, ""] : [a];
      const calls = starts.map((start) => [start + fresh(), a + fresh()] as const);
      const token = await create(before);
      for (const call of calls) expect(await pay(clientOf(token.token, version), ...call, "first")).toBe("first");
      const successor = clientOf(await change(token, after));
      for (const [key, counter] of calls) {
        const label = JSON.stringify({ before, after, key });
        const outcomes = how === "edited" ? ["first"] : ["first", reused];
        expect.soft(outcomes, label).toContain(await pay(successor, key, counter, "second"));
        expect.soft(await root.getJson(counter), label).toBe(1);
      }
    }
  });

  test.each([
    ["a token with one more prefix", [a, b, c], ""],
    ["API_TOKEN", [], b],
  ])("gives its result to %s", async (_, after, start) => {
    const [token, key] = [await create([a, b]), start + fresh()];
    await pay(clientOf(token.token, version), key, a, "first");
    expect(await pay(clientOf(await changes["joined by another"](token, after)), key, a, "second")).toBe("first");
  });

  test("does not commit again with a wider token whose call was already running", async () => {
    for (const [before, after] of shareOf(versions.indexOf(version))) {
      const [early, late] = [clientOf((await create(before)).token, version), clientOf((await create(after)).token)];
      for (const start of after.includes(a) ? [a, c, ""] : [a]) {
        const call = [start + fresh(), a + fresh()] as const;
        const outcome = await pay(
          late,
          ...call,
          "second",
          onlyOnce(() => pay(early, ...call, "first")),
        );
        expect.soft(["first", reused], JSON.stringify({ before, after, start })).toContain(outcome);
        expect.soft(await root.getJson(call[1])).toBe(1);
      }
    }
  });

  test.each([
    [[a], [b], b],
    [[c, a], [c, b], b],
    [[c, a], [c, b], c],
    [[c, a], [b, c], b],
    [[c], [c, b], b],
  ])("with %j does not stop a tenant with %j from writing below %s", async (one, other, folder) => {
    const [first, second] = [clientOf((await create(one)).token, version), clientOf((await create(other)).token)];
    for (const start of ["", c]) {
      const [key, name] = [start + fresh(), fresh()];
      await pay(first, key, one[0] + name, "secret");
      for (const result of ["own", "again"]) expect(await pay(second, key, folder + name, result)).toBe("own");
    }
  });

  test("gives its result to the widened token after a restore", async () => {
    const [token, key, source, copy] = [await create([a, b]), fresh(), fresh(), fresh()];
    await pay(clientOf(token.token, version, version, source), key, a, "first");
    await server.post(`/v1/groups/${source}/backups`, headers);
    await server.post(`/v1/groups/${source}/restore?into=${copy}`, headers);
    const widened = clientOf(await changes.edited(token, [a, b, c]), "today", "today", copy);
    expect(await pay(widened, key, a, "second")).toBe("first");
  });
});

test.each(["API_TOKEN", "an admin"])(
  "after a restore by %s, a neighbour's receipt of 0.6.0 stops no transaction",
  async (by) => {
    const [key, source, copy] = [fresh(), fresh(), fresh()];
    const [neighbour, tenant] = [await create([c, a]), await create([c, b])];
    await pay(clientOf(neighbour.token, "0.6.0", "0.6.0", source), key, a, "secret");
    await clientOf(tenant.token, "today", "today", source).increment(b);
    const admin = await administer("POST", "", { name: fresh(), role: "admin", groups: ["*"] });
    const operator = by === "API_TOKEN" ? headers : { authorization: `Bearer ${admin.token}` };
    await server.post(`/v1/groups/${source}/backups`, operator);
    await server.post(`/v1/groups/${source}/restore?into=${copy}`, operator);
    const restored = clientOf(tenant.token, "today", "today", copy);
    expect([await pay(restored, key, b, "own"), await restored.getJson(b)]).toEqual(["own", 2]);
  },
);

test("a new idempotency key outside the token's prefixes is refused, and the advised one commits once", async () => {
  const [shop, key, counter] = [clientOf((await create([a, b])).token), fresh(), a + fresh()];
  const refused = shop.transaction((tx) => tx.increment(counter), { idempotencyKey: key });
  await expect(refused).rejects.toThrow(`Use "${a}${key}".`);
  expect(await root.get(counter)).toBeNull();
  for (const raft of [shop, root]) await raft.transaction((tx) => tx.increment(counter), { idempotencyKey: a + key });
  expect(await root.getJson(counter)).toBe(1);
});

test("a running call does not commit after a wider token has overtaken it", async () => {
  for (const [before, after] of widenings) {
    const [late, early] = [clientOf((await create(before)).token), clientOf((await create(after)).token)];
    const call = [a + fresh(), a + fresh()] as const;
    const outcome = await pay(
      late,
      ...call,
      "second",
      onlyOnce(() => pay(early, ...call, "first")),
    );
    expect.soft(after.includes(c) ? [reused] : ["first", reused], JSON.stringify({ before, after })).toContain(outcome);
    expect.soft(await root.getJson(call[1])).toBe(1);
  }
});

test("a token that is widened during its transaction keeps the result from narrower tokens", async () => {
  const [token, key, counter] = [await create([a, b]), a + fresh(), a + fresh()];
  const widen = onlyOnce(() => changes.edited(token, [a, b, c]));
  expect(await pay(clientOf(token.token), key, counter, "secret", widen)).toBe("secret");
  expect(await pay(clientOf((await create([a])).token), key, counter, "second")).toBe(reused);
  expect(await root.getJson(counter)).toBe(1);
});

test.each(["0.6.0", "today"] as const)(
  "a token that has lost a prefix gets an error for a result of %s",
  async (version) => {
    for (const after of [[a], [a, c]]) {
      const [token, key] = [await create([a, b]), a + fresh()];
      await pay(clientOf(token.token, version), key, a, "secret");
      const narrowed = await changes.edited(token, after);
      expect(await pay(clientOf(narrowed), key, a, "second")).toBe(reused);
      const body = JSON.stringify({ keys: [`_raft/${encodeURIComponent(key)}/result`] });
      const lookup = await server.send("POST", "/v1/get", { body, headers: { authorization: `Bearer ${narrowed}` } });
      expect([lookup.status, await lookup.text()]).toEqual([200, expect.not.stringContaining("secret")]);
    }
  },
);

test("a repetition that also writes below its new prefix gets an error", async () => {
  const idempotencyKey = fresh();
  await pay(clientOf((await create([a, b])).token), idempotencyKey, a, "first");
  const wider = clientOf((await create([a, b, c])).token);
  const repetition = wider.transaction((tx) => tx.increment(a).then(() => tx.increment(c)), { idempotencyKey });
  await expect(repetition).rejects.toThrow("A token with other prefixes has committed");
});

test("API_TOKEN gets an error if two tenants have a result for its key", async () => {
  const key = c + fresh();
  for (const own of [a, b]) await pay(clientOf((await create([c, own])).token), key, own, own);
  expect(await pay(root, key, c, "third")).toBe(reused);
});

test("a receipt of a revoked token still stops a repetition after a compaction", async () => {
  const [token, key, counter] = [await create([a, b]), fresh(), a + fresh()];
  await pay(clientOf(token.token, "0.5.0"), key, counter, "first");
  await new present.RaftAdmin(root).compact((await root.increment(counter)).revision);
  const successor = clientOf(await changes["replaced under another name"](token, [a, b, c]));
  expect(await pay(successor, key, counter, "second")).toBe(reused);
});

test.each(Object.entries(changes))(
  "update and once return their first results after the token was %s",
  async (_, change) => {
    const [token, key] = [await create([a, b]), a + fresh()];
    const call = async (raft: present.RaftClient, result: string) => [
      await raft.update<string>(key, () => result, { idempotencyKey: "k" }),
      await raft.once(key, () => result),
    ];
    await call(clientOf(token.token), "first");
    expect(await call(clientOf(await change(token, [c, "app/"])), "second")).toEqual(["first", "first"]);
  },
);

test("increment, txn, batch and a refund take effect once after the token was widened and rotated", async () => {
  const [token, key, rule] = [await create([a]), a + fresh(), { max: 5, windowMs: 3_600_000 }];
  const counted = await root.limit(key, { ...rule, cost: 4 });
  const call = async (raft: present.RaftClient): Promise<void> => {
    await raft.increment(key, 1, { idempotencyKey: "increment" });
    await raft.txn({ success: [{ increment: { key } }] }, { idempotencyKey: "txn" });
    await raft.batch([{ increment: { key } }], { idempotencyKey: "batch" });
    await raft.refundLimit(key, counted, { ...rule, idempotencyKey: "refund" });
  };
  await call(clientOf(token.token));
  await call(clientOf(await changes.edited(token, [c, "app/"])));
  expect([await root.getJson(key), (await root.limit(key, { ...rule, cost: 0 })).remaining]).toEqual([3, 2]);
});
