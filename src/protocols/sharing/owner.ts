/**
 * Chooses the one node that acts for all, for example to raise an alert, probe or notify an agent, or represent a zone.
 *
 * Uses rendezvous hashing (Thaler and Ravishankar, 1996): the node with the highest hash for the key wins. Pure.
 *
 * Invariants: nodes with the same view choose the same owner, without messages. When the owner leaves, the node with
 * the next highest hash takes over. When a node joins or leaves, only the keys that it owns move.
 */
import { hash } from 'node:crypto';
import { memoized } from '../../base/collections/maps.ts';

/** The size of the hash cache. A hash costs a microsecond, and the same ones are needed repeatedly. */
const maxRemembered = 16_384;
const drawOf = memoized(maxRemembered, (text: string): string => hash('sha256', text, 'hex'));

/**
 * Returns the owner of `key` among `nodes`, regardless of their order, or undefined if there are none.
 * `turn` skips that many owners, and wraps around after the last.
 */
export function ownerOf<Node extends string>(key: string, nodes: Iterable<Node>, turn = 0): Node | undefined {
  if (turn > 0) {
    const left = new Set(nodes);
    for (let passed = turn % Math.max(1, left.size); passed > 0; passed--) left.delete(ownerOf(key, left) as Node);
    return ownerOf(key, left);
  }
  let owner: Node | undefined;
  let highest = '';
  for (const node of nodes) {
    const draw = drawOf(`${key} ${node}`);
    if (draw <= highest) continue;
    owner = node;
    highest = draw;
  }
  return owner;
}
