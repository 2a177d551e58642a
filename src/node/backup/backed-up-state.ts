/** Reads the agreed state of a backup without starting a node, which would dial the mesh that the backup came from. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { referenceIn } from '../../base/encoding/value-reference.ts';
import { QuorateError } from '../../base/errors.ts';
import { createIdentity } from '../../base/identity/identity.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import { recoverGroup } from '../../protocols/store/group/recovery.ts';
import type { CoordinationMachine } from '../../protocols/store/machine/machine.ts';
import type { FetchChunks, StateReader } from '../../protocols/store/store.ts';
import { assemble } from '../../protocols/store/values/tree-walk.ts';
import type { ChunkStore } from '../../storage/chunk-store.ts';
import { readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import { rootName } from '../../work/homes/names.ts';
import { openNewDataDir } from '../files/open-data-dir.ts';
import { openBackup } from './backup-file.ts';
import { NewStores } from './new-stores.ts';
import { explainReplay, noValidator, type RecoverOptions, reducersWith } from './recover.ts';
import { askMachine, otherHomesIn } from './stored-queries.ts';
import { checkCopiedRows, validatedIn } from './stored-rows.ts';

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
  const folder = await mkdtemp(join(tmpdir(), 'quorate-check-'));
  try {
    await using stores = new NewStores();
    const names = groups.flatMap(({ log }) => [log.rows, log.values]);
    const paths = new Map(names.map((name, index) => [name, join(folder, `store-${index}`)]));
    await stores.fill(data, paths, await openNewDataDir(folder, keys));
    const readers: StateReader[] = [];
    const homes = [rootName];
    for (const { home, definition: former, log } of groups) {
      const tree = new RowTree(stores.get(log.rows));
      await checkCopiedRows(tree.store, log.root, backup);
      const replay = (fresh: CoordinationMachine): CoordinationMachine => {
        recoverGroup({ former, records: log.records, machine: fresh, founder: createIdentity(), wallMs: 0 });
        return fresh;
      };
      const machine = await withMachineForLog(reducersWith(machines), replay, { tree }).catch(explainReplay);
      homes.push(...(otherHomesIn(machine).otherHomes ?? []));
      readers.push({
        home,
        async query(query) {
          const answer = askMachine(machine, query);
          if (!answer.ok && answer.data['reason'] === 'malformed') throw tooOld(backup);
          return answer;
        },
        load: (stored) => load(stored, stores.get(log.values), backup),
      });
    }
    return await use(
      readers,
      homes.filter((name) => !groups.some(({ home }) => home === name)),
    );
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function load(stored: Uint8Array, values: ChunkStore, backup: string): Promise<Uint8Array> {
  const reference = referenceIn(stored);
  const fetch: FetchChunks = async (hashes, onChunk) => {
    for (const hash of hashes) {
      const chunk = values.get(hash);
      if (chunk !== undefined) onChunk(hash, chunk);
    }
  };
  const value = reference === undefined ? stored : await assemble(reference, fetch);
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
