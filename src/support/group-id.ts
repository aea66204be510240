/** Reads from the id of a group whether it was recovered. */

/** The id of a group is `hash.generation.epoch`. Only a recovery gives it a generation beyond that of its creation. */
export function recoveryOf(groupId: string | null): number | null {
  const [, generation = 0, epoch = 0] = (groupId ?? "").split(".").map(Number);
  return generation > epoch ? generation : null;
}
