/**
 * The live cluster: watch it, stop a node while a client writes, and see the gap that the client felt.
 *
 * Only a cluster on this machine has this view, because it needs the emulator's routes for messages and faults
 * (`stage.ts`). The page itself is the client: one `Writer` writes to the group all the time, and another to a plain
 * Durable Object without replication, for comparison. A gap is a time in which a writer gets no write acknowledged.
 */

import type { VNode } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import type { GroupState, NodeState } from "../../client/index.ts";
import { formatDuration } from "../../support/format.ts";
import { LabLink } from "../lab-link.tsx";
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
  type SeenMessage,
  type StageState,
  togglePlainObject,
} from "./stage.ts";
import { fullHeightMs, shownMs, Timeline } from "./timeline.tsx";
import { Tour } from "./tour.tsx";
import { absentKey, Writer } from "./writer.ts";

const intervalMs = 200;

interface Seen {
  readonly state: GroupState;
  readonly stage: StageState;
}

export function LiveView({ session, hasTour }: { readonly session: Session; readonly hasTour: boolean }): VNode | null {
  const { seen, error, messages } = useStage(session);
  const [isWriting, setWriting] = useState(true);
  const writers = useWriters(session, isWriting);
  const [isLoaded, setLoaded] = useState(false);
  const [isSlow, setSlow] = useState(false);
  writers.group.isSlow = isSlow;
  useLoad(session, isLoaded && isWriting && !isSlow);
  const [isTour, setTour] = useState(hasTour);
  const faults = seen?.stage.faults ?? {};
  const change = (id: string, fault: Fault): void => {
    writers.group.resetGaps();
    void setFault(session, id, faults[id] === fault ? null : fault);
  };
  const changeNetwork = (network: NetworkFaults): void => {
    writers.group.resetGaps();
    void setNetworkFaults(session, network);
  };
  useKeys((digit) => {
    const node = seen?.state.nodes[digit - 1];
    if (node !== undefined) change(node.id, "stopped");
  });
  if (seen === undefined) return error === undefined ? <Waiting rows={8} /> : <Problem error={error} />;
  const { state, stage } = seen;
  return (
    <div class="live">
      <section>
        <div class="heading">
          <h1>{state.leader === null ? "No leader" : `${state.leader} leads, term ${state.term}`}</h1>
          {!isTour && <Button onClick={() => setTour(true)}>Show me around</Button>}
        </div>
        <p class="muted finding">{state.health.summary}</p>
        <Scene state={state} faults={faults} messages={messages} />
        <Legend />
      </section>
      <section class="controls">
        {isTour && <Tour state={state} faults={faults} gapMs={writers.group.maxGapMs} close={() => setTour(false)} />}
        <h2>Break something</h2>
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
          <Button onClick={() => togglePlainObject(session)}>
            {stage.plainObjectStopped ? "Start it" : "Stop it"}
          </Button>
        </Lane>
      </section>
    </div>
  );
}

/** Follows the cluster a few times a second while the page is visible. */
function useStage(session: Session): {
  readonly seen: Seen | undefined;
  readonly error: unknown;
  readonly messages: readonly SeenMessage[];
} {
  const [seen, setSeen] = useState<Seen>();
  const [problem, setProblem] = useState<unknown>();
  useEffect(() => {
    const end = new AbortController();
    let last = 0;
    const poll = async (): Promise<void> => {
      try {
        const [state, stage] = await Promise.all([session.admin.status(), readStage(session, last)]);
        ({ last } = stage);
        if (!end.signal.aborted) setSeen({ state, stage });
        setProblem(undefined);
      } catch (error) {
        setProblem(error);
      }
    };
    const run = async (): Promise<void> => {
      while (!end.signal.aborted) {
        if (document.visibilityState === "visible") await poll();
        await new Promise((resolve) => setTimeout(resolve, intervalMs));
      }
    };
    void run();
    return () => end.abort();
  }, [session]);
  return { seen, error: problem, messages: seen?.stage.messages ?? none };
}

const none: readonly SeenMessage[] = [];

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
  }, [session, isWriting]);
  useEffect(() => {
    if (!isWriting) return undefined;
    void writers.group.run();
    void writers.plain.run();
    return () => {
      writers.group.stop();
      writers.plain.stop();
    };
  }, [writers]);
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
  const message =
    waitsMs > 1000
      ? `no response for ${formatDuration(Math.round(waitsMs / 100) * 100)}`
      : `longest gap ${formatDuration(Math.round(writer.maxGapMs))}`;
  return (
    <div class="lane">
      <div class="heading">
        <span>
          {title} <span class={waitsMs > 1000 ? "late" : "muted"}>{message}</span>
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
