/** A chapter with more keys than fit into one page or command, which pass through every kind of copy. */

import type { RaftClient } from "../../../../src/client/index.ts";
import type { Story } from "./story.ts";

const keys = 1200;
const keyOf = (at: number): string => `stock/${String(at).padStart(4, "0")}`;

async function putAll(raft: RaftClient, from: number, to: number, value: string): Promise<void> {
  for (let first = from; first < to; first += 120) {
    const numbers = Array.from({ length: Math.min(120, to - first) }, (_, at) => first + at);
    await raft.txn({ success: numbers.map((at) => ({ put: { key: keyOf(at), value: `${value} ${at}` } })) });
  }
}

/** After each step, the operated deployment reads the newest copy, and the twin reads the original. */
export async function copyWarehouse(story: Story): Promise<void> {
  const { site, folder, random, transcript } = story;
  const open = (group: string): RaftClient => site.connect({ group, token: "root" });
  const raft = open("depot");
  const step = async (group: string, renamed: string, ...lines: string[]): Promise<void> => {
    let [reader, prefix] = [raft, "stock/"];
    await story.raftctl(...lines);
    await story.operate(() => Promise.resolve(([reader, prefix] = [open(group), renamed])));
    const place = `the stock in ${group}`;
    for await (const entry of reader.list({ prefix, pageSize: 1000 })) {
      transcript.add(place, [entry.key.slice(prefix.length), entry.value]);
    }
    transcript.add(place, await reader.once(`${prefix}invoice`, {}, () => "sent again"));
  };

  await site.raftctl("group put depot");
  await putAll(raft, 0, keys, "first");
  await raft.put("stock/catalog", "é".repeat(200_000));
  await story.raftctl("--group depot backup");
  await raft.once("stock/invoice", {}, () => "sent");
  await putAll(raft, random.below(100), keys - random.below(50), "second");
  await raft.deleteMany({ start: keyOf(100 + random.below(100)), end: keyOf(250) });
  await story.raftctl("--group depot backup");
  const { revision } = await raft.put(keyOf(200), "created again");
  await story.operate(() => putAll(raft, keys - 50, keys + 150, "a mistake"));

  await step("depot", "stock/", `--group depot restore --into depot --revision ${revision} --exact --yes`);
  await step("annex", "spare/", "--group depot restore --into annex --only stock/ --prefix spare/");
  const [backup, exported] = [`${folder}/annex.ndjson.gz`, `${folder}/shed.${random.pick(["csv", "json", "ndjson"])}`];
  await step("shed", "spare/", `--group annex backup ${backup}`, `restore ${backup} --into shed`);
  await step(
    "barn",
    "spare/",
    "group put barn",
    `--group shed export ${exported} --with-private`,
    `--group barn import ${exported}`,
  );
}
