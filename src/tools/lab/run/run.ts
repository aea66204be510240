/**
 * Plays a plan on a group of cores, and keeps what the page shows of it.
 *
 * The state is a function of the plan alone. A run can only go forward, so going back starts a new one.
 */

import { Candidate } from "../../../raft/candidate.ts";
import type { Proposal } from "../../../raft/core.ts";
import type { NodeId } from "../../../raft/entry.ts";
import type { Message, RequestVote } from "../../../raft/message.ts";
import type { Violation } from "../checks/violation.ts";
import { perform, wordsOf } from "../engine/commands.ts";
import { type Audience, type Look, ScenarioGroup } from "../engine/scenario-group.ts";
import { Trace } from "../engine/trace.ts";
import { messageText } from "../engine/wording.ts";
import { Film } from "./film.ts";
import { actionSentence, changeSentence, refusalSentence, refusedVoteSentence, writeSentence } from "./narration.ts";
import { type Action, limits, type Plan, withFreePlay } from "./plan.ts";
import { Requests } from "./requests.ts";
import { groupScene, type Scene } from "./scene.ts";
import { newWordsOf, type Story } from "./story.ts";

const keptLines = 60;
/** How long the picture marks a lost message once time runs. */
const lossShownMs = 600;
/** The animation of a step pauses after these commands, because they change the picture without a message. */
const suddenCommands = new Set(["crash", "restart", "campaign", "partition", "heal"]);
const suddenRestMs = 500;

export class Run implements Audience {
  readonly story: Story;
  readonly group: ScenarioGroup = new ScenarioGroup(this);
  requests = new Requests();
  /** The animation of the last step's events; null for the first step, and after a takeover. */
  film: Film | null = null;
  /** The first violation of each property. */
  readonly violations: Violation[] = [];
  plan: Plan;
  sentence = "";
  /** The last message that has arrived or was lost, in words. */
  lastMessage = "";
  /** The trace of the last step, or after a takeover its latest lines. */
  lines: readonly string[] = [];
  private losses: { readonly message: Message; readonly atMs: number }[] = [];
  private command = "";
  /** The message that a node is handling. */
  private arriving: Message | null = null;
  private readonly campaigns = new Map<NodeId, Candidate>();
  private readonly trace = new Trace();
  private readonly takeoverMs: number;
  private readonly performed: Action[] = [];
  /** The times at which something has happened, on the group's clock. */
  private readonly eventTimes = new Set<number>();

  /** Throws an `Error` if the plan can't be played. */
  constructor(stories: readonly Story[], plan: Plan) {
    const story = withFreePlay(stories, plan.seed).find(({ id }) => id === plan.story);
    if (story === undefined) throw new Error(`there is no story "${plan.story}"`);
    const step = story.steps[plan.step];
    if (step === undefined) throw new Error(`the story has no step ${plan.step + 1}`);
    this.story = story;
    this.plan = { ...plan, atMs: null };
    this.group.brokenRule = plan.isBroken ? story.rule : null;
    for (const [at, { commands }] of story.steps.slice(0, plan.step + 1).entries()) {
      this.losses = [];
      if (at === plan.step && at > 0 && plan.atMs === null) this.film = new Film(this.scene);
      for (const { command, input } of commands) if (command !== null) this.perform(command, input.join(" "));
      this.lines = this.trace.take();
    }
    this.sentence = (plan.isBroken ? step.brokenCaption : null) ?? step.caption;
    this.takeoverMs = this.group.nowMs;
    this.advance(plan);
  }

  /** Returns the run of another plan: this one if the plan only continues it, else a new one. */
  to(stories: readonly Story[], plan: Plan): Run {
    if (!this.isContinuedBy(plan)) return new Run(stories, plan);
    this.advance(plan);
    return this;
  }

  /** The plan of the next step or event; null at the end. */
  get next(): Plan | null {
    const { plan } = this;
    if (plan.atMs === null && this.story.steps.length > 1) {
      return plan.step + 1 < this.story.steps.length ? { ...plan, step: plan.step + 1, actions: [] } : null;
    }
    const actionMs = plan.actions[this.performed.length]?.atMs ?? Number.POSITIVE_INFINITY;
    const atMs = Math.min(this.group.nextEventMs - this.takeoverMs, actionMs);
    return atMs <= limits.runMs ? { ...plan, atMs } : null;
  }

  /** The plan before the last step, event or action; null at the start. */
  get previous(): Plan | null {
    const { plan, performed } = this;
    if (plan.atMs === null) return plan.step > 0 ? { ...plan, step: plan.step - 1, actions: [] } : null;
    if (performed.at(-1)?.atMs === plan.atMs) return { ...plan, actions: performed.slice(0, -1) };
    if (plan.atMs === 0) return { ...plan, atMs: null };
    const earlierMs = [...this.eventTimes].findLast((atMs) => atMs < this.group.nowMs) ?? 0;
    return { ...plan, atMs: Math.max(0, earlierMs - this.takeoverMs) };
  }

  /**
   * Returns the plan in which the visitor performs these commands now. They replace the actions that had been planned
   * for later.
   */
  with(...commands: string[]): Plan {
    const atMs = this.plan.atMs ?? 0;
    return { ...this.plan, atMs, actions: [...this.performed, ...commands.map((command) => ({ atMs, command }))] };
  }

  get scene(): Scene {
    return {
      ...groupScene(this.group, this.campaigns),
      losses: this.lostMessages,
      requests: this.requests.all.map((request) => ({ ...request })),
      violations: [...this.violations],
    };
  }

  /**
   * Whether the picture may show the concept with this name, such as "log". An introductory story, called a lesson,
   * hides a concept until one of its captions has introduced the word.
   */
  readonly shows = (word: string): boolean => {
    const { story, plan } = this;
    if (!story.isLesson || plan.atMs !== null) return true;
    const known = story.steps.slice(0, plan.step + 1).flatMap(({ caption }) => newWordsOf(caption));
    return known.some((one) => one.startsWith(word));
  };

  /** The messages that were lost in the last step of the story, or a moment ago. */
  get lostMessages(): readonly Message[] {
    const isShown = (atMs: number): boolean => this.plan.atMs === null || this.group.nowMs - atMs < lossShownMs;
    return this.losses.filter(({ atMs }) => isShown(atMs)).map(({ message }) => message);
  }

  delivered(message: Message): void {
    if (!isHeartbeat(message)) this.trace.delivered(message);
    this.lastMessage = messageText(message);
    this.arriving = message;
  }

  lost(message: Message, reason: string): void {
    if (!isHeartbeat(message)) this.trace.lost(message, reason);
    this.lastMessage = `${messageText(message)} (lost: ${reason})`;
    this.eventTimes.add(this.group.nowMs);
    this.losses = [...this.losses.slice(-keptLines), { message, atMs: this.group.nowMs }];
    this.film?.add(this.scene, message);
  }

  changed(id: NodeId, before: Look, after: Look): void {
    this.trace.changed(id, before, after);
    this.eventTimes.add(this.group.nowMs);
    const { arriving } = this;
    this.arriving = null;
    const { current } = this.group.raft(id);
    if (current instanceof Candidate) this.campaigns.set(id, current);
    // A restart turns any role into a follower, which is no decision of the node.
    const change = this.command.startsWith("restart") ? null : changeSentence(id, before, after);
    const refusal = arriving?.type === "requestVote" ? this.refusalOf(arriving, after) : null;
    this.sentence = [refusal, change].filter((one) => one !== null).join(" ") || this.sentence;
    this.requests.update(this.group, id);
    if (after.role === "leader" && before.role !== "leader") this.requests.findLosses(this.group);
    this.film?.add(this.scene, arriving);
  }

  proposed(id: NodeId, text: string, proposal: Proposal): void {
    this.trace.proposed(id, text, proposal);
    if (proposal.accepted) this.requests.write(id, text, proposal.index);
    else if (this.command.startsWith("propose ")) this.requests.refuse(id, `Write ${text}`);
    const [asked = id] = wordsOf(this.command).plain;
    this.sentence = proposal.accepted ? writeSentence(id, asked, text) : refusalSentence(id, text, proposal.reason);
  }

  readStarted(id: NodeId, context: number | null): void {
    if (context === null) this.sentence = `${id} refuses the read, because it knows no leader.`;
    else this.requests.read(this.group, id, context);
  }

  violated(violation: Violation): void {
    if (this.violations.every(({ rule }) => rule !== violation.rule)) this.violations.push(violation);
  }

  /** Says why the node has not granted the request that it has just handled. Returns null if it has granted it. */
  private refusalOf(request: RequestVote, voter: Look): string | null {
    const reply = this.group.flights
      .map(({ message }) => message)
      .filter((message) => message.type === "voteReply")
      .findLast(
        ({ from, to, requestId }) => from === request.to && to === request.from && requestId === request.requestId,
      );
    if (reply?.granted === true) return null;
    const isUpToDate = this.group.raft(request.to).log.isUpToDate(request.lastLogIndex, request.lastLogTerm);
    return refusedVoteSentence(request, voter, isUpToDate, reply === undefined);
  }

  private isContinuedBy({ story, seed, isBroken, step, atMs, actions }: Plan): boolean {
    const { plan, performed } = this;
    if (story !== plan.story || seed !== plan.seed || isBroken !== plan.isBroken || step !== plan.step) return false;
    const nextMs = Math.min(atMs ?? -1, actions[performed.length]?.atMs ?? Number.POSITIVE_INFINITY);
    return nextMs >= (plan.atMs ?? 0) && performed.every((action, at) => action === actions[at]);
  }

  private advance(plan: Plan): void {
    const { atMs } = plan;
    if (this.plan.atMs === null && atMs !== null) this.sentence = "From here on the nodes follow their own timers.";
    this.plan = plan;
    if (atMs === null) return;
    this.film = null;
    for (const action of plan.actions.slice(this.performed.length)) {
      if (action.atMs > atMs) break;
      this.runUntil(action.atMs);
      this.sentence = actionSentence(action.command, this.group.brokenRule);
      this.perform(action.command);
      this.performed.push(action);
    }
    this.runUntil(atMs);
    this.lines = [...this.lines, ...this.trace.take()].slice(-keptLines);
  }

  private runUntil(atMs: number): void {
    this.group.run(this.takeoverMs + atMs - this.group.nowMs);
  }

  private perform(command: string, input?: string): void {
    this.command = command;
    const { name, plain } = wordsOf(command);
    const [node = "", value = ""] = plain;
    if (name === "start-over") this.requests = new Requests();
    if (name === "propose" || name === "read") {
      this.film?.request(this.requests.clientAt(node), node, name === "read" ? "read" : `write ${value}`);
    }
    perform(this.group, command, input);
    this.command = "";
    if (this.group.ids.length > limits.nodes) throw new Error(`a group has at most ${limits.nodes} nodes here`);
    this.eventTimes.add(this.group.nowMs);
    this.requests.findLosses(this.group);
    if (this.group.ids.length > 0) this.film?.add(this.scene, null);
    if (suddenCommands.has(name)) this.film?.wait(suddenRestMs);
  }
}

function isHeartbeat({ type }: Message): boolean {
  return type === "heartbeat" || type === "heartbeatReply";
}
