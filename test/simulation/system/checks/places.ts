/** Checks that locks and elections had one holder at a time, increasing tokens, and a fair queue. */

import { Breach, demand } from "../breach.ts";
import { type RecordedRequest, type RequestOf, requestsOf, describe, isDenied, isDone, type Reply } from "../record.ts";
import { mayBeLost } from "./answers.ts";
import type { CommittedHistory } from "./committed-history.ts";
import type { Change } from "./store-changes.ts";

/** How long the next client may wait after a lock was released. */
const turnMs = 40_000;

export function checkPlaces(record: readonly RecordedRequest[], committed: CommittedHistory): void {
  const acquires = requestsOf(record, "acquire");
  for (const asked of acquires) checkAcquire(asked, committed);
  checkTokens(acquires.filter(isDone));
  checkLeases(record, committed);
  for (const asked of requestsOf(record, "release")) checkRelease(asked, committed);
  for (const asked of acquires) checkTurn(asked, record, committed);
}

function checkAcquire(asked: RequestOf<"acquire">, committed: CommittedHistory): void {
  if (!isDone(asked) || asked.reply.generation < committed.generation) return;
  const { place, marker } = asked.intent;
  const { token, revision } = asked.reply.body;
  const [first] = committed.thereAt(`${place}/`, Number(revision));
  const holder = `${first?.value ?? "no client"} with token ${first?.created}`;
  const hasToken = (change?: Change): boolean => (change?.renumbered ?? change?.created) === token;
  demand(hasToken(first), "a lock has one holder", () => `${describe(asked)}, when ${holder} had it`);
  // Other clients must see the holder's value.
  const isSeen = committed.puts(marker).some(hasToken);
  demand(isSeen, "a lock has one holder", () => `${describe(asked)}, and others never see that it has it`);
}

/** A later holder must have a greater token. */
function checkTokens(held: readonly (RequestOf<"acquire"> & { readonly reply: Reply })[]): void {
  const tokenOf = ({ reply }: RecordedRequest): number => Number(reply?.body["token"]);
  const leaseOf = ({ reply }: RecordedRequest): unknown => reply?.body["lease"];
  for (const one of held) {
    for (const later of held) {
      const isOwn = leaseOf(one) === leaseOf(later);
      if (isOwn || later.intent.place !== one.intent.place || later.atMs < one.reply.atMs) continue;
      // After a recovery the former group may respond until its nodes are notified.
      if (later.reply.generation < one.reply.generation) continue;
      const rises = tokenOf(later) > tokenOf(one);
      demand(rises, "tokens and leases are given once", () => `${describe(later)}, after ${describe(one)}`);
    }
  }
}

/** No two requests may get the same new lease. */
function checkLeases(record: readonly RecordedRequest[], committed: CommittedHistory): void {
  const given = new Map<unknown, RecordedRequest>();
  const isOfLostLeader = (asked: RecordedRequest): boolean =>
    mayBeLost(asked, committed) && (asked.reply?.term ?? 0) > committed.survivingTerm;
  for (const asked of requestsOf(record, "grant", "acquire")) {
    if (!isDone(asked) || (asked.intent.kind === "acquire" && asked.intent.lease !== null)) continue;
    const lease = asked.reply.body[asked.intent.kind === "grant" ? "id" : "lease"];
    const other = given.get(lease);
    const message = (): string => `${describe(asked)}, after ${describe(other ?? asked)}`;
    // The survivor of a recovery keeps the ids in its log, and can't know those of a later leader.
    const isUnknowable =
      other !== undefined &&
      isOfLostLeader(asked) !== isOfLostLeader(other) &&
      asked.reply.generation !== other.reply?.generation;
    demand(other === undefined || isUnknowable, "tokens and leases are given once", message);
    given.set(lease, asked);
  }
}

/** A long lease must exist if its revocation was refused. */
export function checkRevocations(
  record: readonly RecordedRequest[],
  leases: ReadonlySet<string>,
  committed: CommittedHistory,
): void {
  const revocations = requestsOf(record, "revoke");
  for (const asked of revocations) {
    const { lease } = asked.intent;
    const isOnly = revocations.filter((other) => other.intent.lease === lease).length === 1;
    const isLasting = requestsOf(record, "grant").some((one) => {
      const isLong = isDone(one) && one.reply.body["id"] === lease && one.reply.body["ttl_ms"] === 600_000;
      return isLong && !mayBeLost(one, committed);
    });
    if (!isOnly || !isLasting || !isDenied(asked)) continue;
    demand(leases.has(lease), "a definite answer stays true", () => `${describe(asked)}, and it is gone`);
  }
}

function checkRelease(asked: RequestOf<"release">, committed: CommittedHistory): void {
  if (!isDone(asked) || asked.reply.generation < committed.generation) return;
  const { place, token } = asked.intent;
  const there = committed.thereAt(`${place}/`, Number(asked.reply.body["revision"]));
  const isGone = there.every(({ created }) => created !== token);
  demand(isGone, "a definite answer stays true", () => `${describe(asked)}, and it is there`);
}

/** A waiting client must get the lock soon after the previous place has ended. */
function checkTurn(asked: RequestOf<"acquire">, record: readonly RecordedRequest[], committed: CommittedHistory): void {
  const { intent, reply } = asked;
  if (reply === null || reply.generation < committed.generation) return;
  const wasFree = !isDone(asked) && reply.body["ahead"] === 0;
  if (wasFree) throw new Breach("the next in line gets its turn", `${describe(asked)}, when no client had it`);
  const [own] = committed.puts(intent.marker);
  if (own === undefined || !asked.request.includes("wait=60s")) return;
  const free = committed.changes.find(({ revision }) => {
    return revision >= own.revision && committed.thereAt(`${intent.place}/`, revision)[0]?.created === own.created;
  });
  if (free === undefined) return;
  // The revision existed when the first client saw it.
  const knownAtMs = Math.min(
    ...record.filter((one) => Number(one.reply?.body["revision"]) >= free.revision).map((one) => one.reply?.atMs ?? 0),
  );
  const waitedMs = reply.atMs - Math.max(knownAtMs, asked.atMs);
  const message = (): string => `${describe(asked)}, though it was its turn from revision ${free.revision} on`;
  demand(waitedMs < turnMs, "the next in line gets its turn", message);
}
