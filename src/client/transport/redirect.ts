/** Follows a redirect only if the request keeps its method. */

/** Names the method of a request that follows redirects. The server refuses it if it arrives with another one. */
export const methodHeader = "x-raft-method";

/**
 * Sends a request, and follows a redirect if that keeps the method. A redirect that would turn the request into a GET
 * is returned to the caller, because the response to the GET could look like a success.
 */
export async function fetchWithSameMethod(
  send: (init: RequestInit) => Promise<Response>,
  init: RequestInit,
): Promise<Response> {
  const { method = "GET", body } = init;
  if (method === "GET" || method === "HEAD") return await send(init);
  const response = await send({ ...init, redirect: "manual" });
  const harmless = method === "POST" ? [307, 308] : [301, 302, 307, 308];
  // A browser hides the status of a redirect, and any runtime hides those of further ones. The header covers both cases.
  const mayFollow = harmless.includes(response.status) || (response.type as string) === "opaqueredirect";
  // A stream can be sent only once.
  if (!mayFollow || body instanceof ReadableStream) return response;
  await response.body?.cancel();
  const headers = { ...Object.fromEntries(new Headers(init.headers)), [methodHeader]: method };
  return await send({ ...init, headers, redirect: "follow" });
}
