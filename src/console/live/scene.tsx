/** The nodes in a ring, with the messages that move between them. */

import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import type { GroupState, NodeState } from "../../client/index.ts";
import type { Fault, SeenMessage } from "./stage.ts";

const width = 640;
const middle = { x: 320, y: 215 };
const ring = 148;
const nodeRadius = 44;
/** Real messages take a millisecond here, which is too fast to see. */
const flightMs = 520;
/** Heartbeats come so often that only some are shown. */
const heartbeatPauseMs = 420;
const shownEntries = 8;

interface SceneOptions {
  readonly state: GroupState;
  readonly faults: Readonly<Record<string, Fault>>;
  /** Those that have arrived since the last time. */
  readonly messages: readonly SeenMessage[];
}

interface Point {
  readonly x: number;
  readonly y: number;
}

function pointOf(at: number, count: number): Point {
  const angle = (at / count) * 2 * Math.PI - Math.PI / 2;
  return { x: middle.x + ring * 1.25 * Math.cos(angle), y: middle.y + ring * Math.sin(angle) };
}

export function Scene({ state, faults, messages }: SceneOptions): VNode | null {
  const layer = useRef<SVGGElement>(null);
  const shownAt = useRef(new Map<string, number>());
  const points = new Map(state.nodes.map(({ id }, at) => [id, pointOf(at, state.nodes.length)]));

  useEffect(() => {
    const target = layer.current;
    if (target === null || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
    for (const [at, message] of messages.entries()) {
      const [from, to] = [points.get(message.from), points.get(message.to)];
      if (from === undefined || to === undefined || !isDue(message, shownAt.current)) continue;
      fly(target, message, from, to, (at / messages.length) * 200);
    }
  }, [messages]);

  const ys = [...points.values()].map(({ y }) => y);
  const [top, bottom] = [Math.min(...ys) - nodeRadius - 6, Math.max(...ys) + nodeRadius + 24];
  return (
    <svg class="scene" viewBox={`0 ${top} ${width} ${bottom - top}`} role="img" aria-label={describe(state, faults)}>
      {state.nodes.flatMap((one, at) =>
        state.nodes.slice(at + 1).map((other) => {
          const [from, to] = [points.get(one.id), points.get(other.id)];
          const isCut = [one, other].some(({ id }) => faults[id] === "cut" || faults[id] === "stopped");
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
  const { id, role, term, log } = node;
  const isLeader = state.leader === id && node.reachable && role === "leader";
  const word = fault === "stopped" ? "stopped" : !node.reachable ? "silent" : role === "preCandidate" ? "asks" : role;
  const kind = `${isLeader ? "leader" : ""} ${role === "candidate" || role === "preCandidate" ? "candidate" : ""}`;
  return (
    <g class={`node ${kind} ${fault ?? ""}`} transform={`translate(${x} ${y})`}>
      <circle r={nodeRadius} />
      <text class="name" y="-6">
        {id}
      </text>
      <text y="13">{word}</text>
      <text class="term" y="29">
        {term === undefined ? "" : `term ${term}`}
      </text>
      {log !== undefined && <Log last={log.last_index} committed={log.commit_index} />}
    </g>
  );
}

/** The end of a node's log: committed entries are full. */
function Log({ last, committed }: { readonly last: number; readonly committed: number }): VNode | null {
  const first = Math.max(1, last - shownEntries + 1);
  const count = last - first + 1;
  return (
    <g class="log" transform={`translate(${-count * 6} ${nodeRadius + 8})`}>
      {Array.from({ length: count }, (_, at) => (
        <rect key={at} class={first + at <= committed ? "committed" : ""} x={at * 12} width="9" height="9" rx="2" />
      ))}
    </g>
  );
}

function describe({ nodes, leader }: GroupState, faults: Readonly<Record<string, Fault>>): string {
  const all = nodes.map(({ id, role = "silent" }) => `${id} ${faults[id] ?? role}`).join(", ");
  return `${leader === null ? "No leader" : `${leader} leads`}: ${all}`;
}
