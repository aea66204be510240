/**
 * Keeps the page's run in step with its address and, during play, with the clock.
 *
 * The run's `Plan` is stored in the fragment of the address, so that a link replays it.
 */

import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { packageVersion } from "../../../node/protocol/version.ts";
import { limits, linkOf, type Plan, planOf, startOf } from "../run/plan.ts";
import { Run } from "../run/run.ts";
import type { Scene } from "../run/scene.ts";
import type { Story } from "../run/story.ts";

export interface Playback {
  readonly run: Run;
  /** Why the page does not show or do what was asked; empty otherwise. */
  readonly notice: string;
  /** The state of the run, or an earlier moment while the film of a step plays. */
  readonly scene: Scene;
  readonly isPlaying: boolean;
  readonly speed: number;
  /** Shows another plan. If the page is playing, it keeps playing. */
  readonly show: (plan: Plan, notice?: string) => void;
  /** Plays the film of the step from its start. */
  readonly replay: () => void;
  readonly setPlaying: (isPlaying: boolean) => void;
  readonly setSpeed: (speed: number) => void;
}

interface Shown {
  readonly run: Run;
  readonly notice: string;
  readonly isFromAddress?: boolean;
}

/** A hidden tab gets no frames, and its run should not jump when it is shown again. */
const maxFrameMs = 100;
/** Browsers limit how often a page may change its address. */
const addressEveryMs = 500;

export function usePlayback(stories: readonly Story[]): Playback {
  const [shown, setShown] = useState(() => fromAddress(stories));
  const [isPlaying, setPlaying] = useState(false);
  const [speed, setSpeed] = useState(1);
  const [filmMs, setFilmMs] = useState<number | null>(null);
  // An animation frame and a click can both come before the next render, so each reads the newest state from this ref.
  const latest = useRef(shown);
  const update = (next: Shown): void => {
    setFilmMs(null);
    latest.current = next;
    setShown(next);
  };

  const show = (plan: Plan, notice = ""): void => {
    const { run } = latest.current;
    if (plan.actions.length > limits.actions) {
      update({ run, notice: `A run has at most ${limits.actions} actions. Go back, or choose a story.` });
      return;
    }
    // The browser's Back returns to the story before.
    if (plan.story !== run.plan.story) history.pushState(null, "", `#${linkOf(plan)}`);
    const isOver = plan.atMs === limits.runMs;
    if (isOver) setPlaying(false);
    update({
      run: run.to(stories, plan),
      notice: isOver ? "A run ends after ten minutes. Go back, or choose a story." : notice,
    });
    const isNextStep = plan.story === run.plan.story && plan.step === run.plan.step + 1;
    if (isNextStep && !matchMedia("(prefers-reduced-motion: reduce)").matches) setFilmMs(0);
  };

  useEffect(() => {
    const follow = (): void => {
      setPlaying(false);
      update(fromAddress(stories));
    };
    addEventListener("hashchange", follow);
    return () => removeEventListener("hashchange", follow);
  }, []);

  const writeAddress = (): void => history.replaceState(null, "", `#${linkOf(latest.current.run.plan)}`);
  useLayoutEffect(() => {
    // A link that can't be replayed stays, so that the visitor can correct it.
    if (!isPlaying && !shown.isFromAddress) writeAddress();
  }, [shown, isPlaying]);

  // This is a layout effect, because a plain effect is cleaned up only after the next frame, and that frame would
  // advance a paused run.
  useLayoutEffect(() => {
    if (!isPlaying) return;
    const stop = eachFrame(speed, (passedMs) => {
      const { plan } = latest.current.run;
      show({ ...plan, atMs: Math.min((plan.atMs ?? 0) + Math.round(passedMs), limits.runMs) });
    });
    const timer = setInterval(writeAddress, addressEveryMs);
    return () => {
      stop();
      clearInterval(timer);
    };
  }, [isPlaying, speed]);

  const { film } = shown.run;
  const moment = film !== null && filmMs !== null && filmMs < film.durationMs ? film.at(filmMs) : null;
  const isMoving = moment !== null;
  useLayoutEffect(() => {
    if (!isMoving) return;
    return eachFrame(speed, (passedMs) => setFilmMs((atMs) => (atMs === null ? null : atMs + passedMs)));
  }, [isMoving, speed]);

  const replay = (): void => setFilmMs(0);
  return { ...shown, scene: moment ?? shown.run.scene, isPlaying, speed, show, replay, setPlaying, setSpeed };
}

/** Calls `advance` before each frame, until the returned function is called. */
function eachFrame(speed: number, advance: (passedMs: number) => void): () => void {
  let lastMs = performance.now();
  let frame = requestAnimationFrame(function next() {
    const passedMs = Math.min(performance.now() - lastMs, maxFrameMs) * speed;
    lastMs = performance.now();
    frame = requestAnimationFrame(next);
    advance(passedMs);
  });
  return () => cancelAnimationFrame(frame);
}

function fromAddress(stories: readonly Story[]): Shown {
  const first = (): Run => new Run(stories, startOf(stories[0]?.id ?? ""));
  if (location.hash.length <= 1) return { run: first(), notice: "", isFromAddress: true };
  try {
    const { plan, version } = planOf(location.hash.slice(1));
    // Actions that lie ahead would otherwise fail only when their time comes.
    void new Run(stories, { ...plan, atMs: plan.actions.at(-1)?.atMs ?? null });
    const notice = `This link was made with release ${version}, and this page is ${packageVersion}, so the run may differ.`;
    return { run: new Run(stories, plan), notice: version === packageVersion ? "" : notice, isFromAddress: true };
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return { run: first(), notice: `This link can't be replayed: ${reason}.`, isFromAddress: true };
  }
}
