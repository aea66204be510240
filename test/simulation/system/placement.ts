/** Checks that the region of a node does not depend on which call reaches its object first. */

import { Breach } from "./breach.ts";
import type { StoredObject } from "./object.ts";
import type { Timeline } from "./timeline.ts";

export class PlacementCheck {
  private readonly hints = new Map<string, string | undefined>();
  private readonly timeline: Timeline;

  constructor(timeline: Timeline) {
    this.timeline = timeline;
  }

  /** All calls to a node must have the same hint until one has arrived. Records and the monitor are not nodes. */
  called(from: string, { name, requests }: StoredObject, hint: string | undefined): void {
    // The plot is not part of the product.
    if (requests > 0 || name.includes("/_") || from === "plot") return;
    if (!this.hints.has(name)) this.hints.set(name, hint);
    if (this.hints.get(name) === hint) return;
    const text = `${from} calls ${name} with the hint ${hint}, after a call with ${this.hints.get(name)}`;
    this.timeline.fail(new Breach("a node is created in its region", text));
  }
}
