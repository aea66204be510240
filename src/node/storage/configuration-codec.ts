/** Encodes configurations and their changes, for the log and for frames. */

import type { ByteReader, ByteWriter } from "../../bytes/records.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { ConfigurationChange, MemberChange, NodeId } from "../../raft/entry.ts";

// Positions in these lists never change: they are stored in logs.
const changeTypes: readonly MemberChange["type"][] = ["addVoter", "addLearner", "remove", "addPromotable"];
const transitions: readonly ConfigurationChange["transition"][] = ["auto", "implicit", "explicit", "forced"];
/** Added to the tag of a change that has attributes. */
const attributesFollow = 0x80;

export function writeChange(writer: ByteWriter, { changes, transition }: ConfigurationChange): void {
  writer.u8(transitions.indexOf(transition)).u16(changes.length);
  for (const { type, id, attributes } of changes) {
    writer.u8(changeTypes.indexOf(type) + (attributes === undefined ? 0 : attributesFollow)).text(id);
    if (attributes !== undefined) writer.text(attributes);
  }
}

export function readChange(reader: ByteReader): ConfigurationChange {
  const transition = reader.choice(transitions);
  return { changes: readList(reader, readMemberChange), transition };
}

function readMemberChange(reader: ByteReader): MemberChange {
  const number = reader.u8();
  const change = { type: reader.choice(changeTypes, number % attributesFollow), id: reader.text() };
  return number < attributesFollow ? change : { ...change, attributes: reader.text() };
}

export function writeConfiguration(writer: ByteWriter, configuration: Configuration): void {
  const { voters, outgoing, learners, learnersNext, autoLeave, promoting } = configuration;
  for (const ids of [voters, outgoing, learners, learnersNext, promoting]) {
    writer.u16(ids.length);
    for (const id of ids) writer.text(id);
  }
  writer.flag(autoLeave);
  const attributes = Object.entries(configuration.attributes);
  writer.u16(attributes.length);
  for (const [id, text] of attributes) writer.text(id).text(text);
}

export function readConfiguration(reader: ByteReader): Configuration {
  const ids = (): NodeId[] => readList(reader, () => reader.text());
  const [voters, outgoing, learners, learnersNext, promoting] = [ids(), ids(), ids(), ids(), ids()];
  const autoLeave = reader.flag();
  const attributes = Object.fromEntries(readList(reader, () => [reader.text(), reader.text()] as const));
  return { voters, outgoing, learners, learnersNext, autoLeave, promoting, attributes };
}

/** Reads a list of items that begin with the length of a text, so each has at least four bytes. */
function readList<Item>(reader: ByteReader, read: (reader: ByteReader) => Item): Item[] {
  return reader.list(read, reader.u16(), 4);
}
