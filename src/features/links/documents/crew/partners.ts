/**
 * Chooses the devices of a crew to which this one offers its changes. Pure.
 *
 * Intuition: members take a few neighbours on random rings, which is enough because all can reach all. In a crew they
 * may not. So a device also walks once around the first ring, and adds each device that no partner before it reaches.
 * Where all reach all, the first one spares it the rest.
 *
 * Invariant: each of `others` is a partner, or is reached by a partner that is closer to it on the ring. That partner
 * follows the same rule, so by induction on the distance a change gets to every device that any path leads to.
 */
import { around, neighboursOf } from '../../../../protocols/documents/neighbours.ts';

/** `reachedBy` returns the devices to which one passes changes on, or undefined while that is not known. */
export function partnersOf(
  self: string,
  others: readonly string[],
  reachedBy: (device: string) => readonly string[] | undefined,
): Set<string> {
  const partners = new Set(neighboursOf(self, others));
  const reached = new Set<string>();
  for (const device of around(self, others)) {
    if (!reached.has(device)) partners.add(device);
    const further = partners.has(device) ? reachedBy(device) : [];
    // The caller asks this partner, and chooses again.
    if (further === undefined) break;
    for (const one of further) reached.add(one);
  }
  return partners;
}
