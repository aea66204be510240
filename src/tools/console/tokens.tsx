/**
 * The tokens view: roles, groups, prefixes and quotas.
 *
 * The server returns a secret only when it is created or replaced, so the page shows it once, in a notice above the
 * list.
 */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Quotas, Token, TokenPage, TokenRole } from "../../client/index.ts";
import { formatBytes, formatCount, formatTime, plural } from "../../support/format.ts";
import { shownName } from "./data/names.ts";
import { Freshness } from "./freshness.tsx";
import { durationMsIn, limitIn, listIn, matchesFilter } from "./input.ts";
import { useLoaded } from "./loading.ts";
import { Button, Dialog, Field, Filter, Problem, Waiting } from "./parts.tsx";
import type { Session } from "./session.ts";
import { Table } from "./table.tsx";

const roles = ["reader", "writer", "admin"];

/** How long the former secret of a token works beside a new one. */
const overlapMs = 3_600_000;

interface Secret {
  readonly name: string;
  readonly token: string;
}

type OpenDialog =
  | { readonly revokes: Token }
  | { readonly rotates: Token }
  | { readonly uses: Token }
  | { readonly limits: Token }
  | "new";

export function TokensView({ session }: { readonly session: Session }): VNode | null {
  const [dialog, setDialog] = useState<OpenDialog | null>(null);
  const [secret, setSecret] = useState<Secret | null>(null);
  const page = useLoaded(() => readAllTokens(session), "tokens");
  const [filter, setFilter] = useState("");
  const all = page.value ?? [];
  const shown = all.filter(({ id, name, role, groups, prefixes }) =>
    matchesFilter(filter, id, name, role, ...groups, ...prefixes),
  );
  const labelOf = ({ id, name }: Token): string =>
    all.some((other) => other.name === name && other.id !== id) ? `${name} (${id})` : name;
  const made = (given: Secret): void => {
    setSecret(given);
    page.reload();
  };
  return (
    <section class="list tokens">
      <div class="heading">
        <h1>Tokens</h1>
        <Button kind="main" onClick={() => setDialog("new")}>
          New token
        </Button>
      </div>
      <p class="muted">
        The history shows a token's name beside what it wrote. The deployment's own <code>API_TOKEN</code> is not
        listed.
      </p>
      {secret !== null && (
        <div class="notice good" role="status">
          Copy the secret of {secret.name} now, because it is not shown again:{" "}
          <code class="secret">{secret.token}</code>{" "}
          <Button onClick={() => navigator.clipboard.writeText(secret.token)}>Copy</Button>{" "}
          <Button onClick={() => setSecret(null)}>Done</Button>
        </div>
      )}
      <Freshness of={page} name="tokens" />
      {page.value === undefined && page.error === undefined && <Waiting />}
      {page.value?.length === 0 && <p class="empty">There are no tokens yet.</p>}
      {all.length > 0 && <Filter label="Filter by name, role, group or prefix" value={filter} onInput={setFilter} />}
      {all.length > 0 && shown.length === 0 && <p class="empty">No token matches.</p>}
      {shown.length > 0 && (
        <Table
          columns={["Name and creation", "Role", "Groups", "Keys", "Limits", "Expires"]}
          rows={shown.map((token) => ({
            key: token.id,
            cells: [
              <>
                {token.name}
                <br />
                <small class="muted whole">{formatTime(token.created_at)}</small>
                {labelOf(token) !== token.name && (
                  <>
                    <br />
                    <small class="muted whole">{token.id}</small>
                  </>
                )}
              </>,
              <span class="whole">{token.role}</span>,
              token.groups.includes("*") ? "all" : <Names names={token.groups} />,
              token.prefixes.length === 0 ? "all" : <Names names={token.prefixes} />,
              <Names names={limitsOf(token.quotas)} />,
              expiryOf(token),
            ],
            actions: (
              <>
                <Button onClick={() => setDialog({ uses: token })} of={`of ${labelOf(token)}`}>
                  Usage
                </Button>
                <Button onClick={() => setDialog({ limits: token })} of={`of ${labelOf(token)}`}>
                  Limits…
                </Button>
                <Button onClick={() => setDialog({ rotates: token })} of={`for ${labelOf(token)}`}>
                  New secret…
                </Button>
                <Button kind="risky" onClick={() => setDialog({ revokes: token })} of={labelOf(token)}>
                  Revoke…
                </Button>
              </>
            ),
          }))}
        />
      )}
      {dialog === "new" && <NewToken session={session} close={() => setDialog(null)} done={made} />}
      {dialog !== null && dialog !== "new" && "uses" in dialog && (
        <TokenUse session={session} token={dialog.uses} close={() => setDialog(null)} />
      )}
      {dialog !== null && dialog !== "new" && "limits" in dialog && (
        <ChangeLimits session={session} token={dialog.limits} done={page.reload} close={() => setDialog(null)} />
      )}
      {dialog !== null && dialog !== "new" && "rotates" in dialog && (
        <NewSecret
          session={session}
          token={dialog.rotates}
          label={labelOf(dialog.rotates)}
          done={made}
          close={() => setDialog(null)}
        />
      )}
      {dialog !== null && dialog !== "new" && "revokes" in dialog && (
        <Dialog
          title={`Revoke ${labelOf(dialog.revokes)}?`}
          action="Revoke"
          kind="danger"
          close={() => setDialog(null)}
          perform={async () => {
            await session.admin.revokeToken(dialog.revokes.id);
            page.reload();
          }}
        >
          <p>
            It was created on {formatTime(dialog.revokes.created_at)}. Its open connections are closed at once, and its
            requests are refused within ten seconds.
          </p>
        </Dialog>
      )}
    </section>
  );
}

async function readAllTokens({ admin }: Session): Promise<readonly Token[]> {
  const tokens: Token[] = [];
  for (let cursor: string | null = ""; cursor !== null;) {
    const page: TokenPage = await admin.listTokens({ limit: 1000, cursor });
    tokens.push(...page.tokens);
    cursor = page.cursor;
  }
  return tokens.toSorted(
    (one, other) => one.name.localeCompare(other.name) || one.created_at.localeCompare(other.created_at),
  );
}

/** A line breaks between the names, and within one only if that alone is too long. */
function Names({ names }: { readonly names: readonly string[] }): VNode {
  return (
    <span class="names">
      {(names.length === 0 ? ["none"] : names).map((name, at) => (
        <span key={name}>
          {shownName(name)}
          {at < names.length - 1 && ", "}
        </span>
      ))}
    </span>
  );
}

function expiryOf({ expires_at: time }: Token): VNode | string {
  if (time === null) return "never";
  return Date.parse(time) > Date.now() ? formatTime(time) : <span class="health-bad">expired {formatTime(time)}</span>;
}

function limitsOf({ keys, bytes, requests_per_second: rate }: Quotas): string[] {
  return [
    ...(keys === null ? [] : [plural(keys, "key")]),
    ...(bytes === null ? [] : [formatBytes(bytes)]),
    ...(rate === null ? [] : [`${formatCount(rate)} requests per second`]),
  ];
}

interface UseOptions {
  readonly session: Session;
  readonly token: Token;
  readonly close: () => void;
}

/** Shows the usage of a token in the current group. */
function TokenUse({ session, token, close }: UseOptions): VNode | null {
  const usage = useLoaded(() => session.admin.usage(token.id), token.id);
  const { keys, bytes } = token.quotas;
  return (
    <Dialog title={`What ${token.name} uses`} close={close}>
      <p>
        The keys {token.prefixes.length === 0 ? "" : `that begin with ${token.prefixes.join(" or ")}`} in the group{" "}
        <strong>{session.group}</strong>, regardless of their author:
      </p>
      <Problem error={usage.error} retry={usage.reload} />
      {usage.value === undefined && usage.error === undefined && <Waiting rows={2} />}
      {usage.value !== undefined && (
        <dl class="facts">
          <Share name="Keys" used={usage.value.keys} limit={keys} format={formatCount} />
          <Share name="Size" used={usage.value.bytes} limit={bytes} format={formatBytes} />
        </dl>
      )}
    </Dialog>
  );
}

interface ShareOptions {
  readonly name: string;
  readonly used: number;
  readonly limit: number | null;
  readonly format: (count: number) => string;
}

function Share({ name, used, limit, format }: ShareOptions): VNode | null {
  return (
    <div>
      <dt>{name}</dt>
      <dd>
        {format(used)}
        {limit !== null && (
          <>
            {" "}
            of {format(limit)} <meter min={0} max={limit} high={limit * 0.8} value={used} aria-label={`${name} used`} />
          </>
        )}
      </dd>
    </div>
  );
}

interface NewOptions {
  readonly session: Session;
  readonly done: (made: Secret) => void;
  readonly close: () => void;
}

function NewToken({ session, done, close }: NewOptions): VNode | null {
  const [name, setName] = useState("");
  const [role, setRole] = useState<TokenRole>("writer");
  const [groups, setGroups] = useState("");
  const [prefixes, setPrefixes] = useState("");
  const [ttl, setTtl] = useState("");
  const limits = useLimits();
  const perform = async (): Promise<void> => {
    const [ofGroups, ofPrefixes] = [listIn(groups), listIn(prefixes)];
    const ttlMs = durationMsIn(ttl);
    const made = await session.admin.createToken({
      name,
      role,
      ...(ofGroups.length > 0 && { groups: ofGroups }),
      ...(ofPrefixes.length > 0 && { prefixes: ofPrefixes }),
      ...(ttlMs !== null && { ttl: `${ttlMs}ms` }),
      quotas: limits.read(),
    });
    done(made);
  };
  return (
    <Dialog title="New token" action="Create" perform={perform} close={close}>
      <Field label="Name" value={name} onInput={setName} required hint="The person or program that will use it." />
      <label class="field">
        <span>Role</span>
        <select value={role} onChange={(event) => setRole(event.currentTarget.value as TokenRole)}>
          {roles.map((one) => (
            <option key={one}>{one}</option>
          ))}
        </select>
      </label>
      <Field
        label="Groups"
        value={groups}
        onInput={setGroups}
        hint={`Separated by commas, or * for all. Empty: ${session.group}.`}
      />
      {(role !== "admin" || prefixes !== "") && (
        <Field
          label="Keys that begin with"
          value={prefixes}
          onInput={setPrefixes}
          hint="Separated by commas. Empty: all."
        />
      )}
      <Field label="Expires after" value={ttl} onInput={setTtl} hint="30d, 12h or 10m. Empty: never." />
      <details>
        <summary>Limits</summary>
        {limits.fields}
      </details>
    </Dialog>
  );
}

/** A new secret does not extend its token, so an expired token also gets a new expiry. */
function NewSecret({
  session: { admin },
  token,
  label,
  done,
  close,
}: UseOptions & NewOptions & { readonly label: string }): VNode {
  const { id, name, expires_at: expiry } = token;
  const remainingMs = (): number => (expiry === null ? Infinity : Date.parse(expiry) - Date.now());
  const [hasExpired, setExpired] = useState(remainingMs() <= 0);
  const [ttl, setTtl] = useState("");
  const perform = async (): Promise<void> => {
    if (!hasExpired && remainingMs() <= 0) {
      setExpired(true);
      throw new Error("The token has expired meanwhile. Enter how long it should work.");
    }
    const ttlMs = durationMsIn(ttl);
    if (hasExpired && ttlMs === null) throw new Error("Enter how long the token should work.");
    // The former secret must end before the token works again.
    const made = await admin.rotateToken(id, { overlap: hasExpired ? "0" : `${overlapMs}ms` });
    if (hasExpired) await admin.updateToken(id, { ttl: `${ttlMs}ms` });
    done({ name, token: made.token });
  };
  return (
    <Dialog title={`Give ${label} a new secret?`} action="New secret" close={close} perform={perform}>
      <p>
        {hasExpired
          ? "This token has expired. It works again with the new secret alone."
          : expiry !== null && remainingMs() < overlapMs
            ? `Both secrets work until the token expires, on ${formatTime(expiry)}.`
            : "The current secret stops working in one hour. Until then both work."}
      </p>
      {hasExpired && <Field label="Expires after" value={ttl} onInput={setTtl} required hint="30d, 12h or 10m." />}
    </Dialog>
  );
}

function ChangeLimits({ session, token, done, close }: UseOptions & { readonly done: () => void }): VNode | null {
  const limits = useLimits(token.quotas);
  const perform = async (): Promise<void> => {
    // A limit that is left out stays as it is, and 0 removes it. Another admin may have changed the unedited ones.
    const typed = Object.entries({ keys: 0, bytes: 0, requests_per_second: 0, ...limits.read() });
    const quotas = Object.fromEntries(
      typed.filter(([name, limit]) => limit !== (token.quotas[name as keyof Quotas] ?? 0)),
    );
    await session.admin.updateToken(token.id, { quotas });
    done();
  };
  return (
    <Dialog title={`Limits of ${token.name}`} action="Save" perform={perform} close={close}>
      {limits.fields}
    </Dialog>
  );
}

function useLimits(before?: Quotas): { readonly fields: VNode; readonly read: () => Partial<Quotas> } {
  const shown = (limit: number | null = null, unit = 1): string => (limit === null ? "" : String(limit / unit));
  const [keys, setKeys] = useState(shown(before?.keys));
  const [megabytes, setMegabytes] = useState(shown(before?.bytes, 1e6));
  const [requests, setRequests] = useState(shown(before?.requests_per_second));
  return {
    fields: (
      <>
        <Field label="Keys" value={keys} onInput={setKeys} hint="Empty: no limit." />
        <Field label="Megabytes" value={megabytes} onInput={setMegabytes} />
        <Field label="Requests per second" value={requests} onInput={setRequests} />
      </>
    ),
    read: () => ({
      ...quotaIn("keys", keys),
      ...quotaIn("bytes", megabytes, 1e6),
      ...quotaIn("requests_per_second", requests),
    }),
  };
}

function quotaIn(name: keyof Quotas, text: string, unit = 1): Partial<Quotas> {
  const limit = limitIn(text, unit);
  return limit === null ? {} : { [name]: limit };
}
