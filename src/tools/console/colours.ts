/** The page's colours for elements that draw themselves, such as a canvas. */

/** Returns the present values of colours of the style sheet, which depend on the light or dark mode. */
export function coloursOf<Name extends string>(parent: Element, names: readonly Name[]): Record<Name, string> {
  const probe = document.createElement("span");
  parent.append(probe);
  const found = names.map((name) => {
    probe.style.color = `var(--${name})`;
    return [name, getComputedStyle(probe).color] as const;
  });
  probe.remove();
  return Object.fromEntries(found) as Record<Name, string>;
}
