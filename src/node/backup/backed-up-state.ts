/** Reads the agreed state of a backup without starting a node, which would dial the mesh that the backup came from. */

import { referenceIn } from '../../base/encoding/value-reference.ts';
import { QuorateError } from '../../base/errors.ts';
import type { StateReader } from '../../protocols/store/store.ts';
import { assemble, fetchFrom } from '../../protocols/store/values/tree-walk.ts';
import type { ChunkStore } from '../../storage/chunk-store.ts';
import { readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { rootName } from '../../work/homes/names.ts';
import { openBackup } from './backup-file.ts';
import { noValidator, type RecoverOptions } from './recover.ts';
import { type ReplayedGroup, withReplayed } from './replayed-groups.ts';
import { askMachine, otherHomesIn } from './stored-queries.ts';
import { validatedIn } from './stored-rows.ts';

/**
 * Unpacks a backup into a temporary folder, which is encrypted like the backup. Calls `use` with the state of each home
 * that the node validated, and with the names of those that the backup is known to lack.
 */
export async function withBackedUpState<T>(
  backup: string,
  { machines = [], encryptionKey }: Omit<RecoverOptions, 'backup'>,
  use: (readers: readonly StateReader[], lacks: readonly string[]) => Promise<T>,
): Promise<T> {
  const keys = readEncryptionKeys(encryptionKey);
  await using data = await openBackup(backup, keys);
  const groups = validatedIn(data.files);
  if (groups.length === 0) throw noValidator(backup);
  return await withReplayed(data, groups, { source: backup, keys, machines }, (replayed) => {
    const homes = [rootName, ...replayed.flatMap(({ machine }) => otherHomesIn(machine).otherHomes ?? [])];
    return use(
      replayed.map((group) => readerOf(group, backup)),
      homes.filter((name) => !groups.some(({ home }) => home === name)),
    );
  });
}

const readerOf = ({ home, machine, values }: ReplayedGroup, backup: string): StateReader => ({
  home,
  async query(query) {
    const answer = askMachine(machine, query);
    if (!answer.ok && answer.data['reason'] === 'malformed') throw tooOld(backup);
    return answer;
  },
  load: (stored) => load(stored, values, backup),
});

async function load(stored: Uint8Array, values: ChunkStore, backup: string): Promise<Uint8Array> {
  const reference = referenceIn(stored);
  const value = reference === undefined ? stored : await assemble(reference, fetchFrom(values));
  if (typeof value !== 'string') return value;
  const text = `${backup} lacks a large value, which may be in the archive. Check the live mesh, or a restored copy of it.`;
  throw new QuorateError('DATA_DIR_UNUSABLE', text, { backup });
}

const tooOld = (backup: string): QuorateError =>
  new QuorateError(
    'WRONG_VERSION',
    `${backup} was made before all validators ran 0.3.0, so its runs cannot be checked. Upgrade Quorate first, and make a new backup.`,
    { backup },
  );
