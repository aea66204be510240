/** The errors with which the proxy ends a call. */

/** The codes of gRPC that the proxy creates or examines. It passes the others on. */
export const grpcCode = {
  unknown: 2,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const;

/** Clients compare texts, so those that etcd has are copied exactly. */
export class GrpcError extends Error {
  override readonly name = "GrpcError";
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export const noCredentialsText = "etcdserver: user name is empty";
export const noLeaderText = "etcdserver: no leader";

export function noLeader(): GrpcError {
  return new GrpcError(grpcCode.unavailable, noLeaderText);
}

/** For a request that was never sent. etcd's Go client repeats a write only after this text. */
export function notConnected(): GrpcError {
  return new GrpcError(grpcCode.unavailable, "there is no connection available");
}

/** For a request that may have taken effect, and for a stream that its client should resume. */
export function connectionLost(): GrpcError {
  return new GrpcError(grpcCode.unavailable, "etcdserver: request timed out, possibly due to connection lost");
}

export function serverStopped(): GrpcError {
  return new GrpcError(grpcCode.unavailable, "etcdserver: server stopped");
}

export function malformedRequest(reason: string): GrpcError {
  return new GrpcError(grpcCode.internal, `grpc: error unmarshalling request: ${reason}`);
}

export function hasCode(error: unknown, ...codes: readonly number[]): error is GrpcError {
  return error instanceof GrpcError && codes.includes(error.code);
}
