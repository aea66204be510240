/** A stream from one node, opened and read like the Worker's. */

import { internalHeader, internalOrigin, internalPath } from "../../../src/node/protocol/calls.ts";
import { PartsReader } from "../../../src/support/bytes/parts.ts";
import { type NumbersRequest, numbersRequest } from "../../harness/number-machine.ts";
import type { NumberGroup } from "./number-node.ts";
import { type Answer, text } from "./test-group.ts";

export class TestStream {
  readonly headers: Headers;
  /** The reason for the end: the state machine, the node, or an error. */
  end: "complete" | "broken off" | "failed" | null = null;
  readonly messages: string[] = [];
  /** The number of messages in each chunk that has any. */
  readonly chunks: number[] = [];
  private readonly reader: ReadableStreamDefaultReader<Uint8Array>;
  private readonly parts = new PartsReader(1e9);

  constructor({ headers, body }: Response) {
    this.headers = headers;
    this.reader = (body as ReadableStream<Uint8Array>).getReader();
  }

  /** Reads until there are this many messages, or the stream has ended. */
  async read(count = Number.POSITIVE_INFINITY): Promise<readonly string[]> {
    while (this.messages.length < count && this.end === null) await this.readChunk();
    return this.messages;
  }

  async cancel(): Promise<void> {
    await this.reader.cancel();
  }

  private async readChunk(): Promise<void> {
    try {
      const { done, value } = await this.reader.read();
      if (done) {
        this.end = this.parts.ended ? "complete" : "broken off";
        return;
      }
      // An empty part only shows that the node is alive.
      const messages = this.parts.take(value).filter(({ length }) => length > 0);
      if (messages.length > 0) this.chunks.push(messages.length);
      this.messages.push(...messages.map(text));
    } catch {
      this.end = "failed";
    }
  }
}

/** Requests a stream, and returns the response if the node opens none. */
export async function askForStream(
  group: NumberGroup,
  id: string,
  request: Uint8Array,
  headers: Record<string, string> = {},
): Promise<TestStream | Answer> {
  const response = await group.stub(id).fetch(internalOrigin + internalPath.subscribe, {
    method: "POST",
    headers: { [internalHeader.group]: group.name, [internalHeader.node]: id, ...headers },
    body: request,
  });
  if (response.status === 200) return new TestStream(response);
  return { status: response.status, headers: response.headers, body: new Uint8Array(await response.arrayBuffer()) };
}

export async function openStream(
  group: NumberGroup,
  id: string,
  request: Partial<NumbersRequest> = {},
  headers: Record<string, string> = {},
): Promise<TestStream> {
  const answer = await askForStream(group, id, numbersRequest(request), headers);
  if (answer instanceof TestStream) return answer;
  throw new Error(text(answer.body));
}
