/** Clients that wait for a lock while its group is deleted. */

import { expect, test } from "vitest";
import { inProject } from "../world.ts";

test.each([
  ["a lease of their own", false],
  ["granted leases", true],
])("waiters with %s learn of the deletion long before their wait ends", async (_, isGranted) => {
  const replies = await inProject({}, async (project) => {
    const client = project.caller("weur");
    const lock = async (): Promise<{ status: number; ms: number }> => {
      const granted = isGranted ? await project.ask(client, "POST", "groups/shop/leases?ttl=10m") : undefined;
      const lease = granted === undefined ? "ttl=10m" : `lease=${(granted.json as { id: string }).id}`;
      return await project.ask(client, "POST", `groups/shop/locks/job?${lease}&wait=60s`);
    };
    await project.ask(client, "PUT", "groups/shop");
    await lock();
    const waiters = Array.from({ length: 4 }, lock);
    await project.sleep(3000);
    await project.ask(client, "DELETE", "groups/shop?confirm=shop");
    return await Promise.all(waiters);
  });
  expect(replies.map(({ status, ms }) => [status, Math.max(ms, 8000)])).toEqual(replies.map(() => [410, 8000]));
});
