/**
 * The loop over the pages of a list.
 *
 * All later pages are read at the revision of the first, so that a loop sees one state.
 */

import { invalid } from "../base/arguments.ts";
import type { ListOptions } from "../base/types.ts";

/** The store's limit. */
export const maxPageSize = 1000;

type Paging = Pick<ListOptions, "maxEntries" | "pageSize" | "limit" | "cursor" | "revision">;

interface CursorPage {
  readonly entries: readonly unknown[];
  readonly cursor: string | null;
  readonly revision: number;
}

/** Reads one page of at most `limit` entries. A page that is not the last one may be shorter, or even empty. */
type ReadPage<Options, Found> = (options: Omit<Options, "maxEntries" | "pageSize">) => Promise<Found>;

/** Throws for an invalid total or page size. They may be text from a variable. */
export function checkPaging({ maxEntries, pageSize }: Paging): void {
  if (!/^(?:\d+|Infinity)$/.test(String(maxEntries ?? 0))) {
    throw invalid("`maxEntries` must be a whole number, 0 or more.");
  }
  if (!/^[1-9]\d*$/.test(String(pageSize ?? 1)) || (pageSize ?? 1) > maxPageSize) {
    throw invalid(`\`pageSize\` must be a whole number from 1 to ${maxPageSize}. For a total, use \`maxEntries\`.`);
  }
}

/**
 * Starts to read the first page. `await` returns that page, and `for await` yields the entries of all pages.
 *
 * @param optionsOf returns a checked copy of the caller's options. If it throws, the listing rejects
 */
export function listing<Options extends Paging, Found extends CursorPage>(
  optionsOf: () => Options,
  read: ReadPage<Options, Found>,
): Promise<Found> & AsyncIterable<Found["entries"][number]> {
  let options: Options;
  const first = (async () => {
    options = optionsOf();
    checkPaging(options);
    return await pageOf(options, read);
  })();
  return Object.assign(first, {
    async *[Symbol.asyncIterator]() {
      yield* entriesFrom(await first, options, read);
    },
  });
}

async function* entriesFrom<Options extends Paging, Found extends CursorPage>(
  first: Found,
  options: Options,
  read: ReadPage<Options, Found>,
): AsyncGenerator<unknown, void> {
  // Some callers mean a total, and others the size of a page. Either guess would give the others a wrong result.
  if ((options.limit ?? null) !== null) {
    throw invalid(
      `A loop over a list takes no \`limit\`. Use \`maxEntries: ${options.limit}\` to end the loop there, ` +
        `or \`pageSize: ${options.limit}\` to read all entries.`,
    );
  }
  // All pages show one state. The `revision` of a page is the latest one, even if the page shows an earlier state.
  const revision = Number(options.revision) || first.revision;
  const total = options.maxEntries ?? Infinity;
  for (let [page, count] = [first, 0]; ;) {
    yield* page.entries;
    count += page.entries.length;
    if (page.cursor === null || count >= total) return;
    page = await pageOf({ ...options, revision, cursor: page.cursor, maxEntries: total - count }, read);
  }
}

async function pageOf<Options extends Paging, Found extends CursorPage>(
  options: Options,
  read: ReadPage<Options, Found>,
): Promise<Found> {
  const { maxEntries, pageSize, ...rest } = options;
  const size = options.limit ?? pageSize;
  const left = maxEntries ?? null;
  if (left === null) return await read({ ...rest, limit: size });
  if (left > 0) return await read({ ...rest, limit: Math.min(Number(size) || maxPageSize, left) });
  // The store refuses a `limit` of 0, but even an empty page needs the revision.
  const page = await read({ ...rest, limit: 1 });
  return { ...page, entries: [], cursor: options.cursor ?? null };
}
