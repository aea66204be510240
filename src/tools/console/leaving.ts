/** Asks before the user leaves an unsaved edit or running work. */

import { useLayoutEffect } from "preact/hooks";

/** One entry for each component that has something to lose. */
const questions = new Set<{ readonly question: string }>();

const discardQuestion = "Discard your unsaved changes?";

/** Asks `question` before a navigation, and lets the browser ask before a reload. Null asks nothing. */
export function useLeaveQuestion(question: string | null): void {
  // A layout effect ends before the `hashchange` event of a navigation that follows a save.
  useLayoutEffect(() => {
    if (question === null) return undefined;
    const entry = { question };
    const hold = (event: Event): void => event.preventDefault();
    questions.add(entry);
    addEventListener("beforeunload", hold);
    return () => {
      questions.delete(entry);
      removeEventListener("beforeunload", hold);
    };
  }, [question]);
}

/**
 * Asks before a reload or a navigation discards an edit.
 *
 * @returns a function for Escape and Cancel, which asks too, and returns whether the edit may be discarded
 */
export function useUnsaved(isUnsaved: boolean): () => boolean {
  useLeaveQuestion(isUnsaved ? discardQuestion : null);
  return () => !isUnsaved || confirm(discardQuestion);
}

export function hasQuestions(): boolean {
  return questions.size > 0;
}

/** Asks each pending question, and returns whether the user has agreed to all. */
export function mayLeave(): boolean {
  return [...new Set([...questions].map(({ question }) => question))].every((question) => confirm(question));
}
