/** Decides whether the operator can raise `RAFT_FORMAT`. */

import { packageVersion } from "../../protocol/version.ts";
import { type Format, formats, type FormatVariables, mayWrite, newestFormat } from "../../settings/format.ts";
import type { Survey } from "./survey.ts";

export interface FormatState {
  readonly written: Format;
  readonly newest: Format;
  /** Whether there is a newer format, and each node has responded with a release that reads it. */
  readonly can_raise: boolean;
}

/** This is no finding, because a deployment may keep its way back for as long as it likes. */
export function formatStateOf(env: FormatVariables, { groups, findings }: Survey): FormatState {
  const written = formats.findLast((format) => mayWrite(env, format)) ?? formats[0];
  const isDeployed = groups.every(({ nodes }) =>
    nodes.every(({ version }) => version?.split("+")[0] === packageVersion),
  );
  const isWhole = findings.every(({ code }) => code !== "groups_unchecked");
  return { written, newest: newestFormat, can_raise: written !== newestFormat && isDeployed && isWhole };
}
