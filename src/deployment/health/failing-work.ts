/** Describes an object's failing effects, schedules and alarm for its operator. */

import { withPeriod } from "../../group/base/errors.ts";
import { commandFor } from "../../group/base/group-name.ts";
import { workFailsAfterMs } from "../../node/protocol/registry.ts";
import type { FailingWork } from "../../node/protocol/work.ts";
import { formatDuration, plural } from "../../support/format.ts";
import { type Finding, finding } from "./findings.ts";

export function workFindings(work: FailingWork | undefined, group: string): Finding[] {
  const forMs = Math.max(0, Date.now() - (work?.sinceMs ?? Infinity));
  if (work === undefined || (forMs < workFailsAfterMs && work.setAside === 0)) return [];
  const { failing, setAside, waiting, kind, target, error } = work;
  const subject = { effect: `An effect for ${target}`, schedule: `The scheduled ${target}`, alarm: "The alarm" }[kind];
  const counts = [
    ...(failing > 0 ? [`${plural(failing, "item is", "items are")} being retried.`] : []),
    ...(waiting > 0
      ? [`${plural(waiting, "effect waits", "effects wait")} behind ${failing > 1 ? "them" : "it"}.`]
      : []),
    ...(setAside > 0 ? [`${plural(setAside, "effect is", "effects are")} set aside.`] : []),
  ];
  const text = [`${subject} first failed ${formatDuration(forMs)} ago: ${withPeriod(error)}`, ...counts].join(" ");
  const steering = "To steer them, replace `list` with `retry` or `cancel`, and add --id, --target or --all.";
  const advice = `${commandFor(group, "work list")} shows them. ${steering}`;
  return [finding("work_failing", [], text, advice)];
}

export function workJson(work: FailingWork | undefined): object | null {
  if (work === undefined) return null;
  const { failing, setAside, waiting, target, sinceMs, error } = work;
  return { failing, set_aside: setAside, waiting, target, failing_since: new Date(sinceMs).toISOString(), error };
}
