/**
 * Reads from the id of a group whether it was recovered.
 *
 * A recovery makes a new group from one surviving node, and can lose writes.
 */

/**
 * Returns the generation of the group's last recovery, or null without one. The id of a group is
 * `hash.generation.epoch`, and only a recovery gives it a generation beyond that of its creation.
 */
export function recoveryOf(groupId: string | null): number | null {
  const [, generation = 0, epoch = 0] = (groupId ?? "").split(".").map(Number);
  return generation > epoch ? generation : null;
}
