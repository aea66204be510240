/** The operations on a replicated class as a whole, which users reach as `replicas(binding).$admin`. */

import { ApiError } from "../../group/base/errors.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import type { RegisteredGroup } from "../../node/protocol/registry.ts";
import type { FailingWork } from "../../node/protocol/work.ts";
import { type Env, isIdentifier } from "../../support/settings/env.ts";
import type { ObjectAdmin } from "./admin.ts";

export interface ClassAdmin {
  /**
   * Lists the objects with work that is failing or set aside, and calls none of them. `group` is an object's name, or a hash
   * of a name that can't be a group's. `workOf` takes both. `limit` is 100 by default, and at most 1,000. `after` takes the `next` of the previous page.
   */
  listFailingWork(options?: { readonly after?: string | undefined; readonly limit?: number | undefined }): Promise<{
    readonly objects: readonly (FailingWork & { readonly group: string })[];
    readonly next: string | null;
  }>;
  /** Returns the calls of `$admin` that list and steer the work of a `group` of that list. */
  workOf(group: string): Pick<ObjectAdmin, "listWork" | "retryWork" | "cancelWork">;
}

const maxLimit = 1000;

export function classAdminOf(envOf: () => Env, adminOf: (group: string) => ObjectAdmin): ClassAdmin {
  return {
    workOf: (group) => {
      if (!isIdentifier(group)) throw invalid("`group` must be that of an object in `listFailingWork`.");
      return adminOf(group);
    },
    async listFailingWork({ after = "", limit = 100, ...others } = {}) {
      const [unknown] = Object.keys(others);
      if (unknown !== undefined) throw invalid(`Unknown option \`${unknown}\`. Use after, limit.`);
      if (typeof after !== "string") throw invalid("`after` must be the `next` of the previous page.");
      if (!Number.isInteger(limit) || limit < 1 || limit > maxLimit) throw invalid("`limit` must be from 1 to 1,000.");
      const call = { kind: "groups", after, limit: limit + 1, onlyFaults: true, onlyWork: true } as const;
      const found = await askMonitor<readonly RegisteredGroup[]>(envOf(), call);
      if (found === undefined) throw new ApiError("unavailable", "The registry of this class does not respond.");
      const objects = found
        .slice(0, limit)
        .flatMap(({ group, fault }) => (fault?.work ? { group, ...fault.work } : []));
      return { objects, next: found.length > limit ? (found[limit - 1]?.group ?? null) : null };
    },
  };
}

function invalid(message: string): ApiError {
  return new ApiError("invalid_parameter", message);
}
