/** Tests an upgrade from the previous release and its rollback under Cloudflare's default deploy, in which sockets outlast their release. */

import { expect, test } from "vitest";
import * as present from "../../../../src/index.ts";
import { loadRelease, loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { maxDeferralMs } from "../../system/object.ts";
import { Chat, deployClass, deployMaintenance, kinds, type Listener, listenTo, replicated, wrapped } from "./chat.ts";
import { User } from "../user.ts";
import { inWorld, minute, play, usualSettings } from "../world.ts";

const [formerStore, former] = [await loadRelease(previousRelease), await loadReplicated(previousRelease)];

test.each(kinds)("the sockets of $name work through an upgrade and a rollback", (kind) =>
  play(new Chat(kind, 1, former), async (chat) => {
    const [sockets, sent] = [[] as Listener[], [] as string[]];
    for (const library of [former, present, former]) {
      deployClass(chat, kind.classOn(library));
      sockets.push(await chat.enter());
      for (const socket of sockets) {
        const message = `line ${sent.length}`;
        socket.send({ id: sent.push(message), message });
        await chat.sleep(2000);
      }
      await chat.hibernate();
    }
    expect([await chat.texts(), sockets.flatMap(({ closes }) => closes)]).toEqual([sent, []]);
  }),
);

test("a watch and a stream of commands work through an upgrade and a rollback", () =>
  inWorld({ ...usualSettings, nodeClass: formerStore.KeyValueNode }, async (world) => {
    const open = async (path: string) => listenTo(await new User(world, "eu").client.openSocket(path));
    await world.ask(new User(world, "eu").client, "PUT", "kv/other");
    const [watch, stream] = [await open("watch?key=k"), await open("stream")];
    for (const [at, { KeyValueNode }] of [formerStore, present, formerStore].entries()) {
      deployClass(world, KeyValueNode);
      stream.send({ put: { key: "k", value: `write ${at}` } });
      await world.sleep(minute);
    }
    expect(watch.messages.join().match(/write \d/g)).toEqual(["write 0", "write 1", "write 2"]);
    expect([stream.messages.length, watch.closes, stream.closes]).toEqual([3, [], []]);
  }));

test("the previous release runs the work that a later release has held, once", () =>
  play(new Chat(replicated), async (chat) => {
    chat.isMailDown = true;
    await chat.room((room) => Promise.all([room.mail("a"), room.ringIn(minute)]));
    deployMaintenance(chat, "all");
    chat.isMailDown = false;
    await chat.sleep(2 * minute);
    chat.variables["RAFT_MAINTENANCE"] = "false";
    for (const library of [former, present]) {
      deployClass(chat, replicated.classOn(library));
      await chat.sleep(10 * minute);
      expect([chat.mails, (await chat.texts()).toSorted()]).toEqual([["a"], ["mailed", "rang"]]);
    }
  }));

test.each([
  ["deferred", maxDeferralMs],
  ["immediate", 0],
] as const)("a deploy that is %s closes a busy room after %i ms", (strategy, afterMs) =>
  play(new Chat(wrapped), async (chat) => {
    const [socket, sinceMs] = [await chat.enter(), chat.nowMs];
    deployMaintenance(chat, "all", strategy);
    while (socket.closes.length === 0 && chat.nowMs - sinceMs < 2 * maxDeferralMs) {
      socket.send({ message: "busy" });
      await chat.sleep(7000);
    }
    expect(chat.nowMs - sinceMs).toBeGreaterThan(afterMs);
    expect(chat.nowMs - sinceMs).toBeLessThan(afterMs + 8000);
  }),
);
