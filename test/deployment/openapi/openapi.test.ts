/** The OpenAPI document against the API that it describes: its addresses, their parameters, and its own references. */

import { beforeAll, describe, expect, test } from "vitest";
import { livenessRoutes } from "../../../src/deployment/admin-routes/probes.ts";
import { createApp, guardedResources } from "../../../src/deployment/app.ts";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { Authorizer } from "../../../src/store/http/auth/auth.ts";
import { incrementParameters } from "../../../src/store/http/routes/kv.ts";
import { parametersOf } from "../../../src/store/http/routes/resource.ts";
import { GroupRegistrar } from "../../../src/store/service/system/groups/registrar.ts";
import * as accepted from "../../../src/store/http/accepted.ts";
import { describeOperations } from "../../../src/deployment/openapi/document.ts";
import { queryOf, type Schema } from "../../../src/store/http/openapi/schema.ts";
import { type ErrorBody, TestClient } from "../../store/http/client.ts";

const operations = describeOperations();
const resources = [...new Set(operations.map(({ resource }) => resource))];
const groups = ["/v1", "/v1/groups/g1"];
const bases = { root: [""], group: groups, both: ["", ...groups] } as const;

const described = operations.flatMap((operation) =>
  bases[operation.resource.scope ?? "group"].map((base) => {
    return { method: operation.method, path: base + operation.path.replaceAll(/\{\w+\}/g, "x1"), operation };
  }),
);

/** etcd's API is described by etcd. */
const patterns = [...new Set(createApp().routes.map(({ path }) => path))]
  .filter((path) => !/(?<!\/deployment)\/(?:v3|v3alpha|v3beta|version|health)(?:\/|$)/.test(path))
  // The files of the console are no part of the API.
  .filter((path) => !path.startsWith("/console"))
  // One of etcd's clients knows its own address of watches; under a group the address is ours alone.
  .filter((path) => path !== "/watch")
  // These are middleware.
  .filter((path) => path !== "/*" && path !== "/v1/tokens/:id/*");

/** Each address lists its methods when it refuses another one. */
const routes: { readonly method: string; readonly path: string }[] = [];
beforeAll(async () => {
  const client = new TestClient();
  for (const path of patterns) {
    const { headers } = await client.send("OPTIONS", path.replaceAll(/:\w+|\*/g, "x1"));
    const methods = (headers.get("allow") ?? "unknown").split(", ");
    routes.push(...methods.filter((method) => method !== "HEAD").map((method) => ({ method, path })));
  }
});

function matches(pattern: string, path: string): boolean {
  const expression = pattern.replaceAll(/:\w+/g, "[^/]+").replaceAll("*", ".+");
  return new RegExp(`^${expression}$`).test(path);
}

const nameOf = ({ method, path }: { readonly method: string; readonly path: string }): string => `${method} ${path}`;

describe("the addresses", () => {
  test("that are described exist", () => {
    const missing = described.filter(({ method, path }) => {
      return !routes.some((route) => route.method === method && matches(route.path, path));
    });
    expect(missing.map(nameOf)).toEqual([]);
  });

  test("that exist are described", () => {
    const silent = routes.filter((route) => {
      return !described.some(({ method, path }) => route.method === method && matches(route.path, path));
    });
    expect(routes.length).toBeGreaterThan(20);
    expect(silent.map(nameOf)).toEqual([]);
  });

  test("take the parameters that are described, and no others", async () => {
    const taken: Record<string, readonly string[]> = {};
    // Monitors add parameters of their own to `/readyz`.
    const strict = described.filter(({ path }) => !path.endsWith("/readyz"));
    for (const one of strict.filter(({ operation }) => operation.query !== null)) {
      const response = await new TestClient().send(one.method, `${one.path}?no-such=1`);
      const { error } = await response.json<ErrorBody>();
      taken[nameOf(one)] = / This path takes (.*)\.$/.exec(error.message)?.[1]?.split(", ").toSorted() ?? [
        error.message,
      ];
    }
    const expected = strict.flatMap((one) => {
      const names = Object.keys(queryOf(one.operation));
      return names.length === 0 ? [] : [[nameOf(one), names.toSorted()] as const];
    });
    expect(taken).toEqual(Object.fromEntries(expected));
  });
});

describe("the names that the API accepts", () => {
  test("are the described parameters and bodies", () => {
    const expected = operations.map((one) => {
      const inputs = { known: Object.keys(queryOf(one)), hasBody: one.body !== undefined };
      return [nameOf(one).replaceAll(/\{\w+\}/g, "*"), inputs];
    });
    const cluster = new ClusterClient();
    const { ofDeployment, ofGroup } = guardedResources(new Authorizer(cluster).tokens, new GroupRegistrar(cluster));
    const declared = [...livenessRoutes, ...ofDeployment, ...ofGroup].flatMap((resource) =>
      Object.entries(resource.routes).map(([method, route]) => [
        `${method} ${resource.path.replaceAll(/:\w+/g, "*")}`,
        { known: parametersOf(route), hasBody: route.hasBody ?? false },
      ]),
    );
    declared.push(["POST /kv/*/increment", { known: incrementParameters, hasBody: false }]);
    expect(Object.fromEntries(declared)).toEqual(Object.fromEntries(expected));
  });

  const schemas = Object.assign({}, ...resources.map((resource) => resource.schemas)) as Record<string, Schema>;
  const fieldsOf = (schema: Schema = {}): Record<string, Schema> =>
    typeof schema["$ref"] === "string"
      ? fieldsOf(schemas[schema["$ref"].replace(/.*\//, "")])
      : (schema["properties"] as Record<string, Schema>);
  const bodyOf = (route: string): Schema | undefined =>
    operations.find((one) => nameOf(one) === route)?.body?.content["application/json"]?.schema;
  const choicesOf = (name: string) => schemas[name]?.["anyOf"] as Schema[];
  const kinds = Object.assign({}, ...choicesOf("Operation").map(fieldsOf)) as Record<string, Schema>;

  test.each<readonly [string, readonly string[], Schema | undefined]>([
    ...Object.entries(accepted.operationFields).map(
      ([kind, names]) => [kind, names, kinds[kind] ?? schemas["Compare"]] as const,
    ),
    ["a key", accepted.keyFields, choicesOf("KeyName")[1]],
    ["a move", accepted.moveFields, bodyOf("POST /move")],
    ["a token", accepted.rightsFields, bodyOf("POST /v1/tokens")],
    ["quotas", accepted.quotaFields, fieldsOf(bodyOf("POST /v1/tokens"))["quotas"]],
  ])("are the described fields of %s", (_, names, schema) => {
    expect(names.toSorted()).toEqual(Object.keys(fieldsOf(schema)).toSorted());
  });
});

describe("the document", () => {
  interface Document {
    readonly openapi: string;
    readonly paths: object;
    readonly components: object;
  }
  const load = async (): Promise<Document> => await (await new TestClient().get("/openapi.json")).json<Document>();

  test("is served, and has no broken references", async () => {
    const document = await load();
    expect(document.openapi).toBe("3.1.0");
    const references = [...JSON.stringify(document).matchAll(/"\$ref":"#([^"]*)"/g)].map(([, path = ""]) => path);
    const broken = references.filter((path) => {
      let found: unknown = document;
      for (const name of path.slice(1).split("/")) found = (found as Record<string, unknown> | undefined)?.[name];
      return found === undefined;
    });
    expect(references.length).toBeGreaterThan(20);
    expect(broken).toEqual([]);
  });

  test("has unique operation ids, paths and schemas", () => {
    expect(new Set(operations.map(({ id }) => id)).size).toBe(operations.length);
    expect(new Set(operations.map(nameOf)).size).toBe(operations.length);
    const schemas = resources.flatMap(({ schemas: named = {} }) => Object.keys(named));
    expect(new Set(schemas).size).toBe(schemas.length);
  });

  test("describes every path of a resource", async () => {
    const { paths } = await load();
    expect(Object.keys(paths).toSorted()).toEqual([...new Set(operations.map(({ path }) => path))].toSorted());
  });
});
