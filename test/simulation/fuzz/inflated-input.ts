/** Draws inputs in which one part of a valid text is repeated up to the size limit of its door. */

import { gzipSync } from "node:zlib";
import { Random } from "../core/random.ts";

export interface Door {
  /** The path below a group. */
  readonly path: string;
  readonly isSocket?: boolean;
  readonly maxLength: number;
  readonly samples: readonly string[];
}

export interface InflatedInput {
  readonly door: Door;
  readonly body: string | Uint8Array<ArrayBuffer>;
  /** How many clients send it at the same time. */
  readonly clients: number;
  readonly description: string;
}

const mebi = 1024 * 1024;
const put = '{"put":{"key":"a","value":"b","metadata":{"m":[1]},"ttl":"1h","content_type":"a/b"}}';
const lines = [put, `{"id":1,"get":{"prefix":"a","limit":1}}\n${put}`, '{"increment":{"key":"n","by":1}}'];
const etcdWatch = '{"create_request":{"key":"YQ==","filters":[0],"start_revision":"0"}}';

export const doors: readonly Door[] = [
  { path: "txn", maxLength: 4 * mebi, samples: [`{"if":[{"key":"a","exists":true}],"then":[${put}]}`] },
  { path: "get", maxLength: 4 * mebi, samples: ['{"keys":["a",{"key":"YQ==","key_encoding":"base64"}]}'] },
  { path: "batch", maxLength: 16 * mebi, samples: [put, `${put}\n{"get":{"key":"a"}}`] },
  { path: "stream", isSocket: true, maxLength: 4 * mebi, samples: lines },
  { path: "cluster/transfer", maxLength: mebi, samples: ['{"to":"none"}'] },
  {
    path: "import?dry_run=true",
    maxLength: 9 * mebi,
    samples: [
      '{"key":"a","value":"b","metadata":{"m":[1]},"ttl_ms":1000}\n{"key":"YQ==","key_encoding":"base64","value":""}',
      '[{"key":"a","value":"Yg==","base64":true,"metadata":[1],"expiration_ttl":60}]',
      '{\n"a": {"value":"b","metadata":[1]}, "c": "d"}',
      '[{"key":"a","flags":1,"value":"Yg=="}]',
      '{"header":{"cluster_id":1},"kvs":[{"key":"YQ==","mod_revision":2,"value":"Yg=="}],"count":1}',
    ],
  },
  {
    path: "v3/kv/txn",
    maxLength: 2 * mebi,
    samples: ['{"compare":[{"key":"YQ==","version":"1"}],"success":[{"request_put":{"key":"YQ==","value":"Yg=="}}]}'],
  },
  { path: "v3/lease/keepalive", maxLength: 2 * mebi, samples: ['{"ID":"1"}'] },
  { path: "v3/watch", isSocket: true, maxLength: 4 * mebi, samples: [etcdWatch] },
];

/** What is repeated: an opening part, and the closing part that follows all openings. `#` becomes a running number. */
const units: readonly (readonly [open: string, close?: string])[] = [
  ["\n", "\r", "\r\n", " ", "\uFEFF", "x", "é", "\u{1F600}", "0", "9", "=", "A", '"', "\\", "}", "]", ",", ":"],
  ["\\\\", '\\"', "\\u0041", "\\n", "1\n", "{}", "{}\n", "} ", "{},", "[],", "0,", '"",', "1e9,", '"a":', "[", "{"],
  ["12345678901234567,", '"k#":0,', '{"k#":0},', '"k#":{},'],
]
  .flat()
  .map((open): readonly [string, string?] => [open])
  .concat([
    ["[", "]"],
    ['{"a":', "}"],
    ['{"txn":{"then":[', "]}}"],
    ['{"request_txn":{"success":[', "]}}"],
  ]);

/** @param maxLength lowers the limits of all doors */
export function drawInput(seed: number, maxLength = Number.POSITIVE_INFINITY): InflatedInput {
  const random = new Random(seed, "inflated input");
  const door = random.pick(doors);
  const sample = random.pick(door.samples);
  const [open, close = ""] = random.pick(units);
  // Most changes beside a sign of the syntax leave the text valid, or valid for long.
  const places = [0, ...Array.from(sample.matchAll(/[[{,:"\n]|\d|\}$/g), ({ index }) => index + 1)];
  const at = random.pick(places);
  const length = Math.min(door.maxLength, maxLength) * (random.chance(0.6) ? 0.99 : random.next() ** 3);
  const count = Math.floor(length / (new TextEncoder().encode(open + close).length + (open.includes("#") ? 5 : 0)));
  const inner = close === "" ? "" : `${open.endsWith(":") ? "0" : ""}${close.repeat(count)},`;
  const text = sample.slice(0, at) + repeated(open, count) + inner + sample.slice(at);
  const isCompressed = door.isSocket !== true && random.chance(0.3);
  const clients = random.chance(0.1) ? 12 : 1;
  const how = `${isCompressed ? ", as gzip" : ""}${clients > 1 ? `, by ${clients} clients` : ""}`;
  return {
    door,
    body: isCompressed ? new Uint8Array(gzipSync(text, { level: 1 })) : text,
    clients,
    description: `${door.path}: ${count} times ${JSON.stringify(open + close)} after ${JSON.stringify(sample.slice(0, at))}${how}`,
  };
}

function repeated(unit: string, count: number): string {
  if (!unit.includes("#")) return unit.repeat(count);
  return Array.from({ length: count }, (_, at) => unit.replace("#", String(at))).join("");
}
