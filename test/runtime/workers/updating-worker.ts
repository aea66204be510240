/** A Worker whose requests all update one key, each with a function that uses the I/O objects of its own request. */

import { connect } from "../../../src/client/index.ts";
import { platform } from "../../../src/client/base/outlive.ts";

export { KeyValueNode, Raft } from "../../../src/index.ts";

// Without it, a request ends with its response, as a canceled one does after 30 seconds.
platform.waitUntil = () => {};

export default {
  async fetch(request: Request): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    const started = Promise.withResolvers<null>();
    let item: string | undefined;
    let runs = 0;
    const updated = connect().update<string[]>(pathname, async (list = []) => {
      runs += 1;
      item ??= await request.text();
      started.resolve(null);
      await scheduler.wait(1);
      return [...list, item];
    });
    return Response.json({ list: await (searchParams.has("leave") ? started.promise : updated), runs });
  },
};
