/** Lists the settings and their fields. */

import { readJwtSettings } from "../../../src/api/auth/jwt.ts";
import { settingWarnings } from "../../../src/cluster/health/setting-warnings.ts";
import { profiles } from "../../../src/settings/timing.ts";
import { readTree, projectPath } from "../../support/source-tree.ts";

/** A reader that meets this field responds with the list of those that it knows. */
const unknown = { unknownField: 1 };
const jwt = { jwks: "https://example.com", issuer: "i", audience: "a", audienceClaim: "aud", rules: [unknown] };
const nested: Readonly<Record<string, unknown>> = {
  RAFT_MEMBERS: [{ id: "n1", ...unknown }],
  RAFT_TIMINGS: { world: { extends: "world", ...unknown } },
  RAFT_JWT: jwt,
};

export function listSettings(): string[] {
  const code = readTree(`${projectPath}/src`).map(({ text }) => text.replaceAll(/^\s*(?:\/\/|\/?\*).*/gm, ""));
  const names = new Set(code.flatMap((text) => text.match(/\b(?:RAFT_[A-Z][A-Z_]*|API_TOKEN)\b/g) ?? []));
  return [
    ...[...names].flatMap((name) => [`setting ${name}`, ...fieldsOf(name).map((field) => `setting ${name}: ${field}`)]),
    ...Object.keys(profiles).map((name) => `setting RAFT_PROFILE: "${name}"`),
  ];
}

function fieldsOf(name: string): string[] {
  const warnings = settingWarnings({ [name]: nested[name] ?? unknown }, { RAFT_JWT: () => readJwtSettings(jwt) });
  return warnings.flatMap((text) => /unknownField is unknown\. Use ([\w, ]+)/.exec(text)?.[1]?.split(", ") ?? []);
}
