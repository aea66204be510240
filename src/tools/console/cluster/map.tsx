/** The nodes on a map of the regions, drawn as dots. */

import type { VNode } from "preact";
import type { NodeState } from "../../../client/index.ts";
import { locationOf } from "../../../support/platform/distances.ts";

/** Rows of dots from 76° north to 56° south: each bit is a cell of 3.6° (Natural Earth, public domain). */
const land = (
  "1p0a2diu7owbchgxs 4tfvlcbs93h5rqdj4 7oiuq1jcipwygymch6n 12emszon8rxswtz9xuyn 7oiy9zf36bexrrqlnfw z3sy9k9sgxc41xlixs " +
  "9pygswoybpdxptilc 4uzm0z800bnftp7nk 4uzh9omur0zxywow0 2fhprp49q038zkjr4 2fhfdysstmf974f0g 2fhfdyrh7jf45chds " +
  "17q4xiox6945a4ef4 am6w8en01yapzta8 4t0vjmoi0pkbt340 23d0sa85ujemn6rk 2l00r9ipevf3mkg0 arkouh8ktpubny8 " +
  "1tqz5urelfcuy2o r91v4kyvuny8sg dqf0kegsbft69s rkq6eoat2r4glc ro4t4g3q74ni80 rodkfvq2mm94qo rodkfvq2mlmku8 " +
  "dttn8scvyju8zk 6wo2aybrn2g8ox 3g39tcezny1o1s 6v7i9hz0swjx8g 6t9fkh0pgxpw1s 6t9fk3rnrxc4jk 6hkzdprm7zg2dc " +
  "620dtlndjga48y c40rn7ar2wk8w4 adqdeqtscrwruo adqdeqtscrwruo 3gksgwxxg9axa8"
).split(" ");
const cell = 10;
const columns = 100;
const degrees = 3.6;
const north = 76 + degrees / 2;

const dots = pathOfLand();

/** Draws all dots of land as one SVG path, because more than a thousand elements would make the page slow. */
function pathOfLand(): string {
  let path = "";
  for (const [row, code] of land.entries()) {
    const bits = toBits(code);
    for (let column = 0; column < columns; column += 1) {
      if (bits[column] === "1") path += `M${column * cell + cell / 2} ${row * cell + cell / 2}h0`;
    }
  }
  return path;
}

function toBits(code: string): string {
  let value = 0n;
  for (const digit of code) value = value * 36n + BigInt(Number.parseInt(digit, 36));
  return value.toString(2).padStart(columns, "0");
}

function pointOf([longitude, latitude]: readonly [number, number]): readonly [number, number] {
  return [((longitude + 180) / degrees) * cell, ((north - latitude) / degrees) * cell];
}

interface Placed {
  readonly node: NodeState;
  readonly x: number;
  readonly y: number;
}

const minDistance = 34;

/** Nodes in the same or in near regions are moved apart. */
function place(nodes: readonly NodeState[]): Placed[] {
  const placed: Placed[] = [];
  for (const node of nodes) {
    const region = locationOf(node.location_hint ?? "");
    if (region === undefined) continue;
    const [x, y] = pointOf(region);
    let at = { node, x, y };
    for (
      let attempt = 0;
      placed.some((other) => Math.hypot(other.x - at.x, other.y - at.y) < minDistance);
      attempt += 1
    ) {
      const radius = minDistance * (1 + Math.floor(attempt / 8));
      const angle = (attempt % 8) * (Math.PI / 4) + Math.PI / 2;
      at = { node, x: x + radius * Math.cos(angle), y: y + radius * Math.sin(angle) };
    }
    placed.push(at);
  }
  return placed;
}

/** Renders nothing if no node has a known region. The table beside the map gives the same information in words. */
export function RegionMap({
  nodes,
  leader,
}: {
  readonly nodes: readonly NodeState[];
  readonly leader: string | null;
}): VNode | null {
  const placed = place(nodes);
  const first = placed.find(({ node }) => node.id === leader);
  if (placed.length === 0) return null;
  const [left, top, width, height] = frameOf(placed);
  return (
    <svg class="map" viewBox={`${left} ${top} ${width} ${height}`} aria-hidden="true">
      <path class="land" d={dots} />
      {first !== undefined &&
        placed
          .filter((other) => other !== first)
          .map((other) => (
            <line
              key={other.node.id}
              class={other.node.reachable ? "link" : "link cut"}
              x1={first.x}
              y1={first.y}
              x2={other.x}
              y2={other.y}
            />
          ))}
      {placed.map(({ node, x, y }) => (
        <g key={node.id} class={`place ${node.id === leader ? "leader" : ""} ${node.reachable ? "" : "silent"}`}>
          <circle cx={x} cy={y} r="14" />
          <text x={x} y={y + 5}>
            {node.id.length <= 3 ? node.id : `${node.id.slice(0, 2)}…`}
          </text>
        </g>
      ))}
    </svg>
  );
}

/** The part of the world with nodes: at least half of it, so that it can be recognized. */
function frameOf(placed: readonly Placed[]): readonly [number, number, number, number] {
  const margin = 70;
  const world = { width: columns * cell, height: land.length * cell };
  const xs = placed.map(({ x }) => x);
  const spread = Math.max(...xs) - Math.min(...xs) + 2 * margin;
  const width = Math.min(world.width, Math.max(spread, world.width * 0.55));
  const middle = (Math.max(...xs) + Math.min(...xs)) / 2;
  const left = Math.min(Math.max(0, middle - width / 2), world.width - width);
  const height = Math.min(world.height, width * 0.42);
  const ys = placed.map(({ y }) => y);
  const center = (Math.max(...ys) + Math.min(...ys)) / 2;
  const top = Math.min(Math.max(0, center - height / 2), world.height - height);
  return [left, top, width, height];
}
