/** Renders the report of a check as one HTML file without scripts or links to other files. */

import { formatDuration } from "../../../support/format.ts";
import { nodeTable, statusWords, summaryOf } from "./summary.ts";
import type { CheckReport, Verdict } from "./verdict.ts";

/**
 * A long check with `--minutes` causes thousands of faults. The page shows those with the longest pauses, and the JSON
 * has all.
 */
const maxShownFaults = 20;

const style = `
:root { color-scheme: light dark; --line: #8884; --dim: light-dark(#59636e, #9ba5b0);
  --passed: light-dark(#1a7f37, #4ac26b); --warning: light-dark(#9a6700, #e3b341); --failed: light-dark(#cf222e, #ff7b72); }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem; overflow-wrap: break-word; }
h1 { font-size: 1.6rem; margin: 0; } h2 { font-size: 1.1rem; margin: 2rem 0 .5rem; } p { margin: .4rem 0; }
.table { overflow-x: auto; } table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; }
th, td { text-align: left; vertical-align: top; padding: .4rem 1rem .4rem 0; border-top: 1px solid var(--line); }
th { font-weight: 600; white-space: nowrap; } thead th { border: 0; color: var(--dim); }
.checks th { width: 13rem; } .status { width: 5rem; font-weight: 600; white-space: nowrap; }
.passed { color: var(--passed); } .warning, .interrupted { color: var(--warning); } .failed { color: var(--failed); }
.skipped, .note { color: var(--dim); } code, pre { font: 13px/1.4 ui-monospace, monospace; }
pre { white-space: pre-wrap; background: #8882; padding: .6rem; border-radius: 6px; }
@media (max-width: 40rem) { .checks th, .checks td { display: block; width: auto; padding: 0; border: 0; }
  .checks tr { display: block; padding: .5rem 0; border-top: 1px solid var(--line); } }`;

export function renderCheckPage(report: CheckReport): string {
  const { url, checks, nodes, faults, result } = report;
  const problems = ["failed", "warning"].flatMap((wanted) => checks.filter(({ status }) => status === wanted));
  const [measured, unmeasured] = [true, false].map((is) =>
    checks.filter((one) => (one.status !== "unmeasured") === is),
  );
  const longest = faults.toSorted((one, other) => other.pause_ms - one.pause_ms).slice(0, maxShownFaults);
  const pauses = faults.filter((one) => longest.includes(one)).map((one) => [one.fault, formatDuration(one.pause_ms)]);
  const faultsTitle = faults.length > maxShownFaults ? `The ${maxShownFaults} longest pauses` : "Faults";
  const sections = [
    problems.length > 0 && `<h2>What to do</h2>${problems.map(adviceOf).join("")}`,
    `<h2>Checks</h2><table class="checks">${measured?.map(rowOf).join("") ?? ""}</table>`,
    nodes.length > 0 && `<h2>Nodes</h2>${tableOf(nodeTable(report))}<p class="note">${nodesNote}</p>`,
    faults.length > 0 && `<h2>${faultsTitle}</h2>${tableOf([["Fault", "Longest time without a write"], ...pauses])}`,
    `<h2>Not measured</h2><table class="checks">${unmeasured?.map(rowOf).join("") ?? ""}</table>`,
  ];
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Check of ${escapeHtml(url)}</title>
<style>${style}</style>
<h1>Check of ${escapeHtml(url)}</h1>
<p class="${result}"><strong>${escapeHtml(summaryOf(report))}</strong></p>
<p class="note">durable-raft ${escapeHtml(report.raftctl)}, <code>raftctl check</code>, ${escapeHtml(report.started_at.slice(0, 16).replace("T", " "))} UTC</p>
${sections.filter((section) => section !== false).join("\n")}
</html>
`;
}

const nodesNote =
  "From leader is the 99th percentile of a round trip, which in a new group includes the start of the node. From Worker is " +
  "the median. Commit is the time that a write to storage adds to it. Clock is the difference from the Worker's clock.";

function adviceOf({ status, title, detail, advice = "", evidence }: Verdict): string {
  const lines = evidence === undefined ? "" : `<pre>${escapeHtml(evidence.join("\n"))}</pre>`;
  const steps = escapeHtml(advice).replaceAll(/`([^`]+)`/g, "<code>$1</code>");
  return `<p><strong class="${status}">${escapeHtml(title)}.</strong> ${escapeHtml(detail)}<br>${steps}</p>${lines}`;
}

function rowOf({ status, title, detail }: Verdict): string {
  const word = status === "unmeasured" ? "" : `<td class="status ${status}">${statusWords[status]}</td>`;
  const text = escapeHtml(detail).replaceAll(/`([^`]+)`/g, "<code>$1</code>");
  return `<tr><th scope="row">${escapeHtml(title)}</th>${word}<td>${text}</td></tr>`;
}

function tableOf([header = [], ...rows]: readonly (readonly string[])[]): string {
  const line = (tag: string, cells: readonly string[]): string =>
    `<tr>${cells.map((cell) => `<${tag}>${escapeHtml(cell)}</${tag}>`).join("")}</tr>`;
  const body = rows.map((cells) => line("td", cells)).join("");
  return `<div class="table"><table><thead>${line("th", header)}</thead><tbody>${body}</tbody></table></div>`;
}

function escapeHtml(text: string): string {
  return text.replaceAll(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}
