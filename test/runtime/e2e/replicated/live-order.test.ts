/** Tests the order of a client's messages when the leader refuses one of them. */

import { expect, onTestFinished, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { live } from "../../../../src/classes/live/index.ts";
import { withCalmTiming } from "../../../../src/tools/local/calm-timing.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";

test("a short message does not pass a long one for which the object has no space", async () => {
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const variables = withCalmTiming({
    ...readDeployment().variables,
    RAFT_PROFILE: "laptop",
    RAFT_STORE: { maxBytes: 3_000_000 },
  });
  const worker = {
    name: "board",
    entry: "test/runtime/workers/full-board.ts",
    objects: { BOARDS: "Board" },
    variables,
  };
  const miniflare = await startWorkers([{ ...worker, compatibilityDate, compatibilityFlags }]);
  onTestFinished(() => miniflare.dispose());
  const url = await miniflare.unsafeGetDirectURL("board");
  const call = async (method: string, body = "") => (await fetch(url, { method, body })).text();
  let refusal = "";
  while (refusal === "") refusal = await call("POST", "x".repeat(30_000).padEnd(150_000));
  expect(refusal).toContain("The store is full");

  const [seen, refused] = [[] as string[], Promise.withResolvers<void>()];
  let losses = 0;
  const client = live<unknown, string>(url, {
    onMessage: (text) => void seen.push(text),
    onStatus: (isConnected) => {
      if (!isConnected) losses += 1;
      // By then the leader has had all three in one batch.
      if (losses === 2) refused.resolve();
    },
  });
  onTestFinished(() => client.close());
  const texts = ["first", "second".padEnd(65_000, "\u3000"), "third"];
  const sent = Promise.all(texts.map((text) => client.send(text)));
  await refused.promise;
  expect(await call("DELETE")).toBe("");
  await sent;
  expect(seen).toEqual(["first", "second", "third"]);
});
