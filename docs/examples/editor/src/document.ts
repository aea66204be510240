/** A shared document on y-partyserver, as a plain Durable Object. */

import { YServer } from "y-partyserver";
import { applyUpdate, encodeStateAsUpdate } from "yjs";

export class PlainDocument extends YServer {
  static override options = { hibernate: true };

  override async onLoad(): Promise<void> {
    const saved = await this.ctx.storage.get<Uint8Array>("document");
    if (saved !== undefined) applyUpdate(this.document, saved);
  }

  /** Runs two seconds after the last edit. If the object restarts before that, the pages send their edits again. */
  override async onSave(): Promise<void> {
    await this.ctx.storage.put("document", encodeStateAsUpdate(this.document));
  }
}
