/** Shows what is wrong with a group and what to do, with a button for each node that can be replaced. */

import type { VNode } from "preact";
import type { Finding } from "../../../client/index.ts";
import { Button } from "../parts.tsx";
import { adviceOf } from "../problems.ts";
import { linkToGroup } from "../route.ts";
import { tones } from "./status.ts";

interface Options {
  /** Null for the findings of the deployment. */
  readonly group: string | null;
  readonly findings: readonly Finding[] | undefined;
  /** Null if the user may not change the members. */
  readonly replace: ((id: string) => void) | null;
  /** Whether the findings may no longer be true. */
  readonly isOld: boolean;
}

export function Findings({ group, findings, replace, isOld }: Options): VNode {
  return (
    <>
      {findings?.map(({ code, level, text, advice, nodes, replaceable = false }) =>
        // A recovery, a replacement or a skipped entry can lose data if the problem has ended meanwhile.
        isOld && (level === "critical" || replaceable) ? (
          <p key={text} class="notice">
            At the last reading: <b>{text}</b> Advice needs a new reading.
          </p>
        ) : (
          <p key={text} class={`notice ${tones[level]}`}>
            <b>{text}</b>{" "}
            {code === "work_failing" && group !== null ? (
              <a href={linkToGroup("work", group)}>See its pending work</a>
            ) : (
              (replace === null ? advice : adviceOf({ code, advice }))
                .split("`")
                .map((part, at) => (at % 2 === 0 ? part : <code key={at}>{part}</code>))
            )}{" "}
            {replace !== null &&
              replaceable &&
              nodes.map((id) => (
                <Button key={id} onClick={() => replace(id)}>
                  Replace {id}…
                </Button>
              ))}
          </p>
        ),
      )}
    </>
  );
}
