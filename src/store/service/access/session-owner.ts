/** Names the owner of a caller's sessions. */

import { decodeCommand } from "../../model/command-codec.ts";
import type { Origin } from "../../model/model.ts";
import { fitsSessionId } from "../../model/session-id.ts";
import { digestOf } from "./secret.ts";

/** The author, or its digest if the id of a session would cut it. */
export async function sessionOwnerOf({ author }: Origin): Promise<string> {
  return fitsSessionId(author) ? author : await digestOf(author);
}

export function opensSession(command: Uint8Array): boolean {
  return decodeCommand(command)?.body.kind === "sessionOpen";
}
