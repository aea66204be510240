/** Draws the latency of each write in the last twenty seconds, and the gaps without an acknowledged write. */

import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { coloursOf } from "../colours.ts";
import { formatDuration } from "../../../support/format.ts";
import type { Writer } from "./writer.ts";

export const shownMs = 20_000;
const height = 64;
/** The shortest gap that is marked and labelled with its length. */
const namedGapMs = 200;
/**
 * A marked gap must also be this many times as long as the median one, because on a busy machine every write takes
 * long.
 */
const unusual = 4;
/** A gap of this length is always marked. */
export const outageMs = 1000;
const labelWidth = 56;
/** A write that took this long or longer has the full height. */
export const fullHeightMs = 120;

interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
}

function lengthOf({ fromMs, toMs }: Gap): number {
  return toMs - fromMs;
}

/** Returns the unusually long periods without an acknowledged write. The last period may not have ended yet. */
function gapsIn({ writes, beforeWritesMs }: Writer, nowMs: number): Gap[] {
  const acknowledged = writes.filter(({ tookMs }) => tookMs !== null);
  const starts = [beforeWritesMs, ...acknowledged.map(({ atMs, idleMs }) => atMs + idleMs)];
  const all = starts.map((fromMs, at) => ({ fromMs, toMs: acknowledged[at]?.atMs ?? nowMs }));
  const usualMs = all.map(lengthOf).toSorted((one, other) => one - other)[Math.floor(all.length / 2)] ?? 0;
  return all.filter((gap) => lengthOf(gap) >= Math.min(outageMs, Math.max(namedGapMs, unusual * usualMs)));
}

export function Timeline({ writer, label }: { readonly writer: Writer; readonly label: string }): VNode | null {
  const canvas = useRef<HTMLCanvasElement>(null);
  useEffect(() => {
    const element = canvas.current;
    const context = element?.getContext("2d");
    if (!element || !context) return undefined;
    const { accent, bad, ink } = coloursOf(element.parentElement ?? document.body, ["accent", "bad", "ink"]);
    let frame = 0;
    const draw = (): void => {
      const scale = devicePixelRatio;
      const width = element.clientWidth;
      if (element.width !== Math.round(width * scale)) {
        element.width = Math.round(width * scale);
        element.height = height * scale;
      }
      context.setTransform(scale, 0, 0, scale, 0, 0);
      context.clearRect(0, 0, width, height);
      context.font = "12px system-ui, sans-serif";
      context.textAlign = "center";
      const { nowMs } = writer;
      const x = (atMs: number): number => width - ((nowMs - atMs) / shownMs) * width;
      const gaps = gapsIn(writer, nowMs);
      context.fillStyle = bad;
      context.globalAlpha = 0.18;
      for (const { fromMs, toMs } of gaps) context.fillRect(x(fromMs), 0, x(toMs) - x(fromMs), height);
      context.globalAlpha = 1;
      context.fillStyle = accent;
      for (const { atMs, tookMs } of writer.writes) {
        if (tookMs === null) continue;
        const size = Math.max(3, Math.min(1, tookMs / fullHeightMs) * (height - 22));
        context.fillRect(x(atMs), height - size, 1.5, size);
      }
      context.fillStyle = ink;
      const named: number[] = [];
      for (const { fromMs, toMs } of gaps.toSorted((one, other) => lengthOf(other) - lengthOf(one))) {
        const at = Math.min(width - labelWidth / 2, (Math.max(0, x(fromMs)) + x(toMs)) / 2);
        if (named.some((other) => Math.abs(other - at) < labelWidth)) continue;
        named.push(at);
        context.fillText(formatDuration(Math.round(toMs - fromMs)), at, 14);
      }
      frame = requestAnimationFrame(draw);
    };
    draw();
    return () => cancelAnimationFrame(frame);
  }, [writer]);
  return <canvas ref={canvas} class="timeline" role="img" aria-label={label} height={height} />;
}
