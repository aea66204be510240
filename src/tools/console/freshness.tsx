/** Says how fresh the data of a view is. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { formatTime } from "../../support/format.ts";
import type { Loaded } from "./loading.ts";
import { Button, Problem } from "./parts.tsx";

/** How long a reading counts as the present state, beyond the pause before the next one. */
const freshMs = 10_000;

/** Returns whether the value may no longer be true: the last attempt has failed, or no newer value has arrived in time. */
export function useIsOld({ error, readAt, pauseMs }: Loaded<unknown>): boolean {
  const [expired, setExpired] = useState<Date | null>(null);
  useEffect(() => {
    if (readAt === null) return undefined;
    const timer = setTimeout(() => setExpired(readAt), readAt.getTime() + (pauseMs ?? 0) + freshMs - Date.now());
    return () => clearTimeout(timer);
  }, [readAt, pauseMs]);
  return readAt !== null && (error !== undefined || expired === readAt);
}

interface Options {
  readonly of: Loaded<unknown>;
  /** Why the view has stopped looking, as a sentence. */
  readonly why?: string;
  /** What Refresh reads, for screen readers, if a page has several of these. */
  readonly name?: string;
}

/** Shows the time of the reading, whether the view still looks, and the error of the last attempt. */
export function Freshness({ of: loaded, why, name }: Options): VNode {
  const { error, readAt, pauseMs, reload } = loaded;
  const isOld = useIsOld(loaded);
  if (readAt === null) return <Problem error={error} retry={reload} />;
  const time = formatTime(readAt);
  const isFailing = error !== undefined || (isOld && pauseMs !== null);
  const text = isFailing
    ? `No new reading since ${time}. What you see may be out of date.`
    : pauseMs === null
      ? `Not updated since ${time}. ${why ?? ""}`
      : `Updated ${time}.`;
  return (
    <>
      <Problem error={error} retry={reload} />
      <p class={`freshness ${isFailing ? "notice" : "muted"}`}>
        {text}{" "}
        {error === undefined && (
          <Button onClick={reload} {...(name !== undefined && { of: name })}>
            Refresh
          </Button>
        )}
      </p>
    </>
  );
}
