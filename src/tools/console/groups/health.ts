/** Loads the health of the groups in a list. */

import { useEffect, useState } from "preact/hooks";
import type { Finding, GroupState, RaftAdmin, RegisteredGroupPage } from "../../../client/index.ts";
import { useLoaded } from "../loading.ts";
import { Session } from "../session.ts";
import { boundName, type Listed } from "./listing.ts";

/** A browser has six connections to a server, and the rest of the page needs some. */
const lanes = 4;
const recheckMs = 3000;

/**
 * Returns the states that have arrived, and null for a group whose call has failed.
 *
 * A call for the status reaches no log and starts no timer, so an idle group stays idle. All groups are asked again with each new
 * list, and a group in a critical state until it has recovered.
 */
export function useGroupStates(
  { token, rights }: Session,
  groups: readonly string[],
  readAt: Date | null,
): ReadonlyMap<string, GroupState | null> {
  const [states, setStates] = useState<ReadonlyMap<string, GroupState | null>>(new Map());
  const readAll = async (waiting: string[]): Promise<void> => {
    const run = async (): Promise<void> => {
      for (let group = waiting.shift(); group !== undefined; group = waiting.shift()) {
        const entry = [group, await new Session(token, group, rights).admin.status().catch(() => null)] as const;
        setStates((before) => new Map([...before, entry]));
      }
    };
    await Promise.all(Array.from({ length: lanes }, run));
  };
  useEffect(() => {
    const waiting = [...groups];
    void readAll(waiting);
    return () => void waiting.splice(0);
  }, [groups.join(), readAt]);
  const critical = groups.filter((group) => states.get(group)?.health.level === "critical");
  useLoaded(
    () => readAll([...critical]),
    String(critical.length > 0),
    () => (critical.length > 0 ? recheckMs : null),
  );
  return new Map([...states].filter(([group]) => groups.includes(group)));
}

/** The most urgent finding of a group. */
export interface Trouble extends Pick<Finding, "code" | "level"> {
  readonly available: boolean;
  readonly text: string | undefined;
}

export interface Survey {
  /** By the `id` of a listed group. */
  readonly troubles: ReadonlyMap<string, Trouble>;
  /** Those of the deployment itself. */
  readonly findings: readonly Finding[];
  /** By binding. */
  readonly kinds: ReadonlyMap<string, "object" | "machine">;
}

/** Asks the nodes only of those objects and state machines that have a finding, which ends it if it is cured. */
export async function readSurvey(admin: RaftAdmin): Promise<Survey> {
  const failing: RegisteredGroupPage["groups"][number][] = [];
  for (let after: string | null | undefined; after !== null;) {
    const page: RegisteredGroupPage = await admin.listRegisteredGroups({
      failing: true,
      fresh: after === undefined,
      limit: 1000,
      after,
    });
    failing.push(...page.groups);
    after = page.next;
  }
  const { groups, findings, bindings } = await admin.health();
  const firstOf = (name: string): Finding | undefined => findings.find(({ group }) => group === name);
  const isMachine = bindings.some(({ binding }) => binding === "RAFT_NODE");
  const troubles = new Map<string, Trouble>();
  for (const { group, level, available, ...more } of [...failing, ...groups]) {
    const { code = "code" in more ? more.code : null, text } = firstOf(group) ?? {};
    if (code !== null) troubles.set(isMachine ? boundName(group) : group, { code, level, available, text });
  }
  const kinds = new Map(bindings.map(({ binding, kind }) => [binding, kind]));
  return { troubles, findings: findings.filter(({ group }) => group === null), kinds };
}

/**
 * Returns null for a healthy group, and undefined while that is unknown.
 *
 * @param status is newer than the survey, which remembers the state of an idle group
 */
export function troubleOf(
  one: Listed,
  survey: Survey | undefined,
  status?: GroupState | null,
): Trouble | null | undefined {
  if (status) {
    const {
      available,
      findings: [first],
    } = status.health;
    return first === undefined ? null : { ...first, available };
  }
  const code = one.hasFailingWork === true ? "work_failing" : one.hasFailedBackup === true ? "backup_failed" : null;
  const minor = code && ({ code, level: "warning", available: true, text: undefined } as const);
  return survey && (survey.troubles.get(one.id) ?? minor);
}
