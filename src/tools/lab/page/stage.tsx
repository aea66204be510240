/** Shows the ring, and the card that a click on a node or a message opens beside it. */

import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { NodeId } from "../../../raft/entry.ts";
import type { Message } from "../../../raft/message.ts";
import { contentOf } from "../engine/wording.ts";
import type { Scene } from "../run/scene.ts";
import { MessageFields, NodeFields } from "./fields.tsx";
import { Legend, Ring } from "./ring.tsx";
import { Button, NodeActions, type SelectionOptions } from "./takeover.tsx";

interface Card {
  readonly subject: NodeId | Message;
  readonly left: number;
  readonly top: number;
}

const cardWidth = 184;

export function Stage({ run, scene, act, selected, select }: SelectionOptions & { readonly scene: Scene }): VNode {
  const { shows, plan } = run;
  const stage = useRef<HTMLElement>(null);
  const [card, setCard] = useState<Card | null>(null);
  useLayoutEffect(() => setCard(null), [plan.story, plan.step]);

  const inspect = (subject: Card["subject"], mark: Element): void => {
    if (stage.current === null) return;
    if (typeof subject === "string") select(subject);
    const [outer, inner] = [stage.current.getBoundingClientRect(), mark.getBoundingClientRect()];
    const beside = inner.left - outer.left < outer.right - inner.right ? inner.right : inner.left - cardWidth;
    const left = Math.max(0, Math.min(beside - outer.left, outer.width - cardWidth));
    setCard({ subject, left, top: Math.min(inner.top - outer.top, outer.height / 2) });
  };
  const node = scene.nodes.find(({ id }) => id === card?.subject);
  const message = typeof card?.subject === "object" ? card.subject : undefined;
  const title = message === undefined ? node?.id : contentOf(message)[0];
  return (
    <section class={shows("log") ? "card stage" : "card stage alone"} aria-label="Nodes" ref={stage}>
      <Ring scene={scene} shows={shows} selected={selected} inspect={inspect} />
      <Legend shows={shows} />
      {card !== null && title !== undefined && (
        <div
          class="card inspector"
          role="dialog"
          aria-label={title}
          style={{ left: `${card.left}px`, top: `${card.top}px`, width: `${cardWidth}px` }}
        >
          <h2>
            {title}
            <Button press={() => setCard(null)} label="Close">
              ✕
            </Button>
          </h2>
          {message !== undefined && <MessageFields message={message} />}
          {node !== undefined && (
            <>
              <NodeFields node={node} />
              <div class="row">
                <NodeActions run={run} act={act} id={node.id} />
              </div>
            </>
          )}
        </div>
      )}
    </section>
  );
}
