/** Tests the search for the leader that runs while a token is read. */

import { expect, test } from "vitest";
import { connect, RaftAdmin } from "../../../../src/client/index.ts";
import { drawId, drawSecret, writeToken } from "../../../../src/store/service/access/secret.ts";
import { isolateFetch } from "../benchmark/partitions.ts";
import { inProject, minute } from "../world.ts";

test.each(["the same", "a new"])("an unknown token creates no group, but a valid one in %s isolate does", (isolate) =>
  inProject({}, async (project) => {
    const admin = new RaftAdmin(connect({ fetch: isolateFetch(project), token: "root" }));
    const { token } = await admin.createToken({ name: "app", role: "writer", groups: ["*"] });
    const [fetch, unknown] = [isolateFetch(project), writeToken({ id: drawId(), secret: drawSecret() })];
    await expect(connect({ fetch, token: unknown }).put("k", "v")).rejects.toThrow("unauthorized");
    await project.sleep(minute);
    expect(project.holders()).toEqual([]);
    await connect({ fetch: isolate === "a new" ? isolateFetch(project) : fetch, token, attempts: 1 }).put("k", "v");
    await project.sleep(minute);
    expect(project.holders()).toEqual(["n1", "n2", "n3"]);
  }),
);
