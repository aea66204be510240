/** Loads a list that the user can lengthen, and keeps its length when it is loaded again. */

import { useRef, useState } from "preact/hooks";
import { type Loaded, useLoaded } from "../loading.ts";

export interface Pages<List> extends Loaded<List> {
  readonly showMore: () => Promise<void>;
}

/** @param more returns the list with its next page, or null if the list is complete */
export function usePages<List>(first: () => Promise<List>, more: (list: List) => Promise<List> | null): Pages<List> {
  const wanted = useRef(1);
  const fill = async (from: { list: List; pages: number }): Promise<{ list: List; pages: number }> => {
    let { list, pages } = from;
    for (; pages < wanted.current; pages += 1) list = (await more(list)) ?? list;
    return { list, pages };
  };
  const loaded = useLoaded(async () => await fill({ list: await first(), pages: 1 }), "");
  const [longer, setLonger] = useState<{ of: unknown; list: List; pages: number; error?: unknown }>();
  const own = longer?.of === loaded.value ? longer : undefined;
  const shown = own ?? loaded.value;
  const showMore = async (): Promise<void> => {
    if (shown === undefined) return;
    wanted.current = shown.pages + 1;
    const next = await fill(shown).catch((error: unknown) => ({ ...shown, error }));
    setLonger({ ...next, of: loaded.value });
  };
  return { ...loaded, value: shown?.list, error: own?.error ?? loaded.error, showMore };
}
