/** The store's guard of `ClusterClient`: checks each call of a limited caller, and gives its commands their origin. */

import { withOrigin } from "../../model/command-codec.ts";
import { fitsSessionId } from "../../model/session-id.ts";
import { withShare } from "../../../support/memory/memory.ts";
import { Deadline } from "../../../support/time/time.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { failureMessages } from "../../../group/routing/refusals.ts";
import type { NodeAnswer } from "../../../group/routing/transport/node-call.ts";
import { encodeLimitedStream } from "./access-codec.ts";
import {
  type Access,
  callerHeaders,
  laterCheck,
  maxWatchMs,
  openingAgeMs,
  presentAccess,
  quotaBytesOf,
  requireRole,
} from "./access.ts";
import { type LeaseLookup, permitCommands, permitQuery, permitWatch, permitWhole, scopedName } from "./guard.ts";
import { opensSession, sessionOwnerOf } from "./session-owner.ts";
import {
  type Answers,
  countdown,
  type Permit,
  type Reader,
  type Rights,
  type Target,
  type Write,
} from "../../../group/base/target.ts";

declare module "../../../group/base/target.ts" {
  // oxlint-disable-next-line typescript/no-empty-object-type -- it gives `target.access` the store's fields
  interface Rights extends Access {}
}

/** Like `maxWatchMs`, for a stream of commands. */
const maxCommandsMs = 60_000;

function endOf({ expiresAtMs }: Access, maxMs: number): number {
  return Math.min(Date.now() + maxMs, expiresAtMs ?? Number.POSITIVE_INFINITY);
}

/** The only way to put rights into a target. */
export function guarded(access: Access): Rights {
  return { ...access, guard };
}

function guard<Value>(
  this: Rights,
  target: Target,
  work: (permit: Permit) => Promise<Value>,
  isOpening = false,
): Promise<Value> {
  const run = () => presentAccess(this, target.group).then((present) => work(new StorePermit(present, target)));
  if (!isOpening) return run();
  // The check then uses the caller's new record, or the former one if it can't be read.
  return Promise.resolve(this.renew?.(openingAgeMs).catch(() => undefined)).then(run);
}

class StorePermit implements Permit {
  private readonly access: Access;
  private readonly target: Target;

  constructor(access: Access, target: Target) {
    this.access = access;
    this.target = target;
  }

  administer(): void {
    requireRole(this.access, "admin", "administer groups");
  }

  seeAll(): void {
    permitWhole(this.access);
  }

  laterCheck(): () => Promise<void> {
    return laterCheck(this.access, this.target.group);
  }

  read(cluster: Reader, query: Uint8Array, send: () => Promise<NodeAnswer>): Promise<NodeAnswer> {
    const checkAgain = this.laterCheck();
    // A read can wait for longer than a revoked token may work, and would then show later writes.
    const checked = (answer: NodeAnswer): Promise<NodeAnswer> => checkAgain().then(() => answer);
    return permitQuery(this.access, query, this.leaseLookup(cluster)).then(send).then(checked);
  }

  async write(cluster: Reader, write: Write, send: (target: Target, write: Write) => Answers): Answers {
    const { access } = this;
    const verdicts = await permitCommands(access, write.commands, this.leaseLookup(cluster), write.travel === "lines");
    const permitted = verdicts.filter((verdict) => verdict instanceof Uint8Array);
    const name = write.name === undefined ? undefined : await scopedName(access, write.name);
    const checkAgain = this.laterCheck();
    const answers = await this.withOrigins(permitted, (commands, timeoutMs) =>
      send({ ...this.target, checkAgain, timeoutMs }, { ...write, commands, name }),
    );
    // There is one answer for each permitted command.
    const sent = answers.values();
    return verdicts.map((one) => (one instanceof ApiError ? one : (sent.next().value as NodeAnswer | ApiError)));
  }

  watch(request: Uint8Array): void {
    permitWatch(this.access, request);
  }

  headers(): Readonly<Record<string, string>> {
    return callerHeaders(this.access);
  }

  watchEndsAtMs(): number {
    return endOf(this.access, maxWatchMs);
  }

  commandStream(session: string): string {
    return encodeLimitedStream({ session, access: this.access, endsAtMs: endOf(this.access, maxCommandsMs) });
  }

  /**
   * Gives each command the caller's origin: its name and its quota. The copies of the quota count against the isolate's
   * memory budget until the write ends.
   */
  private async withOrigins(
    commands: readonly Uint8Array[],
    sendNamed: (named: Uint8Array[], timeoutMs: number) => Answers,
  ): Answers {
    if (commands.length === 0) return [];
    const [{ origin }, { target }] = [this.access, this];
    const send = async (timeoutMs: number): Answers => {
      const owner = fitsSessionId(origin.author) ? undefined : { ...origin, author: await sessionOwnerOf(origin) };
      const named = commands.map((one) => withOrigin(one, owner !== undefined && opensSession(one) ? owner : origin));
      return await sendNamed(named, timeoutMs);
    };
    // The memory that the request has reserved already covers the quota of its first command.
    const bytes = (commands.length - 1) * quotaBytesOf(origin);
    if (bytes <= 0) return await send(target.timeoutMs);
    const deadline = new Deadline(target.timeoutMs);
    const refused = () => commands.map(() => new ApiError("overloaded", failureMessages.overloaded));
    return await withShare("quotas", { bytes, waitMs: target.timeoutMs / 2, refused }, () => send(deadline.timeoutMs));
  }

  private leaseLookup(cluster: Reader): LeaseLookup {
    const left = countdown(this.target);
    const first: Promise<unknown>[] = [];
    return async (query) => {
      // The two reads of the first lease find the leader. A search for each further one would fill the request's six calls.
      if (first.length === 2) await Promise.allSettled(first);
      const answer = cluster.query({ ...left(), access: undefined }, query);
      if (first.length < 2) first.push(answer);
      return (await answer).body;
    };
  }
}
