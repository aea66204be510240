/**
 * The terms of the HTTP API that a message can contain: a field, a parameter, a header, a route or a request.
 *
 * A response lists where they stand in its message. So a program whose users write no HTTP can put its own words in
 * their place, and never mistakes a user's key for one of them.
 */

const texts = {
  /** The name or the path of a field of the body, or a list of names. */
  field: (names: string) => names,
  flag: (parameter: string) => `${parameter}=true`,
  format: (dialect: string) => `format=${dialect}`,
  lease_ttl: (duration: string) => `lease_ttl=${duration}`,
  state: () => "revision= or time=",
  epoch: (epoch: string) => `its epoch, ${epoch}`,
  other_key: () => "use another Idempotency-Key",
  same_key: () => "Send the request again with the same Idempotency-Key to continue.",
  imported: (count: string) => `${count} keys were already imported.`,
  put_group: (group: string) => `PUT /v1/groups/${group}`,
  first_use: () => "A group is created on first use, or with PUT.",
  get_token: () => "GET /v1/token shows what you may do.",
  get_cluster: () => "GET /cluster",
  /** The subject is the group, a question mark and the query. */
  restore: (subject: string) => `POST /v1/groups/${subject.replace("?", "/restore?")}`,
};

export type TermName = keyof typeof texts;

export interface Term {
  readonly name: TermName;
  readonly subject: string;
  readonly text: string;
  /** Where `text` begins in the message, in UTF-16 code units. */
  readonly at: number;
}

/** A message as the HTTP API sends it. */
export interface Statement {
  readonly message: string;
  readonly terms?: readonly Term[] | undefined;
}

/** The part of a door's `Advice` that terms need. */
interface Door {
  readonly mark?: (term: Omit<Term, "at">) => string;
}

/** Returns the text of a term, for use in a message. */
export function term({ mark }: Door, name: TermName, subject = ""): string {
  const text = texts[name](subject);
  return mark === undefined || text === "" ? text : mark({ name, subject, text });
}
