/**
 * Keeps the messages between the nodes, and the faults that the live page or a test has caused.
 *
 * Messages are added only while the page is open. A node's object is named `group/node`.
 */

import { BoundedMap } from "../../../support/memory/bounded-map.ts";

export interface SeenMessage {
  /** The sequence number of the message, counted across all groups. */
  readonly number: number;
  readonly from: string;
  readonly to: string;
  readonly kind: "heartbeat" | "entries" | "reply" | "vote" | "granted" | "refused" | "snapshot" | "other";
  readonly entries: number;
  /** Whether a fault has swallowed it. */
  readonly lost: boolean;
}

export type Fault = "stopped" | "cut" | "slow";

const keptMessages = 500;
/** The limit of `usedObjects`. Only tests empty that list, and a local cluster can run for days. */
const maxUsedObjects = 10_000;
/** The page counts as closed when it has not asked for this long. */
const watchMs = 3000;
export const slowMs = 150;

/** All objects of a local cluster run in one isolate, so they can share this state as a module's variable. */
class Stage {
  private readonly messages: SeenMessage[] = [];
  private readonly faults = new Map<string, Fault>();
  /**
   * The region of each object, by its name. An entry for a node's id alone, such as `n1`, applies to that node in all
   * groups that have not named another region.
   */
  private readonly regions = new Map<string, string>();
  private readonly cutRegions = new Set<string>();
  private watchedUntilMs = 0;
  private count = 0;
  /** The one-way delay between the regions of two objects, given their names. */
  delayMs: (from: string, to: string) => number = () => 0;
  isPlainObjectStopped = false;
  /**
   * How many of a test's requests are looking for a leader. Such a search confirms the leader as a read of the
   * application does, but must not count for `usedObjects`.
   */
  leaderSearches = 0;
  /** The objects that the application has used since a test last fetched this list, by object id. */
  readonly usedObjects = new BoundedMap<string, { readonly group: string; readonly node: string }>(maxUsedObjects);
  /** Returns the faults of the emulated Cloudflare network, or undefined if the cluster does not run on it. */
  networkFaults: () => unknown = () => undefined;

  get isWatched(): boolean {
    return Date.now() < this.watchedUntilMs;
  }

  /** @param object the name of a node's object */
  faultOf(object: string): Fault | undefined {
    return this.faults.get(object);
  }

  isStopped(id: DurableObjectId): boolean {
    return [id.name ?? "", id.toString()].some((object) => this.faults.get(object) === "stopped");
  }

  allFaults(): readonly (readonly [string, Fault])[] {
    return [...this.faults];
  }

  /**
   * @param object the name of an object, which selects the objects of that name in all classes, or the id of a single
   * object to stop
   */
  setFault(object: string, fault: Fault | null): void {
    if (fault === null) this.faults.delete(object);
    else this.faults.set(object, fault);
  }

  /**
   * Records the region of an object from its location hint. Only the first hint counts, because an object never moves.
   */
  locate(objectOrNode: string, region: string | undefined): void {
    if (region !== undefined && !this.regions.has(objectOrNode)) this.regions.set(objectOrNode, region);
  }

  get usedRegions(): readonly string[] {
    return [...new Set(this.regions.values())];
  }

  cutOff(region: string): void {
    this.cutRegions.add(region);
  }

  /** Whether the object's region can reach neither other regions nor the Worker. */
  isCutOff(object: string): boolean {
    if (this.cutRegions.size === 0) return false;
    const region = this.regions.get(object) ?? this.regions.get(object.slice(object.indexOf("/") + 1));
    return region !== undefined && this.cutRegions.has(region);
  }

  /** Ends all faults. */
  heal(): void {
    this.faults.clear();
    this.cutRegions.clear();
  }

  add(message: Omit<SeenMessage, "number">): void {
    this.count += 1;
    this.messages.push({ ...message, number: this.count });
    if (this.messages.length > keptMessages) this.messages.shift();
  }

  /** Returns the messages after this sequence number, and notes that the live page is open. */
  after(number: number): readonly SeenMessage[] {
    this.watchedUntilMs = Date.now() + watchMs;
    return this.messages.filter((message) => message.number > number);
  }
}

export const stage = new Stage();
