/** Shows what is wrong with a group, with a button for each node that can be replaced. */

import type { VNode } from "preact";
import { Button } from "../parts.tsx";
import type { Finding } from "./status.ts";

interface Options {
  readonly findings: readonly Finding[];
  /** Null for a user who may not change the members. */
  readonly replace: ((id: string) => void) | null;
}

export function Findings({ findings, replace }: Options): VNode {
  return (
    <>
      {findings.map(({ level, text, advice, replaceable = [] }) => (
        <p key={text} class={`notice ${level}`}>
          {text} {advice}{" "}
          {replace !== null &&
            replaceable.map((id) => (
              <Button key={id} onClick={() => replace(id)}>
                Replace {id}…
              </Button>
            ))}
        </p>
      ))}
    </>
  );
}
