/** The same Worker while its rooms move, with a path for each binding as if two versions ran at once. */

import { routePartykitRequest } from "partyserver";
import { movable, replicas, replicate, scheduled, withMount } from "../../../../../src/index.ts";
import { Room as PlainRoom } from "./plain.ts";

export class Room extends movable(PlainRoom, { to: "ROOM" }) {}
export class SafeRoom extends replicate(PlainRoom) {}

interface Env {
  readonly OLD_ROOM: DurableObjectNamespace<Room>;
  readonly ROOM: DurableObjectNamespace<SafeRoom>;
}

async function fetch(request: Request, env: Env): Promise<Response> {
  const [, kind, which = ""] = new URL(request.url).pathname.split("/");
  const replicated = replicas(env.ROOM);
  const rooms = replicated.movingFrom(env.OLD_ROOM);
  if (kind === "sweep") return Response.json(await rooms.move(which));
  if (kind === "erase") {
    await replicated.get(which).$admin.delete();
    return Response.json(null);
  }
  if (kind === "replicated") return await replicated.get(replicated.idFromString(which)).fetch(request);
  const response = await routePartykitRequest(request, { OLD_ROOM: env.OLD_ROOM, ROOM: rooms });
  return response ?? new Response(null, { status: 404 });
}

// oxlint-disable-next-line import/no-default-export
export default withMount({ fetch, scheduled }, "/raft");
