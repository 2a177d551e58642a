/** Reads one point of an archive, and says what it lacks. A restore and its rehearsal differ only in what they keep. */

import type { ValueReference } from '../../base/encoding/value-reference.ts';
import { createIdentity } from '../../base/identity/identity.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { withBulkShare } from '../../base/runtime/slices.ts';
import { feedFileHead, feedRecord, readFeedFile } from '../../crdt/feeds/feed-file.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import { dateOf } from '../../protocols/pbft/replicated.ts';
import type { ArchiveStores } from '../../protocols/store/archive/archive.ts';
import { chunksFrom, inParallel } from '../../protocols/store/archive/blocks.ts';
import { damagedArchive, entryKey } from '../../protocols/store/archive/format.ts';
import { HeadObject } from '../../protocols/store/archive/head.ts';
import { type Base, blocksOf, type InheritedBlocks } from '../../protocols/store/archive/part.ts';
import { type Replayed, type ReplayParts, replayArchive } from '../../protocols/store/archive/replay.ts';
import type { GroupDefinition } from '../../protocols/store/group/definition.ts';
import { continueGroup } from '../../protocols/store/group/recovery.ts';
import type { KnownValue, MachineValues } from '../../protocols/store/machine/row-store.ts';
import { ColdMarks } from '../../protocols/store/values/cold-marks.ts';
import { holderOf } from '../../protocols/store/values/released-values.ts';
import { assemble, dataPartsOf } from '../../protocols/store/values/tree-walk.ts';
import { ValueStore } from '../../protocols/store/values/value-store.ts';
import { type ChunkStore, MemoryChunkStore } from '../../storage/chunk-store.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import type { DefinedStateMachine } from '../options.ts';
import { type FoundGroup, iso } from './archived-groups.ts';
import { restoreNamedStates, valuesAtOnce } from './named-states.ts';
import { explainReplay, reducersWith, requireClock } from './recover.ts';
import { otherHomesIn } from './stored-queries.ts';

/** Values up to this size mostly wait for the store, so more of them are read at once. */
const small = { bytes: 4 << 20, atOnce: 32 };

export interface Point extends Pick<FoundGroup, 'definition' | 'part'> {
  readonly base: Base;
  readonly at: number;
  /** As in `ReplayParts`. */
  readonly anchor?: string | undefined;
}

export async function pointOf({ definition, part }: FoundGroup, at: number, anchor?: string): Promise<Point> {
  const base = await part.base(({ writtenAt }) => writtenAt <= at);
  if (base !== undefined) return { definition, part, base, at, anchor };
  throw damagedArchive(part.store.location, 'no snapshot before that point is sound. Try another point');
}

export function replayPoint(
  point: Point,
  rows: ChunkStore,
  machines: readonly DefinedStateMachine[],
  { pace, onBatch, ...buffers }: Pick<ReplayParts, 'pace' | 'onBatch'> & { readonly cacheBytes?: number } = {},
): Promise<Replayed> {
  const tree = new RowTree(rows, buffers);
  return replayArchive({
    ...point,
    tree,
    pace,
    onBatch,
    withMachine: (begin) => withMachineForLog(reducersWith(machines), begin, { tree }),
  }).catch(explainReplay);
}

export interface Contents {
  readonly archive: ArchiveStores;
  readonly point: Point;
  readonly replayed: Replayed;
  /** The group that continues from the point. */
  readonly next: GroupDefinition;
  /** What becomes of the large values. Unless they are copied, they are marked as cold. */
  readonly values: 'copied' | 'checked' | 'unread';
  readonly disks: { readonly values: ChunkStore; readonly states: ChunkStore };
  readonly cipher?: Cipher | undefined;
}

/** Reads the large values and the agents' states. Returns the losses, and the node's file of feeds. */
export async function readContents(contents: Contents): Promise<{ losses: string[]; feedFile: Uint8Array }> {
  const { archive, point, replayed, next, disks, cipher } = contents;
  const { machine, envelopes, blocks } = replayed;
  const missing = await restoreValues(contents, await blocksOf(archive, next.recovers));
  const [mesh = '', zone] = next.name.split('/');
  const feedFile = Buffer.concat([feedFileHead, ...envelopes.map((one) => feedRecord(one, cipher))]);
  const stateless = await restoreNamedStates({
    feeds: readFeedFile(feedFile, mesh, cipher).feeds,
    agreed: machine.values,
    part: point.part,
    blocks,
    isZone: zone !== undefined,
    disk: disks.states,
  });
  const losses: string[] = [];
  if (missing > 0) losses.push(`the archive lacks ${missing} of the large values in use`);
  if (stateless.length > 0) {
    const some = stateless.slice(0, 5).join(', ');
    losses.push(`the archive lacks the latest state of ${stateless.length} of the agents, such as ${some}`);
  }
  return { losses: [...losses, ...(await lossesOfLog(archive, point, replayed))], feedFile };
}

/** Returns why the replay has stopped short of the point, if it has. */
export async function lossesOfLog(
  archive: ArchiveStores,
  point: Point,
  { state, gapUntil }: Replayed,
): Promise<string[]> {
  const losses: string[] = [];
  if (gapUntil !== undefined)
    losses.push(`the archive has no points between ${iso(dateOf(state))} and ${iso(gapUntil)}`);
  if (await hasLostEnd(archive, point)) losses.push('the archive lacks the last entries of its log');
  return losses;
}

/** Signatures cannot show that the newest entries were removed, but the head says how far the log went. */
export async function hasLostEnd({ root }: ArchiveStores, { definition, part, base, at }: Point): Promise<boolean> {
  const { head } = await new HeadObject(root, definition.name).read();
  const { lastEntry = 0 } = head?.terms.find(({ group }) => group === part.group) ?? {};
  const last = await part.lastEntry(base.entry.number);
  return last !== undefined && last.modifiedAt <= at && last.key < entryKey(lastEntry);
}

/** Restores a point into memory. */
export async function rehearse(
  archive: ArchiveStores,
  point: Point,
  machines: readonly DefinedStateMachine[],
): Promise<{ asOf: number; losses: string[]; otherHomes?: string[] }> {
  const replayed = await replayPoint(point, new MemoryChunkStore(), machines);
  const { machine, state } = replayed;
  const wallMs = realClock.wallNow();
  const parts = { former: point.definition, machine, founder: createIdentity(), wallMs };
  const next = requireClock(continueGroup(parts, state), wallMs).definition;
  const disks = { values: new MemoryChunkStore(), states: new MemoryChunkStore() };
  const { losses } = await readContents({ archive, point, replayed, next, disks, values: 'checked' });
  return { asOf: dateOf(state), losses, ...otherHomesIn(machine) };
}

function* usedOf(known: MachineValues): Generator<KnownValue> {
  for (let some = known.after(undefined, 256); some.length > 0; some = known.after(some.at(-1), 256)) {
    yield* some.filter(({ state }) => state === 'used');
  }
}

/** Returns how many of the values in use the archive lacks. */
async function restoreValues(contents: Contents, homes: InheritedBlocks): Promise<number> {
  const { replayed, values, disks } = contents;
  const marks = new ColdMarks(disks.values);
  const copies = values === 'copied' ? new ValueStore(disks.values, withBulkShare(realClock)) : undefined;
  const restore = async (value: ValueReference): Promise<boolean> => {
    const fetch = chunksFrom(async (hash) => homes.get(hash)?.part.block(hash));
    if (copies !== undefined) {
      // The lists are read first, because data is found only through them.
      await dataPartsOf(value, fetch);
      copies.hold(value, holderOf(value));
      return (await copies.fill(value, fetch)) === 'whole';
    }
    if (!homes.has(value.hash)) return false;
    // A damaged value is marked too, because its objects may be put back.
    marks.set(value, true);
    return values === 'unread' || typeof (await assemble(value, fetch)) !== 'string';
  };
  let missing = 0;
  const count = async (value: ValueReference): Promise<void> => {
    if (!(await restore(value))) missing += 1;
  };
  for (const isSmall of [true, false]) {
    const some = usedOf(replayed.machine.values).filter(({ bytes }) => bytes <= small.bytes === isSmall);
    await inParallel(some, count, isSmall && copies === undefined ? small.atOnce : valuesAtOnce);
  }
  return missing;
}
