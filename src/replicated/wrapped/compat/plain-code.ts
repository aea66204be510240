/**
 * Runs the constructor and the events of a wrapped class that may not wait: each ends within its command.
 *
 * A wrapped class was written for an ordinary ("plain") Durable Object, and passed to `replicate()`.
 * `earlier-engine.ts` uses this class below `RAFT_FORMAT = "0.5"`, or without Node.js compatibility. It turns `fetch`,
 * the alarm, the events of sockets and the methods into code for the state machine. As in a plain object, an error of
 * that code keeps the writes before it, so it is returned as a `Thrown`.
 */

import type { Hibernation } from "../../compat/relay/hibernation.ts";
import { socketMethod } from "../../compat/relay/socket-rows.ts";
import type { Access } from "../../instance/access.ts";
import type { ClassDefinition } from "../../instance/class-code.ts";
import { type Code, Thrown } from "../../base/replicated-class.ts";
import { alarmMethod } from "../../effects/schedules.ts";
import { fetchMethod, type PackedRequest, unpackRequest } from "../../codec/http.ts";
import { asPassed, asThrown } from "../../codec/platform-errors.ts";
import { WrappedCode } from "../wrapped-code.ts";
import { type EndlessBodies, readResponse } from "./whole-response.ts";

/** All code counts as async, so that the work which it leaves to microtasks stays within its call. */
export class PlainCode extends WrappedCode {
  private readonly hibernation: Hibernation;
  private readonly endless: EndlessBodies = { lastMs: -Infinity };

  constructor(definition: ClassDefinition, access: Access, hibernation: Hibernation) {
    super(definition, access);
    this.hibernation = hibernation;
  }

  override get construct(): Code {
    const run = async (): Promise<void> => {
      const { instance } = this.access.present();
      instance.object = this.definition.construct();
      await instance.runCallbacks();
    };
    return { run, isAsync: true };
  }

  override methodOf(name: string): Code | undefined {
    if (name === fetchMethod) return this.event((request) => this.fetch(request as PackedRequest));
    if (name === alarmMethod) return this.event((retries, atMs) => this.alarm(retries, atMs), false);
    if (name === socketMethod) return this.hibernation.handler;
    if (name.startsWith("#")) return super.methodOf(name);
    if (!this.isReachable(name)) return undefined;
    return this.event((...args) => this.call(name, args));
  }

  /** The retry is scheduled beforehand, and stays if the handler throws. */
  protected override async alarm(retryCount: unknown, scheduledTime: unknown): Promise<void> {
    const { instance, parts } = this.access.present();
    // If the constructor has just moved or deleted the alarm, workerd does not call the handler (2026-12).
    if (parts.schedules.unhandledAlarmMs === null) return;
    instance.alarm = { retryCount: retryCount as number, scheduledTime: scheduledTime as number };
    try {
      await this.handle("alarm", { retryCount, isRetry: retryCount !== 0, scheduledTime });
    } finally {
      instance.alarm = null;
    }
    const { schedules } = this.access.present().parts;
    if (schedules.alarmMs === null) schedules.deleteAlarm();
  }

  private async fetch(request: PackedRequest): Promise<unknown> {
    const response = await this.handle("fetch", unpackRequest(request));
    const { used, clock } = this.access.present();
    return readResponse(response, used, () => this.hibernation.ticket(), this.endless, clock?.timeMs ?? 0);
  }

  private event(handler: (...args: readonly unknown[]) => unknown, hasCaller = true): Code {
    const run = async (...args: readonly unknown[]): Promise<unknown> => {
      try {
        return asPassed(await handler(...asPassed(args)));
      } catch (error) {
        return new Thrown(hasCaller ? asThrown(error) : error);
      }
    };
    return { run, isAsync: true };
  }
}
