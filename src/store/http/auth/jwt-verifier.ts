/** Verifies JSON Web Tokens with the public keys of their issuer. */

import type { JWTPayload, JWTVerifyOptions, JWTVerifyResult } from "jose";
import { ApiError } from "../../../group/base/errors.ts";
import { logAccess } from "../../../group/base/log.ts";
import { isObject } from "../../../support/json/json.ts";
import { unauthorized } from "./caller.ts";
import type * as library from "./jose.ts";

type Jose = typeof library;

export interface JwtProvider {
  /** The address of its public keys. */
  readonly jwks: URL;
  readonly issuer: string;
  readonly audience: string[];
  /** The claim with the audience. Amazon Cognito's access tokens have it in `client_id`. */
  readonly audienceClaim: string;
}

/**
 * Only algorithms with a public key are accepted. With a shared secret, any reader of the settings could sign a token.
 */
const families = ["RS", "PS", "ES"].flatMap((family) => [256, 384, 512].map((bits) => `${family}${bits}`));
const algorithms = [...families, "EdDSA", "Ed25519"];
const keysTimeoutMs = 3000;
/** If a token names an unknown key, the provider's keys are fetched again, but at most once within this time. */
const keysPauseMs = 5000;
const clockToleranceSeconds = 5;

/**
 * The errors of `jose` that mean an invalid token, apart from failed checks of claims. Any other error is a failure of
 * the provider or of the network, and is not the caller's fault.
 */
const errorsOfTokens = [
  "JWTInvalid",
  "JWSInvalid",
  "JWSSignatureVerificationFailed",
  "JOSEAlgNotAllowed",
  "JOSENotSupported",
  "JWKSNoMatchingKey",
] as const;

/**
 * Returns a function that verifies a token and returns its claims. That function throws `unauthorized` if the token is
 * invalid, and `unavailable` if the provider's keys can't be read.
 */
export async function createVerifier(provider: JwtProvider): Promise<(jwt: string) => Promise<JWTPayload>> {
  const jose = await import("./jose.ts");
  const { jwks, issuer, audience, audienceClaim } = provider;
  const keys = jose.createRemoteJWKSet(jwks, { timeoutDuration: keysTimeoutMs, cooldownDuration: keysPauseMs });
  const options = { issuer, algorithms, clockTolerance: clockToleranceSeconds, requiredClaims: ["exp"] };
  return async (jwt) => {
    const { payload: claims } = await jose
      .jwtVerify(jwt, keys, options)
      .catch((error: unknown) => verifyWithEach(jose, jwt, options, error))
      .catch((error: unknown) => refuseUnverified(jose, error));
    // The subject becomes part of the scope of the caller's idempotency keys, so it must not be an object or a list.
    // Some providers send a number or null, which is accepted.
    if (isObject(claims.sub) || Array.isArray(claims.sub)) throw refused("sub", "invalid", claims.sub);
    const given = [claims[audienceClaim]].flat();
    if (audience.some((one) => given.includes(one))) return claims;
    throw refused(audienceClaim, audienceClaim in claims ? "check_failed" : "missing", claims[audienceClaim]);
  };
}

/**
 * Tries each key if `cause` says that several match the token. That happens if the provider has given two keys the same
 * id, or if the token names no key. Any other `cause` is thrown again.
 */
async function verifyWithEach(
  { errors, jwtVerify }: Jose,
  jwt: string,
  options: JWTVerifyOptions,
  cause: unknown,
): Promise<JWTVerifyResult> {
  if (!(cause instanceof errors.JWKSMultipleMatchingKeys)) throw cause;
  for await (const key of cause) {
    try {
      return await jwtVerify(jwt, key, options);
    } catch (error) {
      if (!(error instanceof errors.JWSSignatureVerificationFailed)) throw error;
    }
  }
  throw new errors.JWSSignatureVerificationFailed();
}

function refuseUnverified({ errors }: Jose, error: unknown): never {
  if (error instanceof errors.JWTExpired || error instanceof errors.JWTClaimValidationFailed) {
    throw refused(error.claim, error.reason, error.payload[error.claim]);
  }
  if (error instanceof errors.JOSEError && errorsOfTokens.some((kind) => error instanceof errors[kind])) {
    logAccess({ event: "unauthorized", reason: "invalid_jwt", check: error.code });
    throw unauthorized("This JSON Web Token is not valid here.");
  }
  throw new ApiError("unavailable", "The keys of the identity provider can't be read.");
}

/**
 * Logs a refused claim, and returns the error. The signature was valid, so the logged value comes from the provider.
 */
function refused(claim: string, check: string, value: unknown): ApiError {
  logAccess({ event: "unauthorized", reason: "invalid_jwt", claim, check, value: JSON.stringify(value ?? null) });
  const state = check === "missing" ? "is missing" : "is refused";
  return unauthorized(`This JSON Web Token is not valid here: its claim ${claim} ${state}.`);
}
