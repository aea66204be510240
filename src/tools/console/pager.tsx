/** Pages through a list. */

import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { Button } from "./parts.tsx";

export interface Pager<Cursor> {
  /** Where the present page begins. Undefined on the first one. */
  readonly after: Cursor | undefined;
  readonly forward: (next: Cursor) => void;
  readonly back: () => void;
  readonly reset: () => void;
}

export function usePager<Cursor = string>(): Pager<Cursor> {
  const [cursors, setCursors] = useState<readonly Cursor[]>([]);
  return {
    after: cursors.at(-1),
    forward: (next) => setCursors([...cursors, next]),
    back: () => setCursors(cursors.slice(0, -1)),
    reset: () => setCursors([]),
  };
}

interface Options<Cursor> {
  readonly pages: Pager<Cursor>;
  /** Null on the last page, and while a page is loading. */
  readonly next: Cursor | null;
  readonly children: ComponentChildren;
}

/** Shows a page with its buttons. They move the focus to the top of the new page. */
export function Paged<Cursor>({ pages, next, children }: Options<Cursor>): VNode {
  const top = useRef<HTMLDivElement>(null);
  const turn = (move: () => void): void => {
    move();
    top.current?.focus({ preventScroll: true });
    if ((top.current?.getBoundingClientRect().top ?? 0) < 0) top.current?.scrollIntoView();
  };
  return (
    <div ref={top} tabIndex={-1}>
      {children}
      <div class="actions start">
        {pages.after !== undefined && <Button onClick={() => turn(pages.back)}>Previous</Button>}
        {next !== null && <Button onClick={() => turn(() => pages.forward(next))}>Next</Button>}
      </div>
    </div>
  );
}
