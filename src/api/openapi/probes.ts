/** Describes the paths for probes, metrics and the API itself for the OpenAPI document. */

import { answer, objectOf, type ResourceDescription, text } from "./schema.ts";

export const probesDescription: ResourceDescription = {
  name: "probes",
  description: "For load balancers and Prometheus.",
  scope: "both",
  paths: {
    "/readyz": {
      get: {
        id: "isReady",
        summary: "Checks that a leader serves linearizable reads.",
        answers: {
          200: answer("The group is ready.", objectOf({ status: { const: "ready" }, group: text, leader: text })),
        },
      },
    },
    "/metrics": {
      get: {
        id: "metrics",
        summary: "Metrics of all nodes for Prometheus.",
        answers: { 200: { description: "Prometheus' text format.", content: { "text/plain": { schema: text } } } },
      },
    },
  },
};

export const workerDescription: ResourceDescription = {
  name: "worker",
  description: "Paths that the Worker serves without a group.",
  scope: "root",
  paths: {
    "/healthz": {
      get: {
        id: "isAlive",
        summary: "Checks that the Worker runs. Needs no token.",
        query: null,
        answers: { 200: answer("The Worker runs.", objectOf({ status: { const: "ok" } })) },
      },
    },
    "/": {
      get: {
        id: "signposts",
        summary: "An index of the API.",
        query: null,
        answers: { 200: answer("Paths by purpose.", { type: "object" }) },
      },
    },
    "/openapi.json": {
      get: {
        id: "describeApi",
        summary: "This document.",
        query: null,
        answers: { 200: answer("OpenAPI 3.1.", { type: "object" }) },
      },
    },
  },
};
