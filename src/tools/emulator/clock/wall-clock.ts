/**
 * Sets the clocks of an isolate ahead, while timers and the platform's alarms keep running in real time.
 *
 * `setClocksAhead` patches `Date.now`, `performance.now` and the other clocks, so that they add the skipped time,
 * `clockState.aheadMs`.
 */

import { letClocksFollowNow, letConstructorsFollowNow } from "../../../node/sandbox/other-clocks.ts";
import { type ClockState, stateGlobal } from "./state.ts";

export const clockState = (Reflect.get(globalThis, stateGlobal) as ClockState | undefined) ?? { aheadMs: 0, nodes: {} };

/** Call it once, before any code keeps a reference to `Date.now`. */
export function setClocksAhead(): void {
  const [readDate, readPerformance] = [Date.now, performance.now.bind(performance)];
  Date.now = () => readDate() + clockState.aheadMs;
  performance.now = () => readPerformance() + clockState.aheadMs;
  letClocksFollowNow();
  letConstructorsFollowNow();
}

/**
 * Converts the times that the platform keeps. After a jump of a month, it would fire an alarm for `Date.now() + 1000` a
 * month late, and each WebSocket's last ping would seem a month old. It takes the members of one object, or their prototypes.
 */
export function convertPlatformTimes(ctx: DurableObjectState, storage = ctx.storage): void {
  const lastPing = Reflect.get(ctx, "getWebSocketAutoResponseTimestamp");
  ctx.getWebSocketAutoResponseTimestamp = function (socket) {
    const time = lastPing.call(this, socket);
    return time && new Date(time.getTime() + clockState.aheadMs);
  };
  const [setAlarm, getAlarm] = [Reflect.get(storage, "setAlarm"), Reflect.get(storage, "getAlarm")];
  storage.setAlarm = function (time, options) {
    const { aheadMs } = clockState;
    return setAlarm.call(this, aheadMs > 0 && Number(time) > aheadMs ? Number(time) - aheadMs : time, options);
  };
  storage.getAlarm = async function (options) {
    const timeMs = await getAlarm.call(this, options);
    return timeMs === null ? null : timeMs + clockState.aheadMs;
  };
}
