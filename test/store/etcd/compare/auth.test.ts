/** Checks the expected responses of the Auth service against a real etcd, if it is installed. */

import { expect, test } from "vitest";
import { differences } from "../auth-steps.ts";
import type { Json } from "../etcd-app.ts";
import { hint, isInstalled, startEtcd } from "./etcd-server.ts";

test.skipIf(!isInstalled)(
  `etcd responds as its Auth service is expected to${isInstalled ? "" : `. ${hint}`}`,
  async () => {
    const etcd = await startEtcd();
    const ask = async (method: string, request: Json, token: string | undefined) => {
      const headers = token === undefined ? {} : { authorization: token };
      const response = await fetch(`${etcd.url}/v3/${method}`, {
        method: "POST",
        body: JSON.stringify(request),
        headers,
      });
      const { header: _, ...body } = await response.json<Json>();
      return { status: response.status, body };
    };
    try {
      expect(await differences(ask, undefined)).toEqual([]);
    } finally {
      etcd.stop();
    }
  },
);
