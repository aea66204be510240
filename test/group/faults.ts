/** Faults of single calls to the nodes of a `FakeGroup`. */

import { internalHeader, internalPath, type RefusalCode, refusalStatus } from "../../src/node/protocol/calls.ts";

/** A call to a node. */
export interface Call {
  readonly group: string;
  readonly node: string;
  readonly path: string;
  readonly headers: Headers;
  readonly body: Uint8Array;
  readonly options: DurableObjectNamespaceGetDurableObjectOptions | undefined;
  readonly signal: AbortSignal;
}

/** Replaces the handling of a call. `proceed` runs the original. */
export type Fault = (call: Call, proceed: () => Response) => Response | Promise<Response>;

function throwing(): never {
  throw Object.assign(new Error("Network connection lost."), { retryable: true, remote: true });
}

export const faults = {
  /** Throws as a stub does if the object crashed or is out of reach. */
  throwing,
  /** Never returns before the caller aborts. */
  hanging: ({ signal }) =>
    new Promise<never>((_, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason as Error));
    }),
  /** Applies the command and loses the response. */
  losing: (_, proceed) => {
    proceed();
    return throwing();
  },
  overloaded: () => {
    throw Object.assign(new Error("Durable Object is overloaded. Too many requests queued."), {
      overloaded: true,
      retryable: true,
      remote: true,
    });
  },
  /** Responds as the platform does for a missing node. */
  foreign: () => new Response('Worker "raft-n3" not found', { status: 503 }),
  /** Responds as a proxy may do. */
  impostor: () => new Response("hello"),
  /** Holds the call until its timeout, as a leader without a majority does. */
  stuck: async (call) => {
    await new Promise((resolve) => setTimeout(resolve, Number(call.headers.get(internalHeader.timeoutMs))));
    return refuse(call, "timeout", call.path === internalPath.propose, call.node);
  },
} satisfies Record<string, Fault>;

/** Limits a fault to calls of one path. */
export function on(path: string, fault: Fault): Fault {
  return (call, proceed) => (call.path === path ? fault(call, proceed) : proceed());
}

/** Limits a fault to calls that need more than the status of the node. */
export function exceptStatus(fault: Fault): Fault {
  return (call, proceed) => (call.path === internalPath.status ? proceed() : fault(call, proceed));
}

/** Refuses a call as a node that is still in term 1. `FakeGroup.refuse` has the position of the group instead. */
export function refuse(call: Call, code: RefusalCode, ambiguous = false, leader: string | null = null): Response {
  const headers = positionHeaders(call.node, { term: 1, index: 1, leader, generation: 0 });
  return new Response(refusalText(code, ambiguous), { status: refusalStatus, headers });
}

export function refusalText(code: RefusalCode, ambiguous: boolean): string {
  return JSON.stringify({ code, message: "A node says so.", ambiguous });
}

/** Where a node is in the history of its group. */
export interface NodePosition {
  readonly term: number;
  readonly index: number;
  readonly leader: string | null;
  readonly generation: number;
}

export function positionHeaders(node: string, at: NodePosition): Record<string, string> {
  return {
    [internalHeader.node]: node,
    [internalHeader.term]: String(at.term),
    [internalHeader.index]: String(at.index),
    ...(at.leader !== null && { [internalHeader.leader]: at.leader }),
    ...(at.generation > 0 && { [internalHeader.generation]: String(at.generation) }),
  };
}
