/** Tests that a timer which stays due is slowed down and reported, and that long work is not. */

import { expect, test } from "vitest";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { decode, encode, ids, inScene, journal, nodeClassOf, Scene } from "./scene.ts";

/** Each command is a statement, in which `?` is its time. The timer is due at the earliest row of `jobs`. */
function withTimer(statement: string, play: (scene: Scene, run: (text: string) => Promise<unknown>) => Promise<void>) {
  const nodeClass = nodeClassOf((sql) => {
    sql.exec("CREATE TABLE IF NOT EXISTS jobs (id INTEGER PRIMARY KEY, due INTEGER NOT NULL, tries DEFAULT 0)");
    return exactlyOnce(sql, {
      apply: (commands) =>
        commands.map(({ command, timeMs }) => {
          const text = decode(command);
          return encode(JSON.stringify(sql.exec(text, ...(text.includes("?") ? [timeMs] : [])).toArray()));
        }),
      query: () => encode(""),
      nextTimerMs: () => sql.exec<{ ms: number | null }>("SELECT min(due) AS ms FROM jobs").toArray()[0]!.ms,
      timerCommand: () => encode(statement),
    });
  });
  return inScene(new Scene(1, nodeClass), (scene) =>
    play(scene, (text) => scene.run((caller) => caller.group().propose(text))),
  );
}

async function entriesIn(scene: Scene, durationMs: number): Promise<number> {
  const last = (): number => Math.max(...ids.map((id) => scene.node(id).lastIndex));
  const before = last();
  await scene.pass(durationMs);
  return last() - before;
}

const isReported = (scene: Scene): boolean => scene.logs.some((line) => line.includes('"timer_stuck"'));

async function stuckTimers(scene: Scene): Promise<unknown[]> {
  const { nodes } = await scene.run((caller) => caller.group().$admin.status());
  return nodes.flatMap(({ status }) => status?.stuckTimer ?? []);
}

test("a timer whose command changes nothing is slowed down and reported, and the next one is on time", () =>
  withTimer("DELETE FROM jobs WHERE id > 1 AND due <= ?", async (scene, run) => {
    await run("INSERT INTO jobs (due) VALUES (?)");
    await scene.pass(5000);
    expect(await entriesIn(scene, 5000)).toBeLessThanOrEqual(3);
    expect(isReported(scene)).toBe(true);
    const stuck = await stuckTimers(scene);
    expect(stuck).toMatchObject([{ dueMs: scene.rows("n1", "jobs")[0]![1] }]);
    expect(JSON.stringify(stuck)).toContain("Let apply() move nextTimerMs()");
    await scene.pass(120_000);
    expect(await entriesIn(scene, 600_000)).toBeLessThanOrEqual(30);
    // A leader that left memory during these pauses would forget it.
    for (const pauseMs of [0, 20_000, 25_000, 45_000, 55_000]) {
      await scene.pass(pauseMs);
      expect(await stuckTimers(scene)).toEqual(stuck);
    }
    await run("UPDATE jobs SET id = 2, due = ? + 500");
    await scene.pass(1000);
    expect(scene.rows(scene.leader()!, "jobs")).toEqual([]);
    expect(await stuckTimers(scene)).toEqual([]);
  }));

test("a timer whose command writes, but leaves it due, is slowed down after a thousand commands", () =>
  withTimer("UPDATE jobs SET tries = tries + 1", async (scene, run) => {
    await run("INSERT INTO jobs (due) VALUES (?)");
    await scene.timeline.run(scene.nowMs + 120_000, () => isReported(scene));
    expect(scene.rows(scene.leader()!, "jobs")[0]?.[2]).toBe(1000);
    expect(await entriesIn(scene, 20_000)).toBeLessThanOrEqual(20);
    expect(await stuckTimers(scene)).toHaveLength(1);
  }));

test("long work at one due time runs at full speed, however late it begins", () =>
  withTimer("DELETE FROM jobs WHERE id = (SELECT min(id) FROM jobs)", async (scene, run) => {
    const numbers = "WITH RECURSIVE k(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM k WHERE i < 300)";
    await run(`${numbers} INSERT INTO jobs (due) SELECT -3600000 FROM k`);
    await scene.pass(300 * 70);
    expect(scene.rows(scene.leader()!, "jobs")).toEqual([]);
    expect(isReported(scene)).toBe(false);
  }));

const forms = { text: "tick", "an ArrayBuffer": encode("tick").buffer };

test.each(Object.entries(forms))("a timer's command may be %s, as that of propose()", async (_, command) => {
  for (const isWrapped of [false, true]) {
    const nodeClass = nodeClassOf((sql) => {
      const inner = journal(sql);
      const nextTimerMs = () => (decode(inner.query(encode(""), 0)) === "1" ? 0 : null);
      const machine = { ...inner, nextTimerMs, timerCommand: () => command as never };
      return isWrapped ? exactlyOnce(sql, machine) : machine;
    });
    await inScene(new Scene(1, nodeClass), async (scene) => {
      await scene.run((caller) => caller.propose("first"));
      await scene.pass(5000);
      for (const id of ids) expect(scene.rows(id).map(([, text]) => text)).toEqual(["first", "tick"]);
    });
  }
});
