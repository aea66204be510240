/** Wraps the classes of the libraries, and reaches them through the libraries' own routers. */

import { getAgentByName, routeAgentEmail, routeAgentRequest } from "agents";
import { RpcTarget } from "cloudflare:workers";
import { routePartykitRequest } from "partyserver";
import { getWsServerDurableObjectFetch } from "tinybase/synchronizers/synchronizer-ws-server-durable-object";
import { movable, replicas, replicate } from "../../../../../src/index.ts";
import { meetMethod } from "../../../../../src/classes/codec/claim.ts";
import {
  type ChatCallback,
  PlainAssistant,
  PlainBoard,
  PlainChat,
  PlainClerk,
  PlainDocument,
  PlainTables,
} from "./classes.ts";

export class Clerk extends replicate(PlainClerk) {}
export class OldClerk extends movable(PlainClerk, { to: "MOVED_CLERK" }) {}
export class MovedClerk extends replicate(PlainClerk) {}
export class Chat extends replicate(PlainChat) {}
export class Assistant extends replicate(PlainAssistant) {}
export class Document extends replicate(PlainDocument) {}
export class Board extends replicate(PlainBoard) {}
export class Tables extends replicate(PlainTables) {}

interface Env {
  readonly CLERK: DurableObjectNamespace<Clerk>;
  readonly OLD_CLERK: DurableObjectNamespace<OldClerk>;
  readonly MOVED_CLERK: DurableObjectNamespace<MovedClerk>;
  readonly CHAT: DurableObjectNamespace<Chat>;
  readonly ASSISTANT: DurableObjectNamespace<Assistant>;
  readonly DOCUMENT: DurableObjectNamespace<Document>;
  readonly BOARD: DurableObjectNamespace<Board>;
  readonly TABLES: DurableObjectNamespace<Tables>;
}

/** Passes the body to an agent as an e-mail, and returns the address to which the agent forwards it. */
async function deliver({ body, headers }: Request, agentId: string, env: Env): Promise<string> {
  const forwarded: string[] = [];
  const forward = (to: string): Promise<void> => Promise.resolve(void forwarded.push(to));
  const email = { from: "a@example.com", to: "b@example.com", headers, raw: body, rawSize: 0, forward };
  const resolver = () => Promise.resolve({ agentName: "CLERK", agentId });
  await routeAgentEmail(email as unknown as ForwardableEmailMessage, { CLERK: replicas(env.CLERK) } as never, {
    resolver,
  });
  return forwarded.join();
}

/** Writes each event of a chat as a line. */
class Relay extends RpcTarget implements ChatCallback {
  readonly #writer: WritableStreamDefaultWriter;

  constructor(writer: WritableStreamDefaultWriter) {
    super();
    this.#writer = writer;
  }

  onStart(): void {}

  onEvent(line: string): Promise<void> {
    return this.#writer.write(new TextEncoder().encode(`${line}\n`));
  }

  onDone(): void {}

  onError(reason: string): Promise<void> {
    return this.onEvent(reason);
  }
}

/** The last line of the response is the outcome of the call. */
async function chat(prompt: string, name: string, env: Env): Promise<Response> {
  const agent = await getAgentByName(replicas(env.ASSISTANT), name);
  const { readable, writable } = new IdentityTransformStream();
  const writer = writable.getWriter();
  const relay = new Relay(writer);
  void agent
    .chat(prompt, relay)
    .catch(String)
    .then((outcome) => relay.onEvent(outcome))
    .then(() => writer.close());
  return new Response(readable);
}

async function route(request: Request, env: Env): Promise<Response | null> {
  const [, kind, name = ""] = new URL(request.url).pathname.split("/");
  const moving = replicas(env.MOVED_CLERK).movingFrom(env.OLD_CLERK);
  switch (kind) {
    case "agents":
      return await routeAgentRequest(request, {
        CLERK: replicas(env.CLERK),
        CHAT: replicas(env.CHAT),
        OLD: env.OLD_CLERK,
        MOVING: moving,
      });
    case "mail":
      return new Response(await deliver(request, name, env));
    case "chat":
      return await chat(await request.text(), name, env);
    case "transcript":
      return new Response(await (await getAgentByName(replicas(env.ASSISTANT), name)).transcript());
    case "lease": {
      const node = env.ASSISTANT.getByName(`${name}/${await request.text()}`);
      const lease = Reflect.get(node, meetMethod) as (names: string[]) => Promise<unknown>;
      return new Response(await lease([]).then(() => "reached", String));
    }
    case "later":
      await (await getAgentByName(replicas(env.CLERK), name)).askLater(await request.text());
      return new Response("scheduled");
    case "later-on-both":
      await (await getAgentByName(env.OLD_CLERK, name)).askLater("through the old binding");
      await (await getAgentByName(moving, name)).askLater("through the new binding");
      return new Response(await moving.move(name));
    case "parties":
      return await routePartykitRequest(request, { DOCUMENT: replicas(env.DOCUMENT) });
    case "boards":
      return await replicas(env.BOARD).getByName(name).fetch(request);
    case "saved-tables":
      return new Response(await replicas(env.TABLES).getByName(name).saved());
    default:
      return getWsServerDurableObjectFetch("TABLES")(request, { TABLES: replicas(env.TABLES) });
  }
}

// oxlint-disable-next-line import/no-default-export
export default {
  fetch: async (request, env) => (await route(request, env)) ?? new Response("Not found", { status: 404 }),
} satisfies ExportedHandler<Env>;
