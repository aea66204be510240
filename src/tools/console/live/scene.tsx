/** The nodes in a ring, with the messages that move between them. */

import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import type { GroupState, NodeState } from "../../../client/index.ts";
import { down, isIdle } from "../cluster/status.ts";
import type { Fault, SeenMessage } from "./stage.ts";

const middle = { x: 320, y: 215 };
const ring = 148;
const nodeRadius = 44;
/** The duration of a dot's flight. A real message takes a millisecond in a local cluster, which is too fast to see. */
const flightMs = 520;
/** Heartbeats come so often that only some are shown. */
const heartbeatPauseMs = 420;

interface SceneOptions {
  readonly state: GroupState;
  readonly faults?: Readonly<Record<string, Fault>>;
  /** The messages that were recorded since the previous poll. */
  readonly messages?: readonly SeenMessage[];
}

interface Point {
  readonly x: number;
  readonly y: number;
}

function pointOf(at: number, count: number): Point {
  if (count === 1) return { x: middle.x, y: middle.y - ring / 4 };
  const angle = (at / count) * 2 * Math.PI - Math.PI / 2;
  return { x: middle.x + ring * 1.25 * Math.cos(angle), y: middle.y + ring * Math.sin(angle) };
}

export function Scene({ state, faults = {}, messages }: SceneOptions): VNode | null {
  const layer = useRef<SVGGElement>(null);
  const shownAt = useRef(new Map<string, number>());
  const points = new Map(state.nodes.map(({ id }, at) => [id, pointOf(at, state.nodes.length)]));

  useEffect(() => {
    const target = layer.current;
    if (target === null || messages === undefined || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
    for (const [at, message] of messages.entries()) {
      const [from, to] = [points.get(message.from), points.get(message.to)];
      if (from === undefined || to === undefined || !isDue(message, shownAt.current)) continue;
      fly(target, message, from, to, (at / messages.length) * 200);
    }
  }, [messages]);

  return (
    <svg class="scene" viewBox={boxAround([...points.values()])} role="img" aria-label={describe(state, faults)}>
      {state.nodes.flatMap((one, at) =>
        state.nodes.slice(at + 1).map((other) => {
          const [from, to] = [points.get(one.id), points.get(other.id)];
          const isCut = [one, other].some(
            ({ id, reachable }) => !reachable || faults[id] === "cut" || faults[id] === "stopped",
          );
          return (
            <line
              key={`${one.id} ${other.id}`}
              class={isCut ? "link cut" : "link"}
              x1={from?.x}
              y1={from?.y}
              x2={to?.x}
              y2={to?.y}
            />
          );
        }),
      )}
      <g ref={layer} />
      {state.nodes.map((node) => (
        <NodeMark
          key={node.id}
          node={node}
          state={state}
          fault={faults[node.id]}
          point={points.get(node.id) ?? middle}
        />
      ))}
    </svg>
  );
}

/**
 * Returns the SVG's `viewBox`. It is at least as large as for three nodes, so that a single node is not drawn larger.
 */
function boxAround(points: readonly Point[]): string {
  const margin = nodeRadius + 4;
  const all = [...points, pointOf(0, 3), pointOf(1, 3), pointOf(2, 3)];
  const [xs, ys] = [all.map(({ x }) => x), all.map(({ y }) => y)];
  const [left, top] = [Math.min(...xs) - margin, Math.min(...ys) - margin];
  return `${left} ${top} ${Math.max(...xs) + margin - left} ${Math.max(...ys) + margin - top}`;
}

function isDue({ kind, from, to }: SeenMessage, shownAt: Map<string, number>): boolean {
  if (kind !== "heartbeat" && kind !== "reply") return true;
  const link = `${kind} ${from} ${to}`;
  const nowMs = performance.now();
  if (nowMs - (shownAt.get(link) ?? 0) < heartbeatPauseMs) return false;
  shownAt.set(link, nowMs);
  return true;
}

function fly(layer: SVGGElement, { kind, lost }: SeenMessage, from: Point, to: Point, delay: number): void {
  const dot = document.createElementNS("http://www.w3.org/2000/svg", "circle");
  dot.setAttribute("class", `message ${kind}`);
  dot.setAttribute("r", kind === "heartbeat" || kind === "reply" ? "3.5" : "6.5");
  layer.append(dot);
  // A lost message gets half-way.
  const reach = lost ? 0.5 : 1;
  const end = { x: from.x + (to.x - from.x) * reach, y: from.y + (to.y - from.y) * reach };
  const flight = dot.animate(
    [
      { transform: `translate(${from.x}px, ${from.y}px)`, opacity: 1 },
      { transform: `translate(${end.x}px, ${end.y}px)`, opacity: lost ? 0 : 1 },
    ],
    { duration: flightMs * reach, delay, easing: "ease-in-out", fill: "backwards" },
  );
  const remove = (): void => dot.remove();
  flight.finished.then(remove, remove);
}

interface MarkOptions {
  readonly node: NodeState;
  readonly state: GroupState;
  readonly fault: Fault | undefined;
  readonly point: Point;
}

function NodeMark({ node, state, fault, point: { x, y } }: MarkOptions): VNode | null {
  const { id, role, term } = node;
  const isLeader = state.leader === id && node.reachable && role === "leader";
  const word = fault === "stopped" ? down : roleOf(node, state);
  const kind = `${isLeader ? "leader" : ""} ${role === "candidate" || role === "preCandidate" ? "candidate" : ""}`;
  return (
    <g class={`node ${kind} ${fault ?? (node.reachable ? "" : "stopped")}`} transform={`translate(${x} ${y})`}>
      <circle r={nodeRadius} />
      <text class={id.length > 6 ? "name long" : "name"} y="-10">
        {id}
      </text>
      <text y="10">{word}</text>
      <text class="term" y="27">
        {term === undefined ? "" : `term ${term}`}
      </text>
    </g>
  );
}

/** What a node does, in a word. */
function roleOf({ id, reachable, role, member }: NodeState, state: GroupState): string {
  if (!reachable || role === undefined) return down;
  if (member === "learner") return "learner";
  if (isIdle(state) && id !== state.leader) return "idle";
  return role === "preCandidate" ? "asks" : role;
}

const faultWords = { stopped: down, cut: "cut off", slow: "slow" };

/** The fault that the user has given a node, or else its role. */
export function wordOf(node: NodeState, state: GroupState, fault: Fault | undefined): string {
  return fault === undefined ? roleOf(node, state) : faultWords[fault];
}

function describe(state: GroupState, faults: Readonly<Record<string, Fault>>): string {
  const { nodes, leader } = state;
  const all = nodes.map((node) => `${node.id} ${wordOf(node, state, faults[node.id])}`).join(", ");
  return `${leader === null ? "No leader" : `${leader} leads`}: ${all}`;
}
