/** Compares the format that the groups have stored with the one that `RAFT_FORMAT` allows. */

import { decisionRules, firstRules, runRules } from "../../kv/rules.ts";
import { packageVersion } from "../../protocol/version.ts";
import { type Format, formats, type FormatVariables, mayWrite, newestFormat } from "../../settings/format.ts";
import type { Survey } from "./survey.ts";

export interface FormatState {
  /**
   * The later of `stored` and `allowed`, and so the earliest release for a rollback. The setting counts because a group can change
   * over at any moment, and because a survey does not see replicated objects.
   */
  readonly written: Format;
  /** The latest format in any group, which stays when the setting is lowered. Null if no node has reported its format. */
  readonly stored: Format | null;
  readonly allowed: Format;
  readonly newest: Format;
  /** Whether there is a newer format, and each node has responded with a release that reads it. */
  readonly can_raise: boolean;
}

const firstRulesOf: Readonly<Record<Format, number>> = { "0.3": firstRules, "0.4": runRules, "0.5": decisionRules };

/** This is no finding, because a deployment may keep its way back for as long as it likes. */
export function formatStateOf(env: FormatVariables, { groups, findings }: Survey): FormatState {
  const allowed = formats.findLast((format) => mayWrite(env, format)) ?? formats[0];
  const rules = groups.flatMap(({ storedRules = [] }) => storedRules);
  const stored = formats.findLast((format) => rules.some((one) => one >= firstRulesOf[format])) ?? null;
  const written = formats.findLast((format) => format === stored || format === allowed) ?? allowed;
  const isDeployed = groups.every(({ nodes }) =>
    nodes.every(({ version }) => version?.split("+")[0] === packageVersion),
  );
  const isWhole = groups.length > 0 && findings.every(({ code }) => code !== "groups_unchecked");
  return {
    written,
    stored,
    allowed,
    newest: newestFormat,
    can_raise: allowed !== newestFormat && isDeployed && isWhole,
  };
}
