/** A guided tour of the live view, in which each step ends when the user has done what it asks, or presses a button. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { GroupState } from "../../../client/index.ts";
import { formatDuration } from "../../../support/format.ts";
import { Button } from "../parts.tsx";
import type { Fault } from "./stage.ts";

interface TourOptions {
  readonly state: GroupState;
  readonly faults: Readonly<Record<string, Fault>>;
  /** The longest time without an acknowledged write since the user caused the last fault. */
  readonly gapMs: number;
  readonly close: () => void;
}

export function Tour({ state, faults, gapMs, close }: TourOptions): VNode | null {
  const [step, setStep] = useState(0);
  const [stopped, setStopped] = useState<string | null>(null);
  /** The leader that the tour has asked the user to stop. */
  const [first, setFirst] = useState<string | null>(null);
  const leader = state.leader ?? "the leader";
  const someoneStopped = Object.entries(faults).find(([, fault]) => fault === "stopped")?.[0];
  if (step === 2 && someoneStopped === undefined && state.leader !== null && first !== state.leader) {
    setFirst(state.leader);
  }
  if (step === 2 && someoneStopped !== undefined) {
    setStopped(someoneStopped);
    setStep(3);
  }
  const wasLeader = stopped === first;
  if (step === 3 && !wasLeader && someoneStopped === undefined) setStep(2);
  const hasSuccessor = state.leader !== null && state.leader !== stopped && gapMs > 0;
  if (step === 4 && someoneStopped === undefined) setStep(5);
  const steps = [
    <p key="0">
      These {state.nodes.length} nodes are Durable Objects, and each has a copy of all data. One of them leads: {leader}
      . Its messages, the moving dots, tell the others that it is still there.
    </p>,
    <p key="1">
      A client writes below, and each line is one write. The leader sends it to the others. As soon as a majority has
      stored it, it can no longer be lost, and the client gets its response.
    </p>,
    <p key="2">
      Now stop {leader}: with its button, or its number on the keyboard. Watch the nodes and the line of the client.
    </p>,
    <p key="3">
      {!wasLeader ? (
        <>
          {stopped} is down. It did not lead, so the others are a majority and the client did not have to wait. Start
          it, and stop {leader}: then the others have to agree on a new leader.
        </>
      ) : hasSuccessor ? (
        <>
          {stopped} is down. The others stopped hearing from it and elected {state.leader}. Each election begins a new
          term, now number {state.term}. The client had to wait for {formatDuration(Math.round(gapMs))}, and nothing
          that it had written is lost.
        </>
      ) : (
        <>{stopped} is down. The others no longer hear from it, and one of them asks for votes…</>
      )}
    </p>,
    <p key="4">Start {stopped} again. Its log is behind, so it gets what it missed, and follows the new leader.</p>,
    <p key="5">
      That is all. Stop two nodes if you like: without a majority nothing is written, and nothing is lost either. Then
      stop the plain object, and see who is there to take over.
    </p>,
  ];
  const isWaiting = step === 2 || step === 4 || (step === 3 && !wasLeader);
  return (
    <div class="tour" role="status">
      <p class="muted">
        {step + 1} of {steps.length}
      </p>
      {steps[step]}
      <div class="actions start">
        {!isWaiting && step < steps.length - 1 && (
          <Button kind="main" onClick={() => setStep(step + 1)}>
            Next
          </Button>
        )}
        <Button onClick={close}>{step === steps.length - 1 ? "Done" : "Leave the tour"}</Button>
      </div>
    </div>
  );
}
