/** Restores the states and inputs that the archived specs of agents name, and that the agreed state does not hold. */

import { agentOfKey } from '../../agents/shared/hosts/entries.ts';
import { isShort, OwnStore } from '../../agents/supervised/saves/own-store.ts';
import { readSpec } from '../../agents/supervised/specs/entries.ts';
import { newestOf, type WrittenSpec } from '../../agents/supervised/specs/spec.ts';
import type { ValueReference } from '../../base/encoding/value-reference.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { withBulkShare } from '../../base/runtime/slices.ts';
import type { AgentId } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { chunksFrom, inParallel } from '../../protocols/store/archive/blocks.ts';
import type { ArchivePart } from '../../protocols/store/archive/part.ts';
import type { MachineValues } from '../../protocols/store/machine/row-store.ts';
import { dataPartsOf } from '../../protocols/store/values/tree-walk.ts';
import type { ChunkStore, Hash } from '../../storage/chunk-store.ts';

/** Values of up to 64 MiB are in memory while they are copied. */
export const valuesAtOnce = 4;

export interface NamedStates {
  readonly feeds: readonly FormerFeed[];
  readonly agreed: MachineValues;
  readonly part: ArchivePart;
  /** Those that its log lists. */
  readonly blocks: ReadonlySet<Hash>;
  /** A zone's archive leaves out what the validators of the mesh hold. */
  readonly isZone: boolean;
  readonly disk: ChunkStore;
}

/** Returns the agents whose latest state or input the archive should have, and lacks. */
export async function restoreNamedStates(named: NamedStates): Promise<AgentId[]> {
  const { feeds, agreed, part, blocks, isZone, disk } = named;
  const store = new OwnStore(withBulkShare(realClock), async () => disk);
  const restore = async (value: ValueReference): Promise<boolean> => {
    if (agreed.stateOf(value) === 'used') return true;
    // The validators keep a short state in its row.
    if (!blocks.has(value.hash)) return isZone || isShort(value);
    const fetch = chunksFrom((hash) => part.block(hash));
    // The lists are read first, because data is found only through them.
    if (!isShort(value)) await dataPartsOf(value, fetch);
    return store.fill(value, fetch);
  };
  const lacking = new Set<AgentId>();
  const restoreAgent = async ([id, written]: readonly [AgentId, readonly WrittenSpec[]]): Promise<void> => {
    for (const one of written) {
      for (const value of [one.spec.stored, one.spec.storedInput]) {
        if (value !== undefined && !(await restore(value)) && one === newestOf(written)) lacking.add(id);
      }
    }
  };
  const byAgent = Map.groupBy(specsIn(feeds), ({ id }) => id);
  await inParallel(byAgent, restoreAgent, valuesAtOnce);
  return [...lacking].sort();
}

function* specsIn(feeds: readonly FormerFeed[]): Generator<WrittenSpec & { readonly id: AgentId }> {
  for (const { author, entries } of feeds) {
    for (const [key, value] of entries) {
      const id = agentOfKey(key);
      const spec = id === undefined ? undefined : readSpec(value);
      if (id !== undefined && spec !== undefined) yield { id, author, spec };
    }
  }
}
