/** Tests the effects that reach an object while it is being restored. */

import { expect, test } from "vitest";
import { minute, play } from "../world.ts";
import { Shops, telling } from "./shops.ts";

/** Sends effects to the object `bank`, and leaves them time for several attempts. */
async function callBank(world: Shops): Promise<void> {
  const note = (text: string) => ({ object: "ROOM", name: "bank", call: "note", args: [text], lane: text });
  await world.shop((shop) => shop.ask(note("plain"), { ...note("told"), ...telling("told") }));
  await world.sleep(10_000);
}

async function expectDeliveredOnce(world: Shops): Promise<void> {
  await world.sleep(minute);
  expect([await world.work(), await world.shop((shop) => shop.notes())]).toEqual([[], ["told ok"]]);
  const { sql } = world.object("bank/n1");
  const notes = Array.from(
    sql.exec("SELECT text FROM notes WHERE length(text) < 10 ORDER BY text"),
    ({ text }) => text,
  );
  expect(notes).toEqual(["plain", "saved", "told"]);
}

test("an effect is retried while its receiver is saved before a restore, and then takes effect once", () =>
  play(new Shops(), async (world) => {
    await world.shop((bank) => bank.note("saved"), "bank");
    await world.sleep(2000);
    await world.backUp();
    world.r2.before = (call) => /^put .*before_restore/.test(call) && callBank(world);
    expect(await world.restore("name=bank")).toMatchObject({ status: 200 });
    await expectDeliveredOnce(world);
  }));

test("an effect is retried until the interrupted restore of its receiver is repeated, and then takes effect once", () =>
  play(new Shops(), async (world) => {
    for (const text of ["saved", ...Array.from({ length: 12 }, () => "x".repeat(500_000))]) {
      await world.shop((bank) => bank.note(text), "bank");
    }
    const bytes = await world.shop((bank) => bank.$admin.export(), "bank");
    let readings = 0;
    // The third reading sends the rows, after a survey and a check.
    const breaking = () => new Response(bytes.slice(0, (readings += 1) < 3 ? undefined : -600_000)).body;
    await expect(world.shop((bank) => bank.$admin.restore(breaking), "bank")).rejects.toMatchObject({
      ambiguous: true,
    });
    await callBank(world);
    await world.shop((bank) => bank.$admin.restore(bytes), "bank");
    await expectDeliveredOnce(world);
  }));
