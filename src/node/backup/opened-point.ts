/** Opens one point of an archive for queries. No node starts, so nothing runs and nothing is written to the archive. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { referenceIn } from '../../base/encoding/value-reference.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { withBulkShare } from '../../base/runtime/slices.ts';
import { dateOf } from '../../protocols/pbft/replicated.ts';
import type { ArchiveStores } from '../../protocols/store/archive/archive.ts';
import { chunksFrom } from '../../protocols/store/archive/blocks.ts';
import { damagedArchive } from '../../protocols/store/archive/format.ts';
import { blocksOf } from '../../protocols/store/archive/part.ts';
import type { StateReader } from '../../protocols/store/store.ts';
import { assemble } from '../../protocols/store/values/tree-walk.ts';
import { Cipher, keyBytes } from '../../storage/encryption/cipher.ts';
import type { DefinedStateMachine } from '../options.ts';
import { lossesOfLog, type Point, replayPoint } from './archived-point.ts';
import { NewStores } from './new-stores.ts';
import { askMachine, otherHomesIn } from './stored-queries.ts';

/** A scan reads each page once, so a larger cache would only fill the heap. */
const cacheBytes = 2 << 20;

export interface OpenedPoint extends StateReader, AsyncDisposable {
  /** When its last command was agreed, in milliseconds since 1970. 0 if there was none. */
  readonly asOf: number;
  readonly losses: readonly string[];
  /** The homes that the root had then. */
  readonly otherHomes?: readonly string[];
}

export interface Opening {
  readonly machines: readonly DefinedStateMachine[];
  readonly signal?: AbortSignal | undefined;
  /** Gets the date of each batch of the log, which is replayed after the rows of a snapshot are copied. */
  readonly onBatch?: ((date: number) => void) | undefined;
}

/** The rows lie in a temporary folder. Its key is only in memory, so a killed process leaves nothing readable. */
export async function openPoint(
  archive: ArchiveStores,
  point: Point,
  { machines, signal, onBatch }: Opening,
): Promise<OpenedPoint> {
  const { bulk } = withBulkShare(realClock);
  const pace = async (): Promise<void> => {
    await bulk?.next(0);
    signal?.throwIfAborted();
  };
  const folder = await mkdtemp(join(tmpdir(), 'quorate-point-'));
  const stores = new NewStores();
  const close = (): Promise<void> =>
    stores[Symbol.asyncDispose]().finally(() => rm(folder, { recursive: true, force: true }));
  try {
    await stores.fill({ batches: [] }, new Map([['rows', join(folder, 'rows')]]), new Cipher(randomBytes(keyBytes)));
    const replayed = await replayPoint(point, stores.get('rows'), machines, { pace, onBatch, cacheBytes });
    const { machine, state } = replayed;
    await stores.get('rows').flush();
    // This begins the newest format, so that a point from before an upgrade answers today's queries.
    machine.skipTo(0, true);
    return {
      asOf: dateOf(state),
      losses: await lossesOfLog(archive, point, replayed),
      ...otherHomesIn(machine),
      query: (query) => pace().then(() => askMachine(machine, query)),
      load: loaderOf(archive, point, state.executed),
      [Symbol.asyncDispose]: close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Large values stay in the archive until they are asked for. */
function loaderOf(archive: ArchiveStores, { part, definition }: Point, seq: number): StateReader['load'] {
  let listing: ReturnType<typeof blocksOf> | undefined;
  return async (stored) => {
    const reference = referenceIn(stored);
    if (reference === undefined) return stored;
    listing ??= blocksOf(archive, [{ group: part.group, seq }, ...definition.recovers]);
    const parts = await listing;
    const value = await assemble(
      reference,
      chunksFrom(async (hash) => parts.get(hash)?.part.block(hash)),
    );
    if (typeof value !== 'string') return value;
    throw damagedArchive(part.store.location, 'it lacks a large value of that point. Try another point');
  };
}
