/** Builds pieces of Markdown. */

/** Joins blocks, and leaves out those that are empty or missing. */
export function paragraphs(...blocks: readonly (string | false | undefined)[]): string {
  return blocks.filter(Boolean).join("\n\n");
}

/** An item of a list, which may have several lines. */
export function listItem(text: string): string {
  return `- ${text.replaceAll(/\n(?=.)/g, "\n  ")}`;
}

/** The anchor of a heading, as GitHub makes it. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\w\- ]/g, "")
    .replaceAll(" ", "-");
}
