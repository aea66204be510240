/** Tests a client at module level across the `reset()` of Cloudflare's vitest plugin. */

import { reset } from "cloudflare:test";
import { exports } from "cloudflare:workers";
import { expect, test } from "vitest";
import type { Raft } from "../../src/binding/entrypoint.ts";
import { connect } from "../../src/client/index.ts";

const binding = Reflect.get(exports, "Raft") as LoopbackForExport<typeof Raft>;
const raft = connect(binding, { group: "reset" });

test.each([{ maxStalenessMs: 60_000 }, {}])("after a reset, stale reads with %j see the new store", async (bound) => {
  const options = { consistency: "stale", ...bound } as const;
  for (const value of "0123456789") await raft.put("flag", value);
  expect(await raft.getText("flag", options)).toBe("9");
  await reset();
  expect(await connect(binding, { group: "reset" }).getText("flag", options)).toBeNull();
  await raft.put("flag", "new");
  expect(await Promise.all([raft.getText("flag", options), raft.getText("flag", options)])).toEqual(["new", "new"]);
  await reset();
  expect(await raft.getText("flag", options)).toBeNull();
});
