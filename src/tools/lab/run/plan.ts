/**
 * Describes a run so completely that a link can replay it.
 *
 * A run of the laboratory first plays a story, a scripted scenario, up to some step. The visitor can then take over:
 * time runs, and each action is recorded with its time. The Raft core is deterministic, so the story, the step and
 * those actions reproduce the whole state. Free play is a story of one step that only creates a group.
 */

import { packageVersion } from "../../../node/protocol/version.ts";
import { freePlay, type Story } from "./story.ts";

export interface Action {
  /** The time since the takeover. */
  readonly atMs: number;
  /** A command of the scenario language. */
  readonly command: string;
}

export interface Plan {
  readonly story: string;
  /** The seed for the random timeouts and delays of free play. The other stories have their own seeds. */
  readonly seed: number;
  /**
   * A story can demonstrate one rule of Raft. This is true if the nodes deliberately break that rule from the start.
   */
  readonly isBroken: boolean;
  /** The last step of the story that is played, from 0. */
  readonly step: number;
  /** The time since the visitor took over at that step; null if the story is still in charge. */
  readonly atMs: number | null;
  /** In the order of their times. Those after `atMs` have not happened yet. */
  readonly actions: readonly Action[];
}

/** Going back replays the run from its start, so these limits keep that quick. */
export const limits = { runMs: 600_000, actions: 500, nodes: 9 } as const;

const freeSizes = [3, 5];

export function startOf(story: string, seed = 1): Plan {
  return { story, seed, isBroken: false, step: 0, atMs: null, actions: [] };
}

/** Returns the given stories, followed by a story of free play for each size of group. */
export function withFreePlay(stories: readonly Story[], seed: number): readonly Story[] {
  return [...stories, ...freeSizes.map((size) => freePlay(size, seed))];
}

/** Returns the part of the page's address behind `#`. */
export function linkOf({ story, seed, isBroken, step, atMs, actions }: Plan): string {
  const fields = new URLSearchParams({ v: packageVersion, story, scene: String(step + 1) });
  if (seed !== 1) fields.set("seed", String(seed));
  if (isBroken) fields.set("broken", "1");
  if (atMs !== null) fields.set("at", String(atMs));
  if (actions.length > 0) fields.set("do", actions.map((action) => `${action.atMs} ${action.command}`).join("."));
  return fields.toString();
}

/**
 * The forms of the actions that a link may contain. A link is untrusted input, so it may hold only what the page's
 * controls can do.
 */
const actionForms = [
  /^(?:campaign|crash|restart|read) \w{1,3}$/,
  /^(?:propose|add-member|remove-member) \w{1,3} \w{1,4}$/,
  /^compact \w{1,3} \d+$/,
  /^(?:cut|mend)(?: \w{1,3})+$/,
  /^heal$/,
  /^(?:deliver|drop) \d+$/,
  /^delay \d+ \d{1,6}$/,
  /^(?:pre-vote|check-quorum) (?:on|off)$/,
  /^break-rule [\w-]+$/,
];

/** Reads a link, and returns the release that has written it too. Throws an `Error` that names what is wrong. */
export function planOf(link: string): { readonly plan: Plan; readonly version: string } {
  const fields = new URLSearchParams(link);
  const actions = (fields.get("do")?.split(".") ?? []).map(actionOf);
  if (actions.length > limits.actions) throw new Error(`it has more than ${limits.actions} actions`);
  if (actions.some(({ atMs }, at) => atMs < (actions[at - 1]?.atMs ?? 0))) {
    throw new Error("its actions are not in the order of their times");
  }
  const at = fields.get("at");
  const plan = {
    story: fields.get("story") ?? "",
    seed: wholeNumber("seed", fields.get("seed") ?? "1", 2 ** 32),
    isBroken: fields.get("broken") === "1",
    step: wholeNumber("step", fields.get("scene") ?? "1", 1000) - 1,
    atMs: at === null ? null : wholeNumber("time", at, limits.runMs),
    actions,
  };
  return { plan, version: fields.get("v") ?? packageVersion };
}

function actionOf(text: string): Action {
  const [time = "", ...words] = text.split(" ");
  const command = words.join(" ");
  if (!actionForms.some((form) => form.test(command))) throw new Error(`"${text}" is not an action`);
  return { atMs: wholeNumber("time", time, limits.runMs), command };
}

function wholeNumber(name: string, text: string, max: number): number {
  if (/^\d+$/.test(text) && Number(text) <= max) return Number(text);
  throw new Error(`its ${name} must be a whole number up to ${max}, but is "${text}"`);
}
