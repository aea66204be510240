/**
 * Looks for the data of a replicated object or of a state machine's group: in the catalogs of the bucket, and outside
 * its jurisdiction.
 *
 * A new group reads its own entry, and one more for each earlier deployment. An isolate lists those deployments once.
 */

import { isNamespace } from "../../support/settings/env.ts";
import { awaitOrThrow } from "../../support/time/time.ts";
import { log } from "../metrics/log-lines.ts";
import { type ObjectEntry, CatalogEntries, catalogIdOf } from "../catalog/entries.ts";
import { type Acceptance, publishedIds, readAcceptance, replacesEntry } from "../catalog/predecessors.ts";
import { findOutside, type Visitor } from "./outside.ts";
import { firstOf, type Obstacle, type Sources, silence } from "./start-check.ts";

/** How long a call of the bucket may occupy one of the node's connections. */
const bucketTimeoutMs = 10_000;
/** Until this deployment has published the class, another one can still become its predecessor. */
const listedForMs = { unpublished: 60_000, published: 3_600_000 };
/** The predecessors of each catalog, by bucket. */
const listed = new WeakMap<R2Bucket, Map<string, { readonly ids: readonly string[]; readonly untilMs: number }>>();
const noData = "has no data in this deployment, but";

/** Recognizes the refusal by its message, because RPC may drop the other fields of an error. */
export function isUnrestored(error: unknown): boolean {
  return /has no data in (?:this deployment|the jurisdiction \S+), but/.test(String(error));
}

export class ObjectSources implements Sources {
  private readonly visitor: Visitor;
  private readonly bucket: R2Bucket | undefined;

  constructor(visitor: Visitor) {
    this.visitor = visitor;
    this.bucket = visitor.env.RAFT_BACKUPS;
  }

  get silence(): Obstacle {
    return silence(
      `${this.subject} is empty, and the bucket has not responded, so it is unknown whether it has a backup. Retry the call. ` +
        `If it is new, ${this.acceptance} starts it without the bucket.`,
    );
  }

  async find(): Promise<Obstacle | null> {
    // Nodes outside come first, because they have the writes that a backup lacks.
    const found = await Promise.all([
      findOutside(this.visitor, this.subject, this.remedy),
      this.findSaved().catch(() => this.silence),
    ]);
    if (found.every((one) => one?.cause === undefined)) return firstOf(found);
    const acceptance = await this.readAcceptance().catch(() => undefined);
    return firstOf(found.filter((one) => !this.isGivenUp(one, acceptance)));
  }

  async stands(obstacle: Obstacle): Promise<boolean> {
    return !this.isGivenUp(obstacle, await this.readAcceptance());
  }

  private isGivenUp(obstacle: Obstacle | null, acceptance: Acceptance | undefined): boolean {
    const cause = obstacle?.cause;
    if (cause === undefined || acceptance === undefined) return false;
    if (cause === "outside") return acceptance.jurisdiction === this.visitor.env.RAFT_JURISDICTION;
    return cause.savedMs <= acceptance.timeMs;
  }

  private async readAcceptance(): Promise<Acceptance | undefined> {
    const { bucket } = this;
    return bucket && (await this.call(() => readAcceptance(this.catalog(bucket))));
  }

  private async findSaved(): Promise<Obstacle | null> {
    const { bucket } = this;
    if (bucket === undefined) return null;
    const [own, earlier] = await Promise.all([this.ownEntry(bucket), this.earlierEntry(bucket)]);
    const { state, lastBackup } = own ?? earlier ?? {};
    if (state !== "present") return null;
    const where =
      own === undefined
        ? "an earlier deployment with the same bucket has it. If you have changed the Worker's name or the class's, undo that."
        : "the bucket has its backup.";
    // An earlier deployment may still run, and an acceptance gives up its later backups too.
    const cause = { group: this.visitor.group, savedMs: own === undefined ? 0 : (lastBackup?.timeMs ?? 0) };
    const message = `${this.subject} ${noData} ${where} ${this.remedy}`;
    return { code: "awaits_restore", message, ambiguous: false, cause };
  }

  /** Leaves out an entry that has no backup, because a command that was never committed can have caused it. */
  private async ownEntry(bucket: R2Bucket): Promise<ObjectEntry | undefined> {
    const [catalog, { group }] = [this.catalog(bucket), this.visitor];
    const entry = await this.call(() => catalog.entry(group));
    if (entry?.state !== "present" || entry.lastBackup !== undefined) return entry;
    // A bucket lock can have kept the backup out of the entry.
    const [lastBackup] = await this.call(() => catalog.backups(group, 1));
    return lastBackup && { ...entry, lastBackup };
  }

  private async earlierEntry(bucket: R2Bucket): Promise<ObjectEntry | undefined> {
    const read = (id: string) => this.call(() => this.catalog(bucket, id).entry(this.visitor.group));
    let newest: ObjectEntry | undefined;
    for (const entry of await Promise.all((await this.predecessors(bucket)).map(read))) {
      if (entry !== undefined && (newest === undefined || replacesEntry(entry, newest))) newest = entry;
    }
    return newest;
  }

  private async predecessors(bucket: R2Bucket): Promise<readonly string[]> {
    const [own, known] = [this.catalog(bucket).id, listed.getOrInsertComputed(bucket, () => new Map())];
    const last = known.get(own);
    if (last !== undefined && Date.now() < last.untilMs) return last.ids;
    const all = await this.call(() => publishedIds(bucket, this.binding));
    const at = all.indexOf(own);
    const ids = at < 0 ? all : all.slice(0, at);
    known.set(own, { ids, untilMs: Date.now() + listedForMs[at < 0 ? "unpublished" : "published"] });
    return ids;
  }

  private catalog(bucket: R2Bucket, id = catalogIdOf(this.visitor.env.RAFT_NODE)): CatalogEntries {
    return new CatalogEntries(bucket, id, (error) => {
      throw error;
    });
  }

  private async call<Result>(work: () => Promise<Result>): Promise<Result> {
    try {
      return await this.visitor.budget.run("", () => awaitOrThrow(work(), bucketTimeoutMs, () => new Error("timeout")));
    } catch (error) {
      log({ event: "bucket_failed", reason: String(error) });
      throw error;
    }
  }

  /** The name under which the Worker binds the class. In a node's environment, `RAFT_NODE` is always that class too. */
  private get binding(): string {
    const { RAFT_NODE: nodes, ...others } = this.visitor.env;
    const isOwn = (one: unknown): boolean => isNamespace(one) && catalogIdOf(one) === catalogIdOf(nodes);
    return Object.entries(others).find(([, one]) => isOwn(one))?.[0] ?? "RAFT_NODE";
  }

  private get subject(): string {
    return `${this.binding}/${this.visitor.group}`;
  }

  private command(name: string): string {
    return `\`raftctl objects ${name} ${this.binding} --group ${this.visitor.group}\``;
  }

  private get acceptance(): string {
    return `$admin.acceptEmpty() or ${this.command("accept-empty")}`;
  }

  private get remedy(): string {
    const accept = `To start without its data, use ${this.acceptance}`;
    if (this.bucket === undefined) return `To bring the data here, restore an export of it. ${accept}.`;
    const all = `\`raftctl objects accept-empty ${this.binding} --all\``;
    return `To restore it, run ${this.command("restore")}, or \`raftctl restore --all-groups\` in a new deployment. ${accept}, or ${all} for the whole class.`;
  }
}
