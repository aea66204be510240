/**
 * Lays out the laboratory, with the controls for its story and its time.
 *
 * A `Plan` describes both the story and the visitor's actions, so a control changes the run by computing another plan
 * and showing it.
 */

import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { BrokenRule } from "../engine/broken-rules.ts";
import { type Plan, startOf, withFreePlay } from "../run/plan.ts";
import type { Story } from "../run/story.ts";
import { type Playback, usePlayback } from "./playback.ts";
import { Stage } from "./stage.tsx";
import { Clients, GroupLogs, Verdict } from "./state.tsx";
import { Button, Messages, NodeControls } from "./takeover.tsx";
import { Glossary, openGlossary } from "./glossary.tsx";

const ruleNames: Readonly<Record<BrokenRule, string>> = {
  "count-replicas": "Commit by counting replicas",
  "outdated-log": "Vote for an outdated log",
  "forget-vote": "Forget the vote in a restart",
  "local-read": "Read without a majority",
};

const speeds = [0.1, 0.25, 0.5, 1, 2, 5];

export function Laboratory({ stories }: { readonly stories: readonly Story[] }): VNode {
  const playback = usePlayback(stories);
  const { run, scene, notice, isPlaying, show, setPlaying } = playback;
  const [choice, select] = useState("");
  const selected = run.group.ids.includes(choice) ? choice : (run.group.ids[0] ?? "");
  const { shows } = run;
  const act = (...commands: string[]): void => show(run.with(...commands));
  const jump = (plan: Plan | null, reason?: string): void => {
    setPlaying(false);
    if (plan !== null) show(plan, reason);
  };

  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      const { key, target, altKey, metaKey } = event;
      if (altKey || metaKey || (target instanceof Element && target.matches("[type=range], pre"))) return;
      if (key !== "ArrowRight" && key !== "ArrowLeft") return;
      // Otherwise the key would also change the choice of a focused drop-down list. The up and down arrows still do
      // that.
      event.preventDefault();
      jump(key === "ArrowRight" ? run.next : run.previous);
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, [run]);

  return (
    <>
      <header>
        <h1>
          Raft laboratory <small>how servers agree, on durable-raft's code</small>
        </h1>
        <Choices stories={stories} playback={playback} jump={jump} />
        <Button press={openGlossary}>Glossary</Button>
      </header>
      <main>
        {notice !== "" && (
          <p class="notice" role="alert">
            {notice}
          </p>
        )}
        <section class="card teller" aria-label="Story">
          <Chapters stories={stories} playback={playback} jump={jump} />
          <p class="sentence" aria-live={isPlaying ? "off" : "polite"}>
            {run.sentence.split("*").map((part, at) => (at % 2 === 0 ? part : <dfn key={at}>{part}</dfn>))}
          </p>
          {run.plan.atMs !== null && (
            <p class="last-message">
              {!isPlaying && "Paused: Play lets time run, and Next goes to the next event. "}
              {run.lastMessage !== "" && `Last message: ${run.lastMessage}`}
            </p>
          )}
          <Transport stories={stories} playback={playback} jump={jump} />
        </section>
        <Stage run={run} scene={scene} act={act} selected={selected} select={select} />
        {shows("log") && (
          <section class="card record" aria-label="Logs">
            <GroupLogs scene={scene} shows={shows} selected={choice} />
            {shows("take over") && <Verdict scene={scene} />}
            {shows("commit") && <Clients scene={scene} />}
          </section>
        )}
        {shows("take over") && (
          <>
            <NodeControls run={run} act={act} selected={selected} select={select} />
            <Messages run={run} act={act} pause={() => setPlaying(false)} />
            <details class="card trace">
              <summary>{run.plan.atMs === null ? "Every message of this step" : "The latest messages"}</summary>
              <pre tabIndex={0}>{run.lines.join("\n") || "None. Heartbeats are left out."}</pre>
            </details>
          </>
        )}
        <Glossary isOpen={shows("take over")} />
      </main>
    </>
  );
}

interface PartOptions {
  readonly stories: readonly Story[];
  readonly playback: Playback;
  /** Pauses, and shows the plan. */
  readonly jump: (plan: Plan | null, notice?: string) => void;
}

function Choices({ stories, playback, jump }: PartOptions): VNode {
  const { run, show, setPlaying } = playback;
  const { plan, story } = run;
  const choose = (id: string): void => {
    const isFree = stories.every((one) => one.id !== id);
    show(startOf(id, isFree ? Math.ceil(Math.random() * 9999) : 1));
    setPlaying(isFree);
  };
  // Each story has captions for at most one broken rule. If the visitor breaks another one during a story, the page
  // changes to the story that shows the damage of that rule.
  const breakRule = (name: string): void => {
    const home = stories.find(({ rule }) => rule === name);
    if (plan.atMs !== null || !stories.includes(story)) show(run.with(`break-rule ${name}`));
    else if (home === undefined || home === story) jump({ ...plan, isBroken: home === story, actions: [] });
    else {
      const notice = `The story has changed to “${home.title}”, which needs this rule.`;
      jump({ ...startOf(home.id), isBroken: true }, notice);
    }
  };
  return (
    <>
      <label>
        <span>Story</span>
        <select value={story.id} onChange={({ currentTarget }) => choose(currentTarget.value)}>
          {withFreePlay(stories, 1).map(({ id, title }) => (
            <option key={id} value={id}>
              {title}
            </option>
          ))}
        </select>
      </label>
      <label>
        <span>Break a rule</span>
        <select
          class={run.group.brokenRule === null ? "" : "broken"}
          value={run.group.brokenRule ?? "none"}
          onChange={({ currentTarget }) => breakRule(currentTarget.value)}
        >
          <option value="none">Keep all rules</option>
          {Object.entries(ruleNames).map(([rule, name]) => (
            <option key={rule} value={rule}>
              {name}
            </option>
          ))}
        </select>
      </label>
    </>
  );
}

function Chapters({ playback: { run }, jump }: PartOptions): VNode | null {
  const { plan, story } = run;
  const current = story.steps[plan.step]?.chapter ?? "";
  if (current === "" || plan.atMs !== null) return null;
  return (
    <nav class="chapters" aria-label="Chapters">
      {story.steps.map(
        ({ chapter }, step) =>
          chapter !== story.steps[step - 1]?.chapter && (
            <button
              key={chapter}
              type="button"
              aria-current={chapter === current}
              onClick={() => jump({ ...plan, step, actions: [] })}
            >
              {chapter}
            </button>
          ),
      )}
    </nav>
  );
}

function Transport({ stories, playback, jump }: PartOptions): VNode {
  const { run, isPlaying, speed, replay, setPlaying, setSpeed } = playback;
  const { plan, story } = run;
  const { atMs, step } = plan;
  const hasSteps = story.steps.length > 1;
  const isTold = atMs === null && hasSteps;
  // The slider keeps its length while the visitor goes back in time.
  const reachedMs = useRef(0);
  reachedMs.current = atMs === null ? 0 : Math.max(reachedMs.current, atMs, plan.actions.at(-1)?.atMs ?? 0);
  const slide = (to: number): void => jump(isTold ? { ...plan, step: to, actions: [] } : { ...plan, atMs: to });
  const position = isTold ? `${step + 1} of ${story.steps.length}` : `${((atMs ?? 0) / 1000).toFixed(1)} s`;
  const isAtEnd = isTold && run.next === null;
  const following = stories[stories.indexOf(story) + 1];
  const row = useRef<HTMLDivElement>(null);
  // Such a button disappears when it is pressed, so Next gets the focus.
  const leave = (to: Plan): void => {
    row.current?.querySelectorAll("button")[1]?.focus();
    jump(to);
  };
  return (
    <div class="row transport" ref={row}>
      <Button press={() => jump(run.previous)} isOff={run.previous === null}>
        Back
      </Button>
      <Button press={() => jump(run.next)} isOff={run.next === null} isMain={isTold}>
        Next
      </Button>
      <input
        type="range"
        aria-label={isTold ? "Step" : "Time"}
        aria-valuetext={position}
        max={isTold ? story.steps.length - 1 : reachedMs.current}
        step={isTold ? 1 : 100}
        value={isTold ? step : (atMs ?? 0)}
        onInput={({ currentTarget }) => slide(currentTarget.valueAsNumber)}
      />
      <span class="position">{position}</span>
      {isTold && (
        <Button press={replay} isOff={(run.film?.durationMs ?? 0) === 0}>
          Replay
        </Button>
      )}
      {isAtEnd && story.rule !== null && !plan.isBroken && (
        <Button press={() => leave({ ...startOf(story.id), isBroken: true })} isMain>
          Again, but {ruleNames[story.rule].toLowerCase()}
        </Button>
      )}
      {isAtEnd && following !== undefined && <Button press={() => leave(startOf(following.id))}>Next story</Button>}
      {hasSteps && !isTold && <Button press={() => leave({ ...plan, atMs: null })}>Return to the story</Button>}
      <Button press={() => setPlaying(!isPlaying)} isMain={!isTold}>
        {isPlaying ? "Pause" : isTold ? "Run freely" : "Play"}
      </Button>
      <label>
        <span>Speed</span>{" "}
        <select value={speed} onChange={({ currentTarget }) => setSpeed(Number(currentTarget.value))}>
          {speeds.map((one) => (
            <option key={one} value={one}>
              {one}×
            </option>
          ))}
        </select>
      </label>
    </div>
  );
}
