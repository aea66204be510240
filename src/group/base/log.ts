/** The log of refusals, administration and bugs: one JSON object a line, without secrets and keys. */

export interface AccessLine {
  readonly event:
    | "unauthorized"
    | "forbidden"
    | "token_created"
    | "token_changed"
    | "token_rotated"
    | "token_deleted"
    | "users_changed"
    | "claim_ignored"
    | "administered"
    | "system_write"
    | "group_not_listed"
    | "bucket_failed"
    | "call_failed"
    | "request_failed"
    | "request_slow"
    | "webhook_failed"
    | "setup_failed"
    | "move_failed"
    | "internal_error";
  readonly [field: string]: string | number | null;
}

/** The author of acts with the secret of the deployment. */
export const firstAdminName = "API_TOKEN";

/** The fields that name the author of an act. Names can repeat, so `by_token` has the id of the credential. */
export function authorOf(caller: { readonly name: string; readonly scope: string } | undefined): {
  readonly by: string;
  readonly by_token: string | null;
} {
  if (caller === undefined) return { by: firstAdminName, by_token: null };
  const { name, scope } = caller;
  return { by: name === firstAdminName ? `token ${scope}` : name, by_token: scope };
}

export function logAccess(line: AccessLine): void {
  // Workers Logs stores printed lines, and indexes the fields of JSON.
  // oxlint-disable-next-line eslint/no-console
  console.log(JSON.stringify(line));
}
