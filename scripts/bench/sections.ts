/** The sections of each mode of the benchmark, in their order. */

import type { Mode } from "./options.ts";
import type { Section } from "./section.ts";
import { batchSection } from "./sections/batches.ts";
import { etcdSections } from "./sections/beside-etcd.ts";
import { crashSection } from "./sections/crashes.ts";
import { growthSections } from "./sections/growth.ts";
import { joinSection } from "./sections/joins.ts";
import { keySections, restartSection } from "./sections/key-counts.ts";
import { overloadSections } from "./sections/overload.ts";
import { leaseReadSections, requestSections } from "./sections/requests.ts";
import { streamSection } from "./sections/stream.ts";
import { wakingSection } from "./sections/waking.ts";
import { type Workload, workloadSection } from "./workload.ts";

export function sectionsOf(
  mode: Exclude<
    Mode,
    "turns" | "groups" | "calls" | "start" | "processes" | "feeds" | "world" | "mechanisms" | "safeguards"
  >,
  workload: Workload,
): readonly Section[] {
  switch (mode) {
    case "requests":
      return [...requestSections, ...leaseReadSections];
    case "quick":
      return requestSections;
    case "document":
      return [...requestSections, ...etcdSections, batchSection, streamSection];
    case "workload":
      return [workloadSection(workload)];
    case "overload":
      return [...overloadSections, wakingSection, restartSection];
    case "all":
      return [
        ...requestSections,
        ...leaseReadSections,
        ...etcdSections,
        batchSection,
        streamSection,
        crashSection,
        joinSection,
        ...overloadSections,
        wakingSection,
        ...keySections,
        restartSection,
        ...growthSections,
      ];
  }
}
