/** With `archive.takeOver`: fills the directory of a starting node from the archive, unless it holds the mesh already. */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { createIdentity } from '../../base/identity/identity.ts';
import type { ArchiveStores } from '../../protocols/store/archive/archive.ts';
import { damagedArchive } from '../../protocols/store/archive/format.ts';
import { type Head, HeadObject, type Term } from '../../protocols/store/archive/head.ts';
import { keysOfGroup } from '../../protocols/store/archive/heirs.ts';
import { type Lineage, listGroups, roleIn } from '../../protocols/store/archive/lineage.ts';
import { asMessage, findingOfRole } from '../../protocols/store/archive/role.ts';
import { lostHead, passHead, takeHead } from '../../protocols/store/archive/succession.ts';
import { storeRules } from '../../protocols/store/declare.ts';
import {
  decodeDefinition,
  defineGroup,
  encodeDefinition,
  type GroupDefinition,
  idOf,
} from '../../protocols/store/group/definition.ts';
import { rulesOf } from '../../protocols/store/machine/formats.ts';
import { readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { keyName, readNodeId, replaceIdentity } from '../../storage/key-file.ts';
import type { ObjectStore } from '../../storage/objects/object-store.ts';
import { openArchiveStores } from '../../storage/objects/open.ts';
import { readClaims } from '../files/claims-file.ts';
import { openDataDir } from '../files/open-data-dir.ts';
import { groupMemory } from '../files/validator-files.ts';
import type { Assembly } from '../parts.ts';
import { groupsIn, iso, latestStored } from './archived-groups.ts';
import { hasLostEnd, type Point, pointOf, replayPoint } from './archived-point.ts';
import { NewStores } from './new-stores.ts';
import { writeRestoredNode } from './restored-node.ts';

/** The caller holds the lock of the directory. Throws `ARCHIVE_UNAVAILABLE`, `KEY_INVALID` and `DATA_DIR_UNUSABLE`. */
export async function takeOver<Custom>({ options, clock }: Assembly<Custom>, dataDir: string): Promise<void> {
  const { mesh, logger, signal } = options;
  const { machines } = options.coordination;
  const keys = readEncryptionKeys(options.encryptionKey);
  const url = options.archive?.url ?? '';
  using writable = await openArchiveStores(url, undefined);
  const { root } = writable;
  using archive = await openArchiveStores(url, keys, { readOnly: true });
  const object = new HeadObject(root, mesh, true);
  const { head } = await object.read(signal);
  const own = await nodeIn(dataDir);
  if (own !== undefined && (await holdsMesh(dataDir, own, head, root.location))) return;
  const unnamed = head === undefined ? await listGroups(archive, '', signal) : [];
  if (unnamed.some((one) => one.newest && (one.mesh ?? mesh) === mesh)) throw lostHead(mesh);
  const preview = await latestPoint(archive, head?.terms ?? []);
  const cipher = await openDataDir(dataDir, keys, options);
  // The running node may have the only good copy, so it must not stop for a successor that cannot restore.
  if (preview !== undefined && head?.isReleased === false) {
    await using scratch = new NewStores();
    await scratch.fill({ batches: [] }, new Map([['rows', join(dataDir, 'rehearsal.db')]]), cipher);
    await replayPoint(preview, scratch.get('rows'), machines);
  }
  const founder = createIdentity();
  const group = defineGroup(mesh, [founder.id], 0);
  if (head?.isReleased === false)
    logger.info(`Waiting for node ${head.terms[0].writer} to hand over, or for its lease to end.`);
  const successor = { object, clock, signal, term: { group: idOf(group), writer: founder.id } };
  await takeHead(successor, async (earlier, wasReleased) => {
    const point = await latestPoint(archive, earlier);
    if (own !== undefined) {
      if ((point?.part.group ?? own.group) === own.group)
        return passHead(successor, { group: own.group, writer: own.id });
      logger.warn(`Another node has run this mesh since ${dataDir} was used. This node goes on from the archive.`);
    }
    // A directory without a key counts as empty, so an interrupted start begins anew.
    await rm(join(dataDir, keyName), { force: true });
    if (point === undefined) {
      await groupMemory(dataDir).save(encodeDefinition(group));
      return replaceIdentity(dataDir, founder, cipher);
    }
    const { asOf, losses } = await writeRestoredNode(dataDir, {
      archive,
      point,
      values: 'unread',
      cipher,
      founder,
      machines,
      isComplete: wasReleased && point.part.group === earlier[0]?.group,
      onRestored: (next, { format }) => inheritPool(root, point, format, next),
    });
    const taken = `This node has taken over the mesh from ${root.location}, as of ${iso(asOf)}.`;
    if (losses.length === 0) logger.info(taken);
    else logger.error(`${taken} But ${losses.join('; ')}. Put the objects back, or restore an earlier point.`);
  });
}

/**
 * Lets the next group go on in the pool of the one that it takes over from. If that one's `format` admits validators
 * that know nothing of heirs, they might delete what the heir needs. The next group then copies it to a pool of its own.
 */
export async function inheritPool(
  root: ObjectStore,
  { part }: Point,
  format: number,
  next: GroupDefinition,
): Promise<void> {
  if (!rulesOf(format)(storeRules.archiveHeirs)) return;
  const heir = { group: idOf(next), parent: part.group, pool: part.poolId };
  for (const key of keysOfGroup(heir.group, heir)) await root.put(key, encodeDefinition(next));
}

interface StoredNode extends Pick<Lineage, 'group' | 'ancestors'> {
  readonly id: string;
}

async function nodeIn(dataDir: string): Promise<StoredNode | undefined> {
  const definition = decodeDefinition((await groupMemory(dataDir).load()) ?? new Uint8Array(0));
  const id = await readNodeId(dataDir);
  return definition && id && { id, group: idOf(definition), ancestors: definition.recovers };
}

/** Returns false for a directory whose group was replaced. Throws if it holds other data. */
async function holdsMesh(
  dataDir: string,
  { group, ancestors }: StoredNode,
  head: Head | undefined,
  location: string,
): Promise<boolean> {
  const claim = (await readClaims(dataDir))[group];
  const role = roleIn(head, { group, ancestors, isCopy: claim === 'copy' });
  if (role === 'current' || role === 'former') return role === 'current';
  if (claim !== 'copy' && (head === undefined || claim === 'any' || claim === head.beat)) return true;
  const advice = `To take over, start with an empty directory in place of ${dataDir}. To run this data, leave out takeOver.`;
  throw new QuorateError('DATA_DIR_UNUSABLE', asMessage({ ...findingOfRole(role, location, group), advice }), {
    path: dataDir,
  });
}

/** Lists one group at a time, because each replacement within the retention has left one. */
export async function latestPoint(archive: ArchiveStores, terms: readonly Term[]): Promise<Point | undefined> {
  for (const term of terms) {
    const found = await latestStored([term], await groupsIn(archive, term.group), archive.root.location);
    if (found === undefined) continue;
    const point = await pointOf(found, Number.POSITIVE_INFINITY);
    if (!(await hasLostEnd(archive, point))) return point;
    throw damagedArchive(
      found.part.store.location,
      "the last entries of its log are gone. Put them back, or accept the loss with 'quorate restore'",
    );
  }
  return undefined;
}
