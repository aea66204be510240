/** Tracks all storages of each node, and which of them a configuration refers to. */

import { attributesOf } from "../../../../src/node/storage/attributes.ts";
import type { Configuration } from "../../../../src/raft/configuration.ts";
import type { NodeId } from "../../../../src/raft/entry.ts";
import { DurableImage } from "../disk/durable-image.ts";

export class Storages {
  private readonly first: ReadonlyMap<NodeId, DurableImage>;
  private readonly later = new Map<string, DurableImage>();
  private readonly newest: Map<NodeId, DurableImage>;

  constructor(ids: readonly NodeId[]) {
    this.first = new Map(ids.map((id) => [id, new DurableImage()]));
    this.newest = new Map(this.first);
  }

  /** The present storage of a node. */
  get(id: NodeId): DurableImage | undefined {
    return this.newest.get(id);
  }

  /** Replaces a node's storage by an empty one. */
  renew(id: NodeId, storageId: string): DurableImage {
    const image = new DurableImage();
    this.later.set(storageId, image);
    this.newest.set(id, image);
    return image;
  }

  /** Returns the storage of a member in a configuration. The first configuration does not name storages. */
  meantBy(configuration: Configuration, id: NodeId): DurableImage | undefined {
    const attributes = attributesOf(configuration, id);
    return (attributes === null ? undefined : this.later.get(attributes.storageId)) ?? this.first.get(id);
  }

  get ids(): readonly NodeId[] {
    return [...this.first.keys()];
  }
}
