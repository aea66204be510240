/**
 * The parts of `jose` that verify a token, which are evaluated only when the first one arrives.
 *
 * It must import nothing of this package. esbuild wraps all that a dynamic import can reach in functions, and can then
 * no longer remove their unused parts, even in a Worker that never makes the import.
 */

export { createRemoteJWKSet, errors, jwtVerify } from "jose";
