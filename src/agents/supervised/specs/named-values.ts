/** The states and inputs that specs name by reference, for a continuous backup of the feeds. */
import type { NamedValue } from '../../../protocols/replication/feed-journal.ts';
import type { SavedStates } from '../saves/saved-states.ts';
import type { SpecStore } from './spec-store.ts';

export function namedValuesOf(specs: SpecStore, states: SavedStates): NamedValue[] {
  const { isReachable } = states.orderedStates;
  return [...specs.agents.referring].flatMap(({ id, current }) => {
    if (current === undefined) return [];
    const { author, spec, references } = current;
    const fetch = states.chunksOf({ id, kind: spec.kind });
    return references.map((value) => {
      // With a quorum, hosts bring states to the validators. Inputs never go there.
      const isKept = isReachable && value.hash !== spec.storedInput?.hash;
      return { value, fetch, isAtRisk: !isKept && (states.store.has(value) || specs.isLive(author)) };
    });
  });
}
