/** A mock payment provider, so that the shop runs without an account. It moves no money. */

export async function charge(request: Request): Promise<Response> {
  const { card } = await request.json<{ card: string }>();
  await scheduler.wait(500);
  if (card === "flaky" && Math.random() < 0.5) return new Response("Try again", { status: 503 });
  return card === "declined" ? new Response("Declined", { status: 402 }) : new Response("Charged");
}
