/** Runs the stories of callers, and tries the refusals. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access

import { alike, type Caller, callerStories, releasedHabits } from "./caller-stories.ts";
import { type Env, type Kind, type Loose, namespaceOf } from "./desk.ts";
import { attempts } from "./differences.ts";

export { MovableDesk, MovedDesk, PlainDesk, Reception, WrappedDesk } from "./desk.ts";

const stories: Readonly<Record<string, (caller: Caller, input: never) => unknown>> = {
  ...callerStories,
  ...alike,
  ...attempts,
  releasedHabits,
};

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Env, ctx: ExecutionContext): Promise<Response> {
    const { kind, story, name, input } = await request.json<{
      kind: Kind;
      story: string;
      name: string;
      input: never;
    }>();
    const namespace = namespaceOf(env, kind);
    const get = (): unknown => namespace.getByName(name, { timeoutMs: 40_000 });
    try {
      return Response.json(
        (await stories[story]!({ kind, namespace, get, reception: (ctx.exports as Loose).Reception }, input)) ?? null,
      );
    } catch (error) {
      return Response.json({ threw: String(error) });
    }
  },
};
