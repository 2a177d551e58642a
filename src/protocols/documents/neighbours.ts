/**
 * Chooses the holders with which a node exchanges changes. Pure.
 *
 * Intuition: few holders all talk to each other. Many are placed on three rings, each in another random order, and a
 * node talks to both its neighbours on each. One ring connects them all, and three keep the paths short. A holder that
 * comes or goes changes only the links beside it. The order does not depend on the document, so documents with the
 * same holders use the same channels.
 *
 * Invariants: at most `maxNeighbours`; if all know the same holders, the choice is mutual and connects them all.
 */

const rings = [1, 2, 3];
export const maxNeighbours = 2 * rings.length;

export function neighboursOf<Id extends string>(self: Id, others: readonly Id[]): readonly Id[] {
  if (others.length <= maxNeighbours) return others;
  const chosen = rings.flatMap((ring) => {
    const order = around(self, others, ring);
    return [order[0], order.at(-1)] as Id[];
  });
  return [...new Set(chosen)];
}

/** Returns `others` in the order in which they follow `self` on a ring. */
export function around<Id extends string>(self: Id, others: readonly Id[], ring = 1): Id[] {
  const positioned = [self, ...others].map((id) => ({ id, position: positionOf(id, ring) }));
  const order = positioned.sort((a, b) => a.position - b.position || (a.id < b.id ? -1 : 1)).map(({ id }) => id);
  const own = order.indexOf(self);
  return [...order.slice(own + 1), ...order.slice(0, own)];
}

/** FNV-1a of the ring's number and the id. Ids are random already, so the hash need not be strong. */
function positionOf(id: string, ring: number): number {
  let hash = Math.imul(0x811c9dc5 ^ ring, 0x01000193);
  for (let index = 0; index < id.length; index++) hash = Math.imul(hash ^ id.charCodeAt(index), 0x01000193);
  return hash >>> 0;
}
