/**
 * Sets the clocks of an isolate ahead, while timers and the platform's alarms keep running in real time.
 *
 * Loading this module patches `Date.now`, `performance.now` and the other clocks, so that they add the skipped time, `clockState.aheadMs`.
 */

import { letClocksFollowNow, letConstructorsFollowNow } from "../../../node/sandbox/other-clocks.ts";
import { type ClockState, stateGlobal } from "./state.ts";

export const clockState = (Reflect.get(globalThis, stateGlobal) as ClockState | undefined) ?? { aheadMs: 0, nodes: {} };

const [readDate, readPerformance] = [Date.now, performance.now.bind(performance)];
Date.now = () => readDate() + clockState.aheadMs;
performance.now = () => readPerformance() + clockState.aheadMs;
letClocksFollowNow();
letConstructorsFollowNow();

/**
 * Converts the times that the platform keeps. After a jump of a month, it would fire an alarm for `Date.now() + 1000` a
 * month late, and each WebSocket's last ping would seem a month old.
 */
export function convertPlatformTimes(ctx: DurableObjectState): void {
  const { storage } = ctx;
  const lastPing = ctx.getWebSocketAutoResponseTimestamp.bind(ctx);
  ctx.getWebSocketAutoResponseTimestamp = (socket) => {
    const time = lastPing(socket);
    return time && new Date(time.getTime() + clockState.aheadMs);
  };
  const [setAlarm, getAlarm] = [storage.setAlarm.bind(storage), storage.getAlarm.bind(storage)];
  storage.setAlarm = (time, options) =>
    setAlarm(
      clockState.aheadMs > 0 && Number(time) > clockState.aheadMs ? Number(time) - clockState.aheadMs : time,
      options,
    );
  storage.getAlarm = async (options) => {
    const timeMs = await getAlarm(options);
    return timeMs === null ? null : timeMs + clockState.aheadMs;
  };
}
