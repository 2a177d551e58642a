/** Restores a mesh from its archive. That is a recovery (`recover.ts`) whose state comes from the store. */

import { join } from 'node:path';
import * as v from 'valibot';
import { statesName } from '../../agents/states/own-store.ts';
import { checkCall } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { createIdentity } from '../../base/identity/identity.ts';
import { realClock } from '../../base/runtime/clock.ts';
import type { ArchiveStores } from '../../protocols/coordination/archive/archive.ts';
import { defineGroup, idOf } from '../../protocols/coordination/group/definition.ts';
import { continueGroup } from '../../protocols/coordination/group/recovery.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import { lockDataDir } from '../../storage/data-dir.ts';
import { readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { replaceIdentity } from '../../storage/key-file.ts';
import { openArchiveStores } from '../../storage/objects/open.ts';
import { replaceWhole, unusable } from '../../storage/whole-file.ts';
import { openNewDataDir } from '../files/open-data-dir.ts';
import { storeFile } from '../files/validator-files.ts';
import type { DefinedStateMachine } from '../options.ts';
import { chooseGroup, groupsIn } from './archived-groups.ts';
import { pointOf, readContents, rehearse, replayPoint } from './archived-point.ts';
import { NewStores } from './new-stores.ts';
import { machinesArgument, type RecoveredNode, requireClock, requireNoNode, writeGroup } from './recover.ts';
import { survey } from './survey.ts';

export interface ArchiveRestoreOptions {
  /** The point to restore. Default: the latest, which a time in the future also gives. */
  readonly at?: Date | number | undefined;
  /** Chooses among several meshes in the archive. A zone of a hybrid mesh is `MESH/ZONE`. */
  readonly mesh?: string | undefined;
  /** Chooses by the start of a group's id. */
  readonly group?: string | undefined;
  /** Also copies the large values, so that the node needs no archive. Default false: they come when they are read. */
  readonly full?: boolean | undefined;
  /** False saves reading the large values, but `losses` then misses damaged ones. Default true. `full` always reads them. */
  readonly checkValues?: boolean | undefined;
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
  /** Why its latest point cannot be restored. */
  readonly failure?: string;
  /** Set if blocks of large values are missing or were changed. `verifyArchive` says whether a point needs them. */
  readonly damage?: string;
  /** What the listing did not read of the latest point. `verifyArchive` reads it. */
  readonly unchecked?: string;
}

/** What a restore of one point would give. */
export interface VerifiedArchive {
  /** As in `ArchivedGroup`. */
  readonly mesh: string;
  readonly group: string;
  /** When the last command of that point was agreed, in milliseconds since 1970. 0 if there was none. */
  readonly asOf: number;
  /** What a restore would lack. Empty if the point is whole. */
  readonly losses: readonly string[];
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
  checkValues: v.optional(v.boolean('must be true or false')),
  machines: machinesArgument,
  encryptionKey,
});

/**
 * Lists what an archive can restore, oldest first. Of each group's latest point it checks the snapshot, the log and up
 * to 64 MiB of blocks. Throws `ARCHIVE_UNAVAILABLE`.
 */
export async function listArchive(
  url: string,
  options: Pick<ArchiveRestoreOptions, 'encryptionKey'> = {},
): Promise<ArchivedGroup[]> {
  const keys = readEncryptionKeys(checkCall('listArchive', v.object({ encryptionKey }), options).encryptionKey);
  const stores = await openArchiveStores(url, keys, { readOnly: true });
  try {
    const groups: ArchivedGroup[] = [];
    for (const found of await groupsIn(stores)) {
      const { definition, part, last } = found;
      const { earliest = found.earliest, ...flaws } = await survey(found);
      const latest = Math.max(earliest, Math.floor(last.modifiedAt));
      groups.push({
        mesh: definition.name,
        group: part.group,
        ...(definition.recovers[0] && { restoredFrom: definition.recovers[0].group }),
        earliest,
        latest,
        ...flaws,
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
  const { at = Number.POSITIVE_INFINITY, machines, full, checkValues = true } = options;
  const point = await pointOf(await chooseGroup(archive, { ...options, at }), at);
  const former = point.definition;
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
    const replayed = await replayPoint(point, stores.get('rows'), machines);
    const { machine, state } = replayed;
    const wallMs = realClock.wallNow();
    const recovery = requireClock(continueGroup({ former, machine, founder, wallMs }, state), wallMs);
    const whenCold = checkValues ? 'checked' : 'unread';
    const { losses, feedFile } = await readContents({
      archive,
      point,
      replayed,
      cipher,
      next: recovery.definition,
      values: full ? 'copied' : whenCold,
      disks: { values: stores.get('values'), states: stores.get(statesName) },
    });
    await stores.keep();
    await writeGroup(dataDir, '', recovery, {}, cipher);
    await replaceWhole(join(dataDir, feedsName), feedFile);
    // The key comes last, so the same command works again after an interruption.
    await replaceIdentity(dataDir, founder, cipher);
    const [mesh = '', zone] = former.name.split('/');
    return { id: founder.id, mesh, zone, group: idOf(recovery.definition), asOf: state.time, losses };
  } catch (error) {
    throw error instanceof QuorateError ? error : unusable(dataDir, error);
  } finally {
    await lock.release();
  }
}

/**
 * Rehearses `restoreFromArchive`: it reads and checks all that the point needs, and writes nothing. It throws where the
 * restore would, and is safe beside the running mesh. The rows are in memory meanwhile, but the large values are not.
 *
 * @example
 * const { losses } = await verifyArchive('s3://bucket/prod');
 */
export async function verifyArchive(
  url: string,
  options: Omit<ArchiveRestoreOptions, 'full' | 'checkValues'> = {},
): Promise<VerifiedArchive> {
  const checked = checkCall('verifyArchive', v.omit(restoreArguments, ['full', 'checkValues']), options);
  const { at = Number.POSITIVE_INFINITY, machines } = checked;
  const archive = await openArchiveStores(url, readEncryptionKeys(checked.encryptionKey), { readOnly: true });
  try {
    const point = await pointOf(await chooseGroup(archive, { ...checked, at }), at);
    return { mesh: point.definition.name, group: point.part.group, ...(await rehearse(archive, point, machines)) };
  } finally {
    archive.root.close();
  }
}
