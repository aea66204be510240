/**
 * Checks the health of the application's groups.
 *
 * Most steps test the scratch group, which can be sound while a group of the application has lost its majority. So this
 * step asks the deployment for its findings, and ignores those of scratch groups.
 */

import { type DeploymentHealth, RaftError } from "../../../client/index.ts";
import { scratchGroupPrefix } from "../../../store/model/scratch-group.ts";
import { plural } from "../../../support/format.ts";
import type { Scratch } from "./scratch.ts";
import { failed, type Outcome, passed, warned } from "./verdict.ts";

type Findings = DeploymentHealth["findings"];

const timeoutMs = 10_000;
/** The `electionMaxMs` of the profile `world`, which a new project uses. */
const electionMs = 5000;
const seeStatus = "`raftctl status --all` names the groups, and says what to do.";

const isOwn = ({ group }: { readonly group: string | null }): boolean => group?.startsWith(scratchGroupPrefix) !== true;
const criticalIn = (findings: Findings): Findings => findings.filter(({ level }) => level === "critical");

export async function checkHealth(scratch: Scratch): Promise<Outcome> {
  const look = async (): Promise<Pick<DeploymentHealth, "groups" | "findings">> => {
    const options = { fresh: true, timeoutMs, signal: scratch.signal };
    const { groups, findings } = await scratch.retry(() => scratch.admin.health(options));
    return { groups: groups.filter(isOwn), findings: findings.filter(isOwn) };
  };
  let first;
  try {
    first = await look();
  } catch (error) {
    if (!(error instanceof RaftError) || error.code !== "forbidden") throw error;
    return warned("This token may not see the health of all groups.", "Repeat the check with API_TOKEN.");
  }
  // A group is reported as critical during an ordinary election, too. So it fails the check only if it is still
  // critical one election timeout later.
  const suspects = new Set(criticalIn(first.findings).map(({ group }) => group));
  const { groups, findings } = suspects.size === 0 ? first : await scratch.wait(electionMs).then(look);
  const lasting = criticalIn(findings).filter(({ group }) => suspects.has(group));
  if (lasting.length > 0) return failed(describe(lasting), seeStatus);
  if (findings.length > 0) return warned(describe(findings), seeStatus);
  return passed(`No findings in ${plural(groups.length, "group")}.`);
}

/**
 * Counts the groups with each finding, without naming them. The report is meant for sharing, and the name of a group
 * may be that of a customer.
 */
function describe(findings: Findings): string {
  const parts = [...new Set(findings.map(({ code }) => code))].map((code) => {
    const groups = new Set(findings.flatMap((one) => (one.code === code ? (one.group ?? []) : [])));
    return groups.size === 0 ? code : `${code} in ${plural(groups.size, "group")}`;
  });
  return `Found ${parts.join(", ")}.`;
}
