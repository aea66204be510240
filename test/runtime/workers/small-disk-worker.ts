/** The shipped Worker with nodes whose databases are full at `DISK_PAGES`, whatever their configured limit. */

import type { Env } from "../../../src/support/settings/env.ts";
import { KeyValueNode as ShippedNode } from "../../../src/store/node.ts";

export { default } from "../../../src/worker.ts";

interface SmallEnv extends Env {
  /** 0 for no cap. */
  readonly DISK_PAGES: number;
}

/** Needs the compatibility flag `experimental`. The types do not list this method. */
interface CappedSql {
  setMaxPageCountForTest(pages: number): void;
}

export class KeyValueNode extends ShippedNode {
  constructor(ctx: DurableObjectState, env: SmallEnv) {
    if (env.DISK_PAGES > 0) (ctx.storage.sql as unknown as CappedSql).setMaxPageCountForTest(env.DISK_PAGES);
    super(ctx, env);
  }
}
