/** Runs the code with which the manual's pages follow a `watchResponse`. */

import { readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";

test.each(["docs/build/watches.md", "test/runtime/workers/shop/public/index.html"])(
  "the page of %s opens another stream only when the browser has given up",
  (file) => {
    const sources: Source[] = [];
    class Source extends EventTarget {
      static readonly CLOSED = 2;
      readyState = 0;
      onerror?: () => void;
      readonly number = sources.push(this);
    }
    const [code = ""] = /function follow\(.*follow\(\);/s.exec(readFileSync(file, "utf8")) ?? [];
    runInNewContext(code, { EventSource: Source, setTimeout: (run: () => void) => run() });
    const counts = [0, Source.CLOSED, Source.CLOSED].map((readyState) => {
      Object.assign(sources.at(-1) as Source, { readyState }).onerror?.();
      return sources.at(-1)?.number;
    });
    expect(counts).toEqual([1, 2, 3]);
  },
);
