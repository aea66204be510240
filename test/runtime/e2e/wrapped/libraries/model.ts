/** A mock of a language model, which streams its answer over HTTP as the AI SDK's gateway does. */

import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { text } from "node:stream/consumers";

const words = Array.from({ length: 60 }, (_, index) => `w${index} `);
export const answer = words.join("");
export const halfAnswer = words.slice(0, 30).join("");

export interface Model {
  readonly url: string;
  /** The number of calls whose prompt had this text. */
  callsWith(part: string): number;
  /** Lets the next answer hang after its first half, so that a fault meets it there. */
  stallOnce(): void;
  stop(): void;
}

export async function startModel(): Promise<Model> {
  const prompts: string[] = [];
  let stalls = false;
  const server = createServer((request, response) => {
    void text(request).then((prompt) => {
      prompts.push(prompt);
      void stream(response, stalls);
      stalls = false;
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    callsWith: (part) => prompts.filter((prompt) => prompt.includes(part)).length,
    stallOnce: () => {
      stalls = true;
    },
    stop: () => server.close().closeAllConnections(),
  };
}

async function stream(response: ServerResponse, stalls: boolean): Promise<void> {
  const send = (part: object) => response.write(`data: ${JSON.stringify(part)}\n\n`);
  response.writeHead(200, { "content-type": "text/event-stream" });
  send({ type: "text-start", id: "text" });
  for (const delta of stalls ? words.slice(0, 30) : words) {
    send({ type: "text-delta", id: "text", delta });
    await sleep(5);
  }
  if (stalls) return;
  send({ type: "text-end", id: "text" });
  send({ type: "finish", finishReason: { unified: "stop" }, usage: { inputTokens: {}, outputTokens: {} } });
  response.end();
}
