/** Restores a mesh from its archive. That is a recovery (`recover.ts`) whose state comes from the store. */

import { join } from 'node:path';
import * as v from 'valibot';
import { statesName } from '../../agents/states/own-store.ts';
import { checkCall } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { createIdentity } from '../../base/identity/identity.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { feedFileHead, feedRecord, readFeedFile } from '../../crdt/feeds/feed-file.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import type { ArchiveStores } from '../../protocols/coordination/archive/archive.ts';
import { chunksFrom, inParallel } from '../../protocols/coordination/archive/blocks.ts';
import { damagedArchive } from '../../protocols/coordination/archive/format.ts';
import { type ArchivePart, blocksOf } from '../../protocols/coordination/archive/part.ts';
import { replayArchive } from '../../protocols/coordination/archive/replay.ts';
import { defineGroup, idOf } from '../../protocols/coordination/group/definition.ts';
import { continueGroup } from '../../protocols/coordination/group/recovery.ts';
import type { KnownValue, MachineValues } from '../../protocols/coordination/machine/value-counts.ts';
import { ColdMarks } from '../../protocols/coordination/values/cold-marks.ts';
import { holderOf } from '../../protocols/coordination/values/released-values.ts';
import { dataPartsOf } from '../../protocols/coordination/values/tree-walk.ts';
import { ValueStore } from '../../protocols/coordination/values/value-store.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import type { ChunkStore, Hash } from '../../storage/chunk-store.ts';
import { lockDataDir } from '../../storage/data-dir.ts';
import { readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { replaceIdentity } from '../../storage/key-file.ts';
import { openArchiveStores } from '../../storage/objects/open.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import { replaceWhole, unusable } from '../../storage/whole-file.ts';
import { openNewDataDir } from '../files/open-data-dir.ts';
import { storeFile } from '../files/validator-files.ts';
import type { DefinedStateMachine } from '../options.ts';
import { chooseGroup, failureOf, groupsIn, iso } from './archived-groups.ts';
import { restoreNamedStates, valuesAtOnce } from './named-states.ts';
import { NewStores } from './new-stores.ts';
import {
  explainReplay,
  machinesArgument,
  type RecoveredNode,
  reducersWith,
  requireClock,
  requireNoNode,
  writeGroup,
} from './recover.ts';

export interface ArchiveRestoreOptions {
  /** The point to restore. Default: the latest, which a time in the future also gives. */
  readonly at?: Date | number | undefined;
  /** Chooses among several meshes in the archive. A zone of a hybrid mesh is `MESH/ZONE`. */
  readonly mesh?: string | undefined;
  /** Chooses by the start of a group's id. */
  readonly group?: string | undefined;
  /** Also copies the large values, so that the node needs no archive. Default false: they come when they are read. */
  readonly full?: boolean | undefined;
  /** The state machines that the mesh runs, as in `coordination.machines`. Default none. */
  readonly machines?: readonly DefinedStateMachine[] | undefined;
  /** Opens the archive, and encrypts the new directory. Default: the variables, as in `createMesh`. */
  readonly encryptionKey?: string | readonly string[] | undefined;
}

/** A group of validators in an archive. Each restore begins a new one. */
export interface ArchivedGroup {
  readonly mesh: string;
  readonly group: string;
  /** The group that it was restored or recovered from. */
  readonly restoredFrom?: string;
  /** The points that can be restored, in milliseconds since 1970. */
  readonly earliest: number;
  readonly latest: number;
  /** Why it cannot be restored. */
  readonly failure?: string;
}

const encryptionKey = v.optional(v.union([v.string(), v.array(v.string())], 'must be a key, or a list of keys'));
const notTime = 'must be a Date, or milliseconds since 1970';
const restoreArguments = v.object({
  at: v.optional(
    v.pipe(
      v.union([v.date(), v.number()], notTime),
      v.transform(Number),
      v.minValue(0, notTime),
      v.maxValue(8.64e15, notTime),
    ),
  ),
  mesh: v.optional(v.string('must be the name of a mesh')),
  group: v.optional(v.string('must be the start of the id of a group')),
  full: v.optional(v.boolean('must be true or false'), false),
  machines: machinesArgument,
  encryptionKey,
});

/** Lists what an archive can restore, oldest first. Throws `ARCHIVE_UNAVAILABLE`. */
export async function listArchive(
  url: string,
  options: Pick<ArchiveRestoreOptions, 'encryptionKey'> = {},
): Promise<ArchivedGroup[]> {
  const keys = readEncryptionKeys(checkCall('listArchive', v.object({ encryptionKey }), options).encryptionKey);
  const stores = await openArchiveStores(url, keys, { readOnly: true });
  try {
    const groups: ArchivedGroup[] = [];
    for (const found of await groupsIn(stores)) {
      const { definition, part, earliest, last } = found;
      const failure = await failureOf(found);
      const latest = Math.max(earliest, Math.floor(last.modifiedAt));
      groups.push({
        mesh: definition.name,
        group: part.group,
        ...(definition.recovers[0] && { restoredFrom: definition.recovers[0].group }),
        earliest,
        latest,
        ...(failure !== undefined && { failure }),
      });
    }
    return groups;
  } finally {
    stores.root.close();
  }
}

/**
 * Makes `dataDir` the only validator of a new group, which continues from a point in the archive. Start it with the same
 * `archive`, and then the other nodes. Fencing tokens keep rising. The archive is only read.
 *
 * Throws `NOT_FOUND` if the archive lacks that point, `ARCHIVE_UNAVAILABLE`, `KEY_INVALID`, and as `recoverDataDir` does.
 *
 * @remarks
 * The data is checked against the validators' signatures. Those cannot show that the newest objects were removed, so
 * check `asOf` as well as `losses`.
 *
 * The restored mesh copies its large values into its own part of the archive, so the store holds them twice until the
 * retention has passed. Supervised agents wait about 17 s for a former host that had crashed. A stream offset from
 * after the restored point is refused.
 *
 * @example
 * await restoreFromArchive('s3://bucket/prod', './node-1', { at: new Date('2026-03-01T09:00Z') });
 */
export async function restoreFromArchive(
  url: string,
  dataDir: string,
  options: ArchiveRestoreOptions = {},
): Promise<RecoveredNode> {
  const checked = checkCall('restoreFromArchive', restoreArguments, options);
  const stores = await openArchiveStores(url, readEncryptionKeys(checked.encryptionKey), { readOnly: true });
  try {
    return await restore(stores, dataDir, checked);
  } finally {
    stores.root.close();
  }
}

async function restore(
  archive: ArchiveStores,
  dataDir: string,
  options: v.InferOutput<typeof restoreArguments>,
): Promise<RecoveredNode> {
  const { at = Number.POSITIVE_INFINITY, machines, full } = options;
  const { definition: former, part } = await chooseGroup(archive, { ...options, at });
  const base = await part.base(({ writtenAt }) => writtenAt <= at);
  if (base === undefined)
    throw damagedArchive(part.store.location, 'no snapshot before that point is sound. Try another point');
  const lock = await lockDataDir(dataDir);
  try {
    await requireNoNode(dataDir);
    const cipher = await openNewDataDir(dataDir, readEncryptionKeys(options.encryptionKey));
    const founder = createIdentity();
    const next = defineGroup(former.name, [founder.id], 0);
    await using stores = new NewStores();
    const paths = new Map([[statesName, join(dataDir, statesName)]]);
    for (const name of ['rows', 'values'] as const) paths.set(name, await storeFile(dataDir, next, name));
    await stores.fill({ batches: [] }, paths, cipher);
    const tree = new RowTree(stores.get('rows'));
    const { machine, state, envelopes, blocks, gapUntil } = await replayArchive({
      part,
      base,
      at,
      tree,
      definition: former,
      withMachine: (begin) => withMachineForLog(reducersWith(machines), begin, { tree }),
    }).catch(explainReplay);
    const wallMs = realClock.wallNow();
    const recovery = requireClock(continueGroup({ former, machine, founder, wallMs }, state), wallMs);
    const homes = await blocksOf(archive, recovery.definition.recovers);
    const missing = await restoreValues(machine.values, homes, stores.get('values'), full);
    const [mesh = '', zone] = former.name.split('/');
    const feedFile = Buffer.concat([feedFileHead, ...envelopes.map((one) => feedRecord(one, cipher))]);
    const stateless = await restoreNamedStates({
      feeds: readFeedFile(feedFile, mesh, cipher).feeds,
      agreed: machine.values,
      part,
      blocks,
      isZone: zone !== undefined,
      disk: stores.get(statesName),
    });
    await stores.keep();
    await writeGroup(dataDir, '', recovery, {}, cipher);
    await replaceWhole(join(dataDir, feedsName), feedFile);
    // The key comes last, so the same command works again after an interruption.
    await replaceIdentity(dataDir, founder, cipher);
    const losses = [
      ...(missing > 0 ? [`the archive lacks ${missing} of the large values in use`] : []),
      ...(stateless.length > 0
        ? [
            `the archive lacks the latest state of ${stateless.length} of the agents, such as ${stateless.slice(0, 5).join(', ')}`,
          ]
        : []),
      ...(gapUntil === undefined ? [] : [`the archive has no points between ${iso(state.time)} and ${iso(gapUntil)}`]),
    ];
    return { id: founder.id, mesh, zone, group: idOf(recovery.definition), asOf: state.time, losses };
  } catch (error) {
    throw error instanceof QuorateError ? error : unusable(dataDir, error);
  } finally {
    await lock.release();
  }
}

/** Copies the values in use, or marks them as cold. Returns how many the archive lacks. */
async function restoreValues(
  known: MachineValues,
  homes: ReadonlyMap<Hash, ArchivePart>,
  disk: ChunkStore,
  isFull: boolean,
): Promise<number> {
  function* used(): Generator<KnownValue> {
    for (let some = known.after(undefined, 256); some.length > 0; some = known.after(some.at(-1), 256)) {
      yield* some.filter(({ state }) => state === 'used');
    }
  }
  let missing = 0;
  if (!isFull) {
    const marks = new ColdMarks(disk);
    for (const value of used()) {
      if (homes.has(value.hash)) marks.set(value, true);
      else missing += 1;
    }
    return missing;
  }
  const values = new ValueStore(disk, realClock);
  const copy = async (value: KnownValue): Promise<void> => {
    const fetch = chunksFrom(async (hash) => homes.get(hash)?.block(hash));
    // The lists are read first, because data is found only through them.
    await dataPartsOf(value, fetch);
    values.hold(value, holderOf(value));
    if ((await values.fill(value, fetch)) !== 'whole') missing += 1;
  };
  await inParallel(used(), copy, valuesAtOnce);
  return missing;
}
