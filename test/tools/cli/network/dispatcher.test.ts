/** Tests the connections that raftctl opens with certificates of its own. */

import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createSecureServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { expect, onTestFinished, test, vi } from "vitest";
import { WebSocketServer } from "ws";
import { installDispatcher } from "../../../../src/tools/cli/network/dispatcher.ts";
import { createKeyPair, hasOpenssl } from "../grpc/certificates.ts";

test.skipIf(!hasOpenssl)("a WebSocket opens at a server that prefers HTTP/2, but upgrades only HTTP/1.1", async () => {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-dispatcher-"));
  const authority = createKeyPair(folder, "ca");
  const { cert, key } = createKeyPair(folder, "own", authority);
  const server = createSecureServer({ cert: readFileSync(cert), key: readFileSync(key), allowHTTP1: true });
  new WebSocketServer({ server: server as never }).on("connection", (socket) => socket.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const former = getGlobalDispatcher();
  vi.stubGlobal("fetch", fetch).stubGlobal("WebSocket", WebSocket);
  installDispatcher({ ca: readFileSync(authority.cert) });
  onTestFinished(async () => {
    await getGlobalDispatcher().destroy();
    setGlobalDispatcher(former);
    vi.unstubAllGlobals();
    server.close();
    rmSync(folder, { recursive: true });
  });

  const socket = new WebSocket(`wss://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const first = await new Promise((resolve) => {
    for (const type of ["open", "error"] as const) socket.addEventListener(type, () => resolve(type));
  });
  expect(first).toBe("open");
});
