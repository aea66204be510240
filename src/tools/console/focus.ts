/** Keeps the keyboard's place when an action removes or disables the element that has the focus. */

/**
 * A browser then gives the focus to the page as a whole. This moves it to the nearest element that remains, and back
 * to a button that was only disabled while it worked. A view that knows a better place moves the focus itself.
 */
export function keepFocus(root: Element): void {
  let path: readonly HTMLElement[] = [];
  let fallback: HTMLElement | undefined;
  root.addEventListener("focusin", (event) => {
    if (event.target === fallback) return;
    fallback = undefined;
    path = event.composedPath().filter((one) => one instanceof HTMLElement);
  });
  const mend = (): void => {
    const active = document.activeElement;
    const nearest = path.find((one) => one.checkVisibility() && !one.matches(":disabled"));
    const isLost = nearest !== path[0] && (active === document.body || active === path[0]);
    if (nearest === undefined || nearest === active || !(isLost || active === fallback)) return;
    fallback = nearest === path[0] ? undefined : nearest;
    if (nearest.tabIndex < 0) nearest.tabIndex = -1;
    nearest.focus({ preventScroll: true });
  };
  const changes = { subtree: true, childList: true, attributeFilter: ["disabled", "hidden"] };
  new MutationObserver(() => requestAnimationFrame(mend)).observe(root, changes);
}
