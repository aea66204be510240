/** A client that writes over streams of commands, and continues after each of them with the first unanswered command. */

import type { StreamEnd } from "../../src/node/protocol/stream.ts";

/** The part of a `WebSocket` that it uses. */
export interface ClientSocket {
  send(message: string): void;
  close(code?: number): void;
  addEventListener(type: "message", listener: (event: { readonly data: unknown }) => void): void;
  addEventListener(type: "close", listener: (event: { readonly code: number; readonly reason: string }) => void): void;
}

export interface StreamWriterOptions {
  /** Opens a stream. Throws if there is no leader. */
  readonly open: () => Promise<ClientSocket>;
  /** How many commands go in one message, and how many may be unanswered. */
  readonly perMessage: number;
  readonly inFlight: number;
  /** Called for each answer. */
  readonly onAnswer?: (answer: Readonly<Record<string, unknown>>, command: number) => void;
  readonly pauseMs?: number;
  /** A stream without answers for this long is given up. */
  readonly patienceMs?: number;
  /** Whether to stop before all commands are answered. */
  readonly isOver?: () => boolean;
}

/** How a stream ended; the reason is null if the connection was lost. */
export interface Ended {
  readonly answers: number;
  readonly code: number;
  readonly reason: StreamEnd | null;
}

export class UnknownOutcomeError extends Error {}

/**
 * Sends the commands in their order, each as one line of JSON. Returns how each of the streams ended. Without a session a
 * command whose outcome is unknown must not be sent again: then it throws.
 */
export async function writeAll(
  commands: readonly string[],
  hasSession: boolean,
  options: StreamWriterOptions,
): Promise<readonly Ended[]> {
  const { open, pauseMs = 20, isOver = () => false } = options;
  const ends: Ended[] = [];
  let answered = 0;
  while (answered < commands.length && !isOver()) {
    const socket = await open().catch(() => null);
    if (socket !== null) {
      const end = await writeTo(socket, commands, answered, options);
      ends.push(end);
      answered += end.answers;
      const { reason, answers } = end;
      if (reason?.answered !== undefined && reason.answered !== answers) {
        throw new Error(`the node has answered ${reason.answered} commands, and ${answers} answers arrived`);
      }
      if (answered < commands.length && !hasSession && reason?.ambiguous !== false) {
        throw new UnknownOutcomeError(`the outcome of command ${answered} is unknown`);
      }
    }
    if (answered < commands.length) await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
  return ends;
}

function writeTo(
  socket: ClientSocket,
  commands: readonly string[],
  first: number,
  { perMessage, inFlight, onAnswer, patienceMs = 20_000 }: StreamWriterOptions,
): Promise<Ended> {
  let [sent, received] = [first, first];
  const send = (): void => {
    while (sent < commands.length && sent - received + perMessage <= inFlight) {
      socket.send(commands.slice(sent, sent + perMessage).join("\n"));
      sent = Math.min(commands.length, sent + perMessage);
    }
  };
  return new Promise((resolve) => {
    let patience = setTimeout(() => socket.close(), patienceMs);
    socket.addEventListener("message", ({ data }) => {
      clearTimeout(patience);
      patience = setTimeout(() => socket.close(), patienceMs);
      const answers = String(data).split("\n");
      for (const [at, answer] of answers.entries()) {
        onAnswer?.(JSON.parse(answer) as Record<string, unknown>, received + at);
      }
      received += answers.length;
      if (received === commands.length) socket.close(1000);
      else send();
    });
    socket.addEventListener("close", ({ code, reason }) => {
      clearTimeout(patience);
      resolve({
        answers: received - first,
        code,
        reason: reason.startsWith("{") ? (JSON.parse(reason) as StreamEnd) : null,
      });
    });
    send();
  });
}
