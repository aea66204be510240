/** Binds a text area to the shared document. */

import YProvider from "y-partyserver/provider";
import * as Y from "yjs";

const area = document.getElementById("text") as HTMLTextAreaElement;
const status = document.getElementById("status") as HTMLOutputElement;
const shared = new Y.Doc();
const text = shared.getText();
// Without `disableBc`, two tabs of one browser would also reach each other without the server.
const provider = new YProvider(location.host, "notes", shared, { party: "document", disableBc: true });

provider.on("sync", (isSynced: boolean) => {
  status.value = isSynced ? "Connected" : "Reconnecting… You can keep typing.";
  status.classList.toggle("connected", isSynced);
});

// An edit replaces one range, which ends at the caret. Whole code points are compared, so that no emoji is cut in half.
area.addEventListener("input", () => {
  const [before, after] = [Array.from(text.toJSON()), Array.from(area.value)];
  let behindCaret = Array.from(area.value.slice(area.selectionEnd)).length;
  for (; behindCaret > 0 && before.at(-1) === after.at(-1); behindCaret -= 1) {
    before.pop();
    after.pop();
  }
  let same = 0;
  while (same < before.length && before[same] === after[same]) same += 1;
  const start = before.slice(0, same).join("").length;
  shared.transact(() => {
    text.delete(start, before.slice(same).join("").length);
    text.insert(start, after.slice(same).join(""));
  });
});

// When another person edits, each end of the selection stays behind the same character.
let selection: Y.RelativePosition[] = [];
shared.on("beforeAllTransactions", () => {
  selection = [area.selectionStart, area.selectionEnd].map((at) => Y.createRelativePositionFromTypeIndex(text, at, -1));
});
text.observe((_, { local }) => {
  if (local) return;
  const [start = 0, end = 0] = selection.map((at) => Y.createAbsolutePositionFromRelativePosition(at, shared)?.index);
  const direction = area.selectionDirection;
  area.value = text.toJSON();
  area.setSelectionRange(start, end, direction);
});
