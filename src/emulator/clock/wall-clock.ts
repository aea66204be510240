/** Sets the clocks of an isolate ahead. Timers and the platform's alarms keep running in real time. */

import { intercept } from "../../replicated/sandbox/global-patch.ts";
import { type ClockState, stateGlobal } from "./state.ts";

export const clock = (Reflect.get(globalThis, stateGlobal) as ClockState | undefined) ?? { aheadMs: 0, nodes: {} };

const [readDate, readPerformance] = [Date.now, performance.now.bind(performance)];
Date.now = () => readDate() + clock.aheadMs;
performance.now = () => readPerformance() + clock.aheadMs;
intercept(globalThis, "Date", (real, args) =>
  args.length === 0 && clock.aheadMs > 0 ? real(readDate() + clock.aheadMs) : real(...args),
);

/** After a jump of a month, the platform would fire an alarm for `Date.now() + 1000` a month late. So its time is converted. */
export function convertAlarms(storage: DurableObjectStorage): void {
  const [setAlarm, getAlarm] = [storage.setAlarm.bind(storage), storage.getAlarm.bind(storage)];
  storage.setAlarm = (time, options) =>
    setAlarm(clock.aheadMs > 0 && Number(time) > clock.aheadMs ? Number(time) - clock.aheadMs : time, options);
  storage.getAlarm = async (options) => {
    const timeMs = await getAlarm(options);
    return timeMs === null ? null : timeMs + clock.aheadMs;
  };
}
