/** The structured log: one JSON object a line, for changes of role, membership and contact with peers. */

export interface LogLine {
  readonly event:
    | "role"
    | "snapshot"
    | "peer"
    | "abort"
    | "configuration"
    | "standing"
    | "transfer"
    | "refused"
    | "recovery"
    | "start_failed"
    | "paused"
    | "divergence"
    | "skip"
    | "store"
    | "deleted"
    | "alarm_failed"
    | "method_failed"
    | "writes_undone"
    | "calls_queued"
    | "effect_failed";
  readonly group: string;
  readonly node: string;
  readonly [field: string]: string | number | null;
}

export function log(line: LogLine): void {
  // Workers Logs stores printed lines, and indexes the fields of JSON.
  console.log(JSON.stringify(line));
}
