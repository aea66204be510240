/** Messages by which raftctl tells apart errors that have the same code, also from servers of other releases. */

export const needsToken = "This API requires the header Authorization: Bearer <API_TOKEN>.";
export const noSuchPath = "No such path. GET / lists the available ones. Encode a slash inside a name as %2F.";
export const misplacedPath =
  "The API's paths begin with /v1/. To serve it below another path, use mountStore(path) of durable-raft.";
