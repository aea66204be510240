/**
 * The controls with which the visitor acts on nodes, links and messages.
 *
 * The buttons do not change the group themselves. They pass commands of the scenario language, such as `crash S1`, to
 * `act`. That adds them to the plan of the run, so that Back can undo them and a link can replay them.
 */

import type { ComponentChildren, VNode } from "preact";
import { useRef } from "preact/hooks";
import { isMember } from "../../../raft/configuration.ts";
import type { NodeId } from "../../../raft/entry.ts";
import { messageText } from "../engine/wording.ts";
import { hints } from "../run/narration.ts";
import { limits } from "../run/plan.ts";
import type { Run } from "../run/run.ts";
import { MessageFields } from "./fields.tsx";
import { messageClass } from "./ring.tsx";

const delayMs = 2000;

interface ButtonOptions {
  readonly press: () => void;
  readonly isOff?: boolean;
  readonly isPressed?: boolean;
  readonly isMain?: boolean;
  readonly label?: string;
  readonly children: ComponentChildren;
}

/** A disabled button would lose the keyboard's focus, so one that is off only ignores presses. */
export function Button({ press, isOff = false, isPressed, isMain = false, label, children }: ButtonOptions): VNode {
  return (
    <button
      type="button"
      class={isMain ? "main" : ""}
      aria-disabled={isOff}
      aria-pressed={isPressed}
      aria-label={label}
      onClick={() => isOff || press()}
    >
      {children}
    </button>
  );
}

interface ControlOptions {
  readonly run: Run;
  /** Performs commands of the scenario language. */
  readonly act: (...commands: string[]) => void;
}

export interface SelectionOptions extends ControlOptions {
  readonly selected: NodeId;
  readonly select: (id: NodeId) => void;
}

export function NodeActions({ run: { group, requests }, act, id }: ControlOptions & { readonly id: NodeId }): VNode {
  const { role, isVoter } = group.raft(id);
  const isDown = group.isDown(id);
  return (
    <>
      <Button press={() => act(`propose ${id} ${requests.nextName}`)} isOff={isDown}>
        Write
      </Button>
      <Button press={() => act(`read ${id}`)} isOff={isDown}>
        Read
      </Button>
      <Button press={() => act(`campaign ${id}`)} isOff={isDown || role === "leader" || !isVoter}>
        Time out
      </Button>
      <Button press={() => act(`${isDown ? "restart" : "crash"} ${id}`)}>{isDown ? "Restart" : "Crash"}</Button>
    </>
  );
}

/** Lets all running voters time out at once, so each votes for itself. A leader has no timer until it restarts. */
function SplitVote({ run: { group }, act }: ControlOptions): VNode {
  const voters = group.ids.filter((id) => !group.isDown(id) && group.raft(id).isVoter);
  const commands = voters.flatMap((id) => [
    ...(group.raft(id).role === "leader" ? [`crash ${id}`, `restart ${id}`] : []),
    `campaign ${id}`,
  ]);
  const terms = new Set(voters.map((id) => group.raft(id).term));
  return (
    <Button press={() => act("pre-vote off", ...commands)} isOff={voters.length < 2 || terms.size > 1}>
      Split the vote
    </Button>
  );
}

export function NodeControls({ run, act, selected: id, select }: SelectionOptions): VNode {
  const { group } = run;
  const { log, options } = group.raft(id);
  const isDown = group.isDown(id);
  const others = group.ids.filter((other) => other !== id);
  // A node that is down can't pass on the request to remove it.
  const leaders = group.ids.filter((one) => !group.isDown(one) && group.raft(one).role === "leader");
  const [leader] = leaders.toSorted((one, other) => group.raft(other).term - group.raft(one).term);
  const action = (text: string, command: string, isOff = isDown): VNode => (
    <Button press={() => act(command)} isOff={isOff}>
      {text}
    </Button>
  );
  const toggle = (text: string, name: string, isOn: boolean): VNode => (
    <label>
      <input type="checkbox" checked={isOn} onChange={() => act(`${name} ${isOn ? "off" : "on"}`)} /> {text}
    </label>
  );
  return (
    <section class="card" aria-labelledby="takeover">
      <h2 id="takeover">Take over</h2>
      {group.brokenRule !== null && run.plan.atMs !== null && (
        <p class="notice hint">
          <b>To cause the harm yourself:</b> {hints[group.brokenRule]}
        </p>
      )}
      <div class="row" role="group" aria-label="Node">
        <span>Node</span>
        {group.ids.map((one) => (
          <Button key={one} press={() => select(one)} isPressed={one === id}>
            {one}
          </Button>
        ))}
      </div>
      <div class="row" role="group" aria-label={`Actions at ${id}`}>
        <span>At {id}</span>
        <NodeActions run={run} act={act} id={id} />
        {action(
          "Add a member",
          `add-member ${id} S${group.ids.length + 1}`,
          isDown || group.ids.length >= limits.nodes,
        )}
        {action(
          `Remove ${id}`,
          `remove-member ${leader} ${id}`,
          leader === undefined || !isMember(group.raft(leader).configuration, id),
        )}
        {action(
          "Delete applied entries",
          `compact ${id} ${log.appliedIndex}`,
          isDown || log.appliedIndex < log.firstIndex,
        )}
      </div>
      <div class="row" role="group" aria-label={`Links of ${id}`}>
        <span>Cut from</span>
        {others.map((other) => (
          <Button
            key={other}
            label={`Cut ${id} from ${other}`}
            isPressed={group.isCut(id, other)}
            press={() => act(`${group.isCut(id, other) ? "mend" : "cut"} ${id} ${other}`)}
          >
            {other}
          </Button>
        ))}
        {action("All", `cut ${id} ${others.join(" ")}`, others.length === 0)}
        {action("Heal all links", "heal", false)}
      </div>
      <div class="row">
        <span>All nodes</span>
        {toggle("Pre-vote", "pre-vote", options.preVote)}
        {toggle("Check-quorum", "check-quorum", options.checkQuorum)}
        <SplitVote run={run} act={act} />
      </div>
    </section>
  );
}

/** The list changes too fast to pick from while time runs, so entering it pauses. */
export function Messages({ run, act, pause }: ControlOptions & { readonly pause: () => void }): VNode {
  const list = useRef<HTMLUListElement>(null);
  const { flights } = run.group;
  const remove = (command: string): void => {
    // The pressed button goes with its message.
    list.current?.focus();
    act(command);
  };
  return (
    <section class="card" aria-labelledby="flights">
      <h2 id="flights">Messages in flight</h2>
      <ul class="flights" ref={list} tabIndex={0} aria-labelledby="flights" onFocusIn={pause}>
        {flights.length === 0 && <li class="muted">None at the moment.</li>}
        {flights.map(({ number, message, dueMs }) => (
          <li key={number}>
            <details>
              <summary>
                <code class={messageClass(message)}>{messageText(message)}</code>
              </summary>
              <MessageFields message={message} />
            </details>
            <small>in {((dueMs - run.group.nowMs) / 1000).toFixed(1)} s</small>
            <Button press={() => remove(`deliver ${number}`)}>Deliver</Button>
            <Button press={() => act(`delay ${number} ${delayMs}`)}>Delay</Button>
            <Button press={() => remove(`drop ${number}`)}>Drop</Button>
          </li>
        ))}
      </ul>
    </section>
  );
}
