/** Reads the agreed state of a backup without starting a node, which would dial the mesh that the backup came from. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodePayload, encodePayload } from '../../base/encoding/payload.ts';
import { referenceIn } from '../../base/encoding/value-reference.ts';
import { QuorateError } from '../../base/errors.ts';
import { createIdentity } from '../../base/identity/identity.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import { answerIn } from '../../protocols/store/client/answers.ts';
import { recoverGroup } from '../../protocols/store/group/recovery.ts';
import { maxQueryBytes } from '../../protocols/store/machine/limits.ts';
import type { FetchChunks, StateReader } from '../../protocols/store/store.ts';
import { assemble } from '../../protocols/store/values/tree-walk.ts';
import type { ChunkStore } from '../../storage/chunk-store.ts';
import { readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import { openNewDataDir } from '../files/open-data-dir.ts';
import { memoryFile } from '../files/validator-files.ts';
import { openBackup } from './backup-file.ts';
import { NewStores } from './new-stores.ts';
import { groupInFiles } from './node-data.ts';
import { explainReplay, noValidator, type RecoverOptions, reducersWith } from './recover.ts';
import { checkCopiedRows, logsIn } from './stored-rows.ts';

/** Unpacks a backup into a temporary folder, which is encrypted like the backup, and calls `use` with its state. */
export async function withBackedUpState<T>(
  backup: string,
  { machines = [], encryptionKey }: Omit<RecoverOptions, 'backup'>,
  use: (reader: StateReader) => Promise<T>,
): Promise<T> {
  const keys = readEncryptionKeys(encryptionKey);
  await using data = await openBackup(backup, keys);
  // Runs belong to the whole mesh, whose group is the second of a hybrid node.
  const [groupFile, former] =
    [`mesh/${memoryFile}`, memoryFile]
      .map((file) => [file, groupInFiles(data.files, file)] as const)
      .find(([, group]) => group !== undefined) ?? [];
  const log = logsIn(data.files).find((one) => one.isCurrent && one.groupFile === groupFile);
  if (former === undefined || log === undefined) throw noValidator(backup);
  const folder = await mkdtemp(join(tmpdir(), 'quorate-check-'));
  try {
    await using stores = new NewStores();
    const paths = new Map([log.rows, log.values].map((name, index) => [name, join(folder, `store-${index}`)]));
    await stores.fill(data, paths, await openNewDataDir(folder, keys));
    const tree = new RowTree(stores.get(log.rows));
    await checkCopiedRows(tree.store, log.root, backup);
    const machine = await withMachineForLog(
      reducersWith(machines),
      (fresh) => {
        recoverGroup({ former, records: log.records, machine: fresh, founder: createIdentity(), wallMs: 0 });
        return fresh;
      },
      { tree },
    ).catch(explainReplay);
    return await use({
      async query(query) {
        const decoded = decodePayload(machine.query(encodePayload(query, maxQueryBytes)));
        const answer = answerIn(decoded.ok ? decoded.value : undefined);
        if (!answer.ok && answer.data['reason'] === 'malformed') throw tooOld(backup);
        return answer;
      },
      load: (stored) => load(stored, stores.get(log.values), backup),
    });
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
