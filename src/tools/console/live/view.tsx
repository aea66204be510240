/**
 * The live cluster: watch it, stop a node while a client writes, and see the gap that the client felt.
 *
 * Only a cluster on this machine has this view, because it needs the emulator's routes for messages and faults
 * (`stage.ts`). The page itself is the client: one `Writer` writes to the group all the time, and another to a plain
 * Durable Object without replication, for comparison. A gap is a time in which a writer gets no write acknowledged.
 */

import type { VNode } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import type { GroupState, NodeState } from "../../../client/index.ts";
import { formatDuration } from "../../../support/format.ts";
import { oldHeadingOf } from "../cluster/status.ts";
import { Freshness, useIsOld } from "../freshness.tsx";
import { LabLink } from "../lab-link.tsx";
import { type Loaded, useLoaded } from "../loading.ts";
import { Button, Problem, Waiting } from "../parts.tsx";
import type { Session } from "../session.ts";
import { loadClients, useLoad } from "./load.ts";
import { LiveLogs } from "./logs.tsx";
import { RegionControls } from "./regions.tsx";
import { Scene } from "./scene.tsx";
import {
  type Fault,
  type NetworkFaults,
  readStage,
  setFault,
  setNetworkFaults,
  type StageState,
  togglePlainObject,
} from "./stage.ts";
import { fullHeightMs, outageMs, shownMs, Timeline } from "./timeline.tsx";
import { Tour } from "./tour.tsx";
import { absentKey, Writer } from "./writer.ts";

const intervalMs = 200;

interface Seen {
  readonly state: GroupState;
  readonly stage: StageState;
}

export function LiveView({ session, hasTour }: { readonly session: Session; readonly hasTour: boolean }): VNode | null {
  const loaded = useStage(session);
  const { value: seen, error } = loaded;
  const isOld = useIsOld(loaded);
  const [problem, setProblem] = useState<unknown>();
  const attempt = (call: Promise<void>): void => void call.then(() => setProblem(undefined), setProblem);
  const [isWriting, setWriting] = useState(true);
  const writers = useWriters(session, isWriting);
  const [isLoaded, setLoaded] = useState(false);
  const [isSlow, setSlow] = useState(false);
  writers.group.isSlow = isSlow;
  useLoad(session, isLoaded && isWriting && !isSlow);
  const [isTour, setTour] = useState(hasTour);
  // The emulator keeps the fault of a node that was replaced or removed.
  const faults = Object.fromEntries(
    Object.entries(seen?.stage.faults ?? {}).filter(([id]) => seen?.state.nodes.some((node) => node.id === id)),
  );
  const change = (id: string, fault: Fault): void => {
    writers.group.resetGaps();
    attempt(setFault(session, id, faults[id] === fault ? null : fault));
  };
  const changeNetwork = (network: NetworkFaults): void => {
    writers.group.resetGaps();
    attempt(setNetworkFaults(session, network));
  };
  useKeys((digit) => {
    const node = seen?.state.nodes[digit - 1];
    if (node !== undefined) change(node.id, "stopped");
  });
  if (seen === undefined) return error === undefined ? <Waiting rows={8} /> : <Freshness of={loaded} />;
  const { state, stage } = seen;
  const leading = state.leader === null ? "No leader" : `${state.leader} leads, term ${state.term}`;
  const heading = state.leader !== null && !state.health.available ? "This group is unavailable" : leading;
  return (
    <div class="live">
      <section>
        <div class="heading">
          <h1>{isOld ? oldHeadingOf(loaded) : heading}</h1>
          {!isTour && <Button onClick={() => setTour(true)}>Show me around</Button>}
        </div>
        {isOld ? <Freshness of={loaded} /> : <p class="muted finding">{state.health.summary}</p>}
        <div class={isOld ? "outdated" : ""}>
          <Scene state={state} faults={faults} messages={stage.messages} />
        </div>
        <Legend />
      </section>
      <section class="controls">
        {isTour && <Tour state={state} faults={faults} gapMs={writers.group.maxGapMs} close={() => setTour(false)} />}
        <h2>Break something</h2>
        <Problem error={problem} />
        {state.nodes.map((node, at) => (
          <NodeControls key={node.id} node={node} digit={at + 1} fault={faults[node.id]} change={change} />
        ))}
        <p class="muted">
          The keys 1 to {state.nodes.length} stop a node and start it again, here and in the terminal.
        </p>
        {stage.network && <RegionControls nodes={state.nodes} faults={stage.network} change={changeNetwork} />}
      </section>
      <section>
        <div class="heading">
          <h2>Logs</h2>
          <button type="button" class="button" aria-pressed={isSlow} onClick={() => setSlow(!isSlow)}>
            One write a second
          </button>
        </div>
        <LiveLogs state={state} stage={stage} />
        <LabLink />
      </section>
      <section>
        <div class="heading">
          <h2>A client that writes all the time</h2>
          <span class="actions">
            <Button disabled={isSlow} onClick={() => setLoaded(!isLoaded)}>
              {isLoaded ? "Only one client" : `Add ${loadClients} clients`}
            </Button>
            <Button onClick={() => setWriting(!isWriting)}>{isWriting ? "Pause" : "Write"}</Button>
          </span>
        </div>
        <p class="muted">
          Each line is one write in the last {formatDuration(shownMs)}. The highest ones took {fullHeightMs} ms or more.
        </p>
        <Lane title="To the group" writer={writers.group} />
        <Lane title="To one plain Durable Object" writer={writers.plain}>
          <Button onClick={() => attempt(togglePlainObject(session))}>
            {stage.plainObjectStopped ? "Start it" : "Stop it"}
          </Button>
        </Lane>
      </section>
    </div>
  );
}

/** Follows the cluster a few times a second while the page is visible. */
function useStage(session: Session): Loaded<Seen> {
  const last = useRef(0);
  const read = async (): Promise<Seen> => {
    const after = last.current;
    // After a failure the server may have restarted, and then numbers its messages from the start.
    last.current = 0;
    const [state, stage] = await Promise.all([session.admin.status(), readStage(session, after)]);
    last.current = stage.last;
    return { state, stage };
  };
  return useLoaded(read, session.group, () => intervalMs);
}

function useWriters(session: Session, isWriting: boolean): { readonly group: Writer; readonly plain: Writer } {
  const writers = useMemo(() => {
    let count = 0;
    const next = (): string => String((count += 1));
    return {
      group: new Writer((signal) => session.client.delete(absentKey, { signal })),
      plain: new Writer((signal) =>
        session.admin.request("/_durable-raft/plain", { method: "PUT", body: next(), signal }),
      ),
    };
  }, [session]);
  useEffect(() => (isWriting ? writers.group.start() : undefined), [writers, isWriting]);
  useEffect(() => (isWriting ? writers.plain.start() : undefined), [writers, isWriting]);
  return writers;
}

function useKeys(press: (digit: number) => void): void {
  const latest = useRef(press);
  latest.current = press;
  useEffect(() => {
    const listen = ({ key, target, ctrlKey, metaKey, altKey }: KeyboardEvent): void => {
      const isTyping = target instanceof HTMLElement && /^(?:INPUT|TEXTAREA|SELECT)$/.test(target.tagName);
      if (/^[1-9]$/.test(key) && !isTyping && !ctrlKey && !metaKey && !altKey) latest.current(Number(key));
    };
    addEventListener("keydown", listen);
    return () => removeEventListener("keydown", listen);
  }, []);
}

interface ControlOptions {
  readonly node: NodeState;
  readonly digit: number;
  readonly fault: Fault | undefined;
  readonly change: (id: string, fault: Fault) => void;
}

function NodeControls({ node: { id, role }, digit, fault, change }: ControlOptions): VNode | null {
  const words: readonly (readonly [Fault, string, string])[] = [
    ["stopped", "Stop", "Start"],
    ["cut", "Cut off", "Reconnect"],
    ["slow", "Slow down", "Speed up"],
  ];
  return (
    <div class="control">
      <span>
        <kbd>{digit}</kbd> <strong>{id}</strong> {role === "leader" && fault !== "stopped" ? "leads" : ""}
      </span>
      <span class="actions">
        {words.map(([kind, begin, end]) => (
          <Button
            key={kind}
            kind={fault === kind ? "main" : "plain"}
            disabled={fault !== undefined && fault !== kind}
            of={id}
            onClick={() => change(id, kind)}
          >
            {fault === kind ? end : begin}
          </Button>
        ))}
      </span>
    </div>
  );
}

interface LaneOptions {
  readonly title: string;
  readonly writer: Writer;
  readonly children?: preact.ComponentChildren;
}

function Lane({ title, writer, children }: LaneOptions): VNode | null {
  const waitsMs = writer.gapMs;
  const isLate = writer.isRunning && waitsMs > outageMs;
  const message = isLate
    ? `no response for ${formatDuration(Math.round(waitsMs / 100) * 100)}`
    : `longest gap ${formatDuration(Math.round(Math.max(writer.maxGapMs, waitsMs)))}`;
  return (
    <div class="lane">
      <div class="heading">
        <span>
          {title} <span class={isLate ? "late" : "muted"}>{message}</span>
        </span>
        {children}
      </div>
      <Timeline writer={writer} label={`${title}: ${message}`} />
    </div>
  );
}

function Legend(): VNode | null {
  return (
    <ul class="legend">
      <li class="heartbeat">heartbeat</li>
      <li class="entries">entries</li>
      <li class="vote">votes</li>
    </ul>
  );
}
