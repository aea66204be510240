/**
 * Draws a scene: the nodes in a ring, the client beside them, and the messages on their way.
 *
 * In the introductory lesson, it shows terms, timers and votes only after a caption has introduced their words
 * (`shows`).
 */

import type { VNode } from "preact";
import { termClass } from "../../console/shared/logs.tsx";
import type { NodeId } from "../../../raft/entry.ts";
import { isReply, type Message } from "../../../raft/message.ts";
import { messageText } from "../engine/wording.ts";
import { lossProgress } from "../run/film.ts";
import { type ClientRequest, clients } from "../run/requests.ts";
import { isRefusal, type NodeView, type Scene, type Trip } from "../run/scene.ts";

interface Point {
  readonly x: number;
  readonly y: number;
}

export interface SceneOptions {
  readonly scene: Scene;
  /** Whether the reader knows this word, so that the picture may show what it names. */
  readonly shows: (word: string) => boolean;
  readonly selected: NodeId;
}

const radius = 37;
const timerRadius = radius + 5;
const shownRequests = 4;

/** Opens the card of a node or a message beside the mark that the event has hit. */
type Inspect = (subject: NodeId | Message, mark: Element) => void;

const isClient = (id: string): boolean => clients.some((client) => client === id);

export function Ring({ scene, shows, selected, inspect }: SceneOptions & { readonly inspect: Inspect }): VNode {
  const { nodes, links, losses, trips, requests } = scene;
  const count = nodes.length;
  const pointOf = (id: string): Point => {
    if (count === 1) return { x: isClient(id) ? 100 : 350, y: 172 };
    if (isClient(id)) return { x: id === clients[0] ? 54 : 406, y: 24 };
    const angle = (nodes.findIndex((node) => node.id === id) / count - 1 / 4) * 2 * Math.PI;
    return count === 3
      ? { x: 250 + 175 * Math.cos(angle), y: 210 + 150 * Math.sin(angle) }
      : { x: 230 + 184 * Math.cos(angle), y: 174 + 130 * Math.sin(angle) };
  };
  const line = (from: string, to: string, kind: string): VNode => {
    const [one, other] = [pointOf(from), pointOf(to)];
    return <line key={`${from} ${to}`} class={kind} x1={one.x} y1={one.y} x2={other.x} y2={other.y} />;
  };
  const views = clients.map((client) => {
    const own = requests.filter((request) => request.client === client);
    const ownTrips = trips.filter(({ from, to }) => from === client || to === client);
    const asked = new Set([
      ...ownTrips.map(({ from, to }) => (from === client ? to : from)),
      ...own.slice(-shownRequests).flatMap(({ state, node }) => (state === "waiting" ? [node] : [])),
    ]);
    return { client, asked, text: clientText(own.at(-1), ownTrips.at(-1)) };
  });
  const shownClients = views.filter(({ asked, text }, at) => at === 0 || asked.size > 0 || text !== "");
  const description = nodes.map(
    ({ id, state, term, value }) => `${id}: ${state} in term ${term}, value ${value ?? "none"}`,
  );
  return (
    <svg class={count > 7 ? "ring" : "ring roomy"} viewBox="0 0 460 356" role="img" aria-label={description.join(". ")}>
      {links.map(({ from, to, isCut }) => line(from, to, isCut ? "link cut" : "link"))}
      {shownClients.flatMap(({ client, asked }) => [...asked].map((id) => line(client, id, "link asked")))}
      {losses.map(({ from, to }, at) => (
        <path
          key={at}
          class="loss"
          d="M-5-5 5 5M-5 5 5-5"
          transform={moveTo(along(pointOf(from), pointOf(to), lossProgress))}
        />
      ))}
      {shownClients.map(({ client, text }) => (
        <g key={client} class="client" transform={moveTo(pointOf(client))}>
          <rect x="-53" y="-21" width="106" height="42" rx="8" />
          <text class="name" y={text === "" ? 5 : -3}>
            {client}
          </text>
          <text y="13">{text}</text>
        </g>
      ))}
      {nodes.map((node) => (
        <g
          key={node.id}
          class={`node ${node.state === "down" || shows("follower") ? node.state : ""} ${node.id === selected && shows("take over") ? "selected" : ""}`}
          transform={moveTo(pointOf(node.id))}
          onClick={({ currentTarget }) => inspect(node.id, currentTarget)}
        >
          <NodeMark node={node} nowMs={scene.nowMs} shows={shows} />
        </g>
      ))}
      {trips.map((trip, at) => (
        <TripMark
          key={at}
          trip={trip}
          from={pointOf(trip.from)}
          to={pointOf(trip.to)}
          shows={shows}
          inspect={inspect}
        />
      ))}
    </svg>
  );
}

/** The client's last request, with the answer once that has arrived. */
function clientText(request: ClientRequest | undefined, trip: Trip | undefined): string {
  if (request === undefined || trip?.from === request.client) return "";
  const name = request.name.startsWith("Read") ? "read" : request.name.toLowerCase();
  if (request.state === "waiting" || trip?.from === request.node) return `${name}: waits`;
  return `${name}: ${request.answer ?? (name === "read" ? "failed" : "no ok")}`;
}

function NodeMark({
  node,
  nowMs,
  shows,
}: Pick<SceneOptions, "shows"> & { readonly node: NodeView; readonly nowMs: number }): VNode {
  const { id, state, term, vote, votes, timer, value } = node;
  const hasState = state === "down" || shows("follower");
  const hasVotes = votes.length > 0 && shows("vote");
  return (
    <g class="mark">
      <circle class={`body ${termClass(shows("term") ? term : 0)}`} r={radius} />
      {timer !== null && shows("timer") && (
        <circle
          class="timer"
          r={timerRadius}
          pathLength={1}
          stroke-dasharray={`${Math.max(0, timer.deadlineMs - nowMs) / timer.maxMs} 1`}
          transform="rotate(-90)"
        />
      )}
      <text class="name" y={shows("term") ? -18 : hasState ? -6 : 5}>
        {id}
      </text>
      {hasState && <text y={shows("term") ? -4 : 9}>{state}</text>}
      {shows("term") && <text y="9">term {term}</text>}
      {hasVotes &&
        votes.map((reply, at) => (
          <circle
            key={at}
            class={`ballot ${reply}`}
            cx={(at - (votes.length - 1) / 2) * Math.min(11, 56 / votes.length)}
            cy="19"
            r={votes.length > 5 ? 3 : 4}
          />
        ))}
      {!hasVotes && vote !== null && shows("vote") && (
        <text class="vote" y="21">
          voted {vote}
        </text>
      )}
      {(value !== null || !shows("follower")) && (
        <g class="value">
          <rect x="-30" y="27" width="60" height="19" rx="5" />
          <text y="41">
            value <tspan>{value ?? "–"}</tspan>
          </text>
        </g>
      )}
    </g>
  );
}

interface TripOptions extends Pick<SceneOptions, "shows"> {
  readonly trip: Trip;
  readonly from: Point;
  readonly to: Point;
  readonly inspect: Inspect;
}

function TripMark({ trip, from, to, shows, inspect }: TripOptions): VNode {
  const { message, progress } = trip;
  const isUnknown = (trip.label === "commit" && !shows("commit")) || (trip.label === "no-op" && !shows("no-op"));
  const label = isUnknown ? "…" : trip.label;
  const width = Math.max(20, 10 + 6.4 * label.length);
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const tip = { x: (width / 2 + 1) * Math.cos(angle), y: 11 * Math.sin(angle) };
  const kind = message === null ? `message of-client ${isClient(trip.to) ? "reply" : ""}` : messageClass(message);
  // The card opens when the pointer goes down, because a moving message would be gone before the end of a click.
  return (
    <g
      class={kind}
      transform={moveTo(along(from, to, progress))}
      onPointerDown={({ currentTarget }) => message !== null && inspect(message, currentTarget)}
    >
      {message !== null && <title>{messageText(message)}</title>}
      <g class="mark">
        <path d="M7 0-3 6-3-6Z" transform={`${moveTo(tip)} rotate(${(angle * 180) / Math.PI})`} />
        <rect x={-width / 2} y="-9" width={width} height="18" rx="9" />
        <text y="4">{label}</text>
      </g>
    </g>
  );
}

/** Returns a point between the rims of two nodes, to the right of their link. */
function along(from: Point, to: Point, progress: number): Point {
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const [x, y] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const ahead = timerRadius + (length - 2 * timerRadius) * progress;
  const aside = 9;
  return { x: from.x + x * ahead - y * aside, y: from.y + y * ahead + x * aside };
}

function moveTo({ x, y }: Point): string {
  return `translate(${x} ${y})`;
}

export function messageClass(message: Message): string {
  const { type } = message;
  const isVote = type === "requestVote" || type === "voteReply";
  const isLog = type === "appendEntries" || type === "appendReply" || type === "installSnapshot";
  const colour = isRefusal(message) ? "refusal" : isVote ? "of-vote" : isLog ? "of-log" : "of-heartbeat";
  return `message ${colour} ${isReply(message) ? "reply" : ""}`;
}

const legend = [
  ["timer", "", "◠ timer"],
  ["vote", "of-vote", "▶ votes"],
  ["vote", "", "●○ votes won"],
  ["no-op", "of-log", "▶ entries"],
  ["heartbeat", "of-heartbeat", "♥ heartbeat"],
  ["replication", "loss", "✕ lost"],
] as const;

export function Legend({ shows }: Pick<SceneOptions, "shows">): VNode {
  return (
    <p class="legend">
      {legend.map(
        ([word, kind, text]) =>
          shows(word) && (
            <span key={text} class={kind}>
              {text}
            </span>
          ),
      )}
    </p>
  );
}
