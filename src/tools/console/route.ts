/** The route of the console: a view and its parameters, in the fragment of the URL. */

import { useLayoutEffect, useState } from "preact/hooks";
import { mayLeave } from "./leaving.ts";
import { defaultGroup } from "./rights.ts";

export interface Route {
  readonly view: string;
  readonly parameters: URLSearchParams;
}

/** `#/data?prefix=a%2F` is the view `data`. */
function routeOf(hash: string): Route {
  const [path = "", query = ""] = hash.replace(/^#\/?/, "").split("?", 2);
  return { view: path === "" ? "overview" : path, parameters: new URLSearchParams(query) };
}

/** Returns the address of a view. Leaves out empty parameters. */
export function linkTo(view: string, parameters: Readonly<Record<string, string | undefined>> = {}): string {
  const present = Object.entries(parameters).filter(([, value]) => value !== undefined && value !== "");
  const query = new URLSearchParams(present as [string, string][]).toString();
  return `#/${view}${query === "" ? "" : `?${query}`}`;
}

/** Returns the address of a view of a group. */
export function linkToGroup(view: string, group: string, parameters: Parameters<typeof linkTo>[1] = {}): string {
  return linkTo(view, { group: group === defaultGroup ? "" : group, ...parameters });
}

export function go(address: string): void {
  location.hash = address;
}

export function useRoute(): Route {
  const [route, setRoute] = useState(() => routeOf(location.hash));
  // An ordinary effect runs a frame after the first render, and would miss a change of the address in between.
  useLayoutEffect(() => {
    const follow = ({ oldURL }: HashChangeEvent): void => {
      if (mayLeave()) setRoute(routeOf(location.hash));
      else history.pushState(null, "", oldURL);
    };
    addEventListener("hashchange", follow);
    return () => removeEventListener("hashchange", follow);
  }, []);
  return route;
}
