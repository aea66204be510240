/** Tests which server and which token a command takes. */

import { chmodSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import {
  normalizeUrl,
  readSettings,
  refuseEmptyVariables,
  resolveSettings,
  writeSettings,
} from "../../../src/tools/cli/settings.ts";

const stored = { url: "https://a.example", servers: { "https://a.example": { token: "stored", group: "shop" } } };

test("a flag is stronger than a variable, and a variable stronger than the file", () => {
  expect(resolveSettings({}, {}, { servers: {} })).toMatchObject({ url: "http://localhost:8787" });
  expect(resolveSettings({}, {}, stored)).toMatchObject({ url: "https://a.example", token: "stored", group: "shop" });
  const environment = { RAFT_TOKEN: "variable", RAFT_GROUP: "" };
  expect(resolveSettings({}, environment, stored)).toMatchObject({ token: "variable", group: "shop" });
  expect(resolveSettings({ token: "flag" }, environment, stored)).toMatchObject({ token: "flag" });
});

test.each([
  ["RAFT_URL", "--url"],
  ["RAFT_GROUP", "--group"],
  ["RAFT_TOKEN", "--token"],
])("an empty %s is refused, unless %s is given", (name, flag) => {
  for (const value of ["", " "]) {
    expect(() => refuseEmptyVariables([flag], {}, { [name]: value }, stored)).toThrow(`${name} is empty.`);
    expect(() => refuseEmptyVariables([], {}, { [name]: value }, stored)).not.toThrow();
  }
  expect(() => refuseEmptyVariables([flag], {}, {}, stored)).not.toThrow();
});

test("an empty RAFT_TOKEN means no token if no login would replace it", () => {
  expect(() => refuseEmptyVariables(["--token"], {}, { RAFT_TOKEN: "" }, { servers: {} })).not.toThrow();
});

test("a group that a URL would resolve is refused", () => {
  expect(() => resolveSettings({ group: ".." }, {}, stored)).toThrow("is not the name of a group");
  expect(() => resolveSettings({}, { RAFT_GROUP: "." }, stored)).toThrow("is not the name of a group");
});

test("a token by flag or variable replaces a stored user", () => {
  const withUser = { url: stored.url, servers: { [stored.url]: { user: "root:secret" } } };
  expect(resolveSettings({ token: "flag" }, {}, withUser)).toMatchObject({ token: "flag", user: undefined });
  expect(resolveSettings({}, { RAFT_TOKEN: "set" }, withUser)).toMatchObject({ token: "set", user: undefined });
});

test("a stored token goes to its own server alone", () => {
  expect(resolveSettings({ url: "https://b.example" }, {}, stored).token).toBeUndefined();
  expect(resolveSettings({}, { RAFT_URL: "http://a.example" }, stored).token).toBeUndefined();
  expect(resolveSettings({ url: "https://a.example/" }, {}, stored).token).toBe("stored");
});

test("an address can be short", () => {
  expect(normalizeUrl("localhost:2379")).toBe("http://localhost:2379");
  expect(normalizeUrl("a.example:2379")).toBe("https://a.example:2379");
  expect(normalizeUrl("https://a.example/raft/")).toBe("https://a.example/raft");
  expect(normalizeUrl("https://a.example/v1/")).toBe("https://a.example");
  expect(() => normalizeUrl("a.example:2379,b.example:2379")).toThrow("several addresses");
  expect(() => normalizeUrl("https://a.example/#/data?group=stage")).toThrow("names a group");
  for (const wrong of ["", "ftp://a.example", "http://user:secret@a.example"]) {
    expect(() => normalizeUrl(wrong)).toThrow("is not an address");
  }
});

test.skipIf(process.platform === "win32")("only the user can read the file", () => {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-settings-"));
  const path = join(folder, "raftctl", "settings.json");
  expect(readSettings(path)).toEqual({ servers: {} });
  writeSettings(path, stored);
  expect(statSync(path).mode & 0o777).toBe(0o600);
  chmodSync(path, 0o644);
  expect(readSettings(path)).toEqual(stored);
  expect(statSync(path).mode & 0o777).toBe(0o600);
  rmSync(folder, { recursive: true });
});

test.each(["https://ann:secret@host", "ann:secret@host", "http://ann:secret,/@x@host", "http://host?token=secret"])(
  "the error for the address %s does not print its secret",
  (address) => {
    expect(() => normalizeUrl(address)).toThrow(/^(?!.*secret).*host/);
  },
);
