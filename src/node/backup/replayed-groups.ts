/** Replays the logs of a backup or a data directory, without changing it or starting a node. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createIdentity } from '../../base/identity/identity.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import { continueGroup, replayLog } from '../../protocols/store/group/recovery.ts';
import type { CoordinationMachine } from '../../protocols/store/machine/machine.ts';
import type { ChunkStore } from '../../storage/chunk-store.ts';
import type { EncryptionKeys } from '../../storage/encryption/keys.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import { openNewDataDir } from '../files/open-data-dir.ts';
import { NewStores } from './new-stores.ts';
import type { NodeData } from './node-data.ts';
import { explainReplay, type RecoverOptions, reducersWith } from './recover.ts';
import { checkCopiedRows, type ValidatedGroup } from './stored-rows.ts';

export interface Replaying extends Pick<RecoverOptions, 'machines'> {
  /** The path that `data` comes from. */
  readonly source: string;
  readonly keys: EncryptionKeys | undefined;
}

export interface ReplayedGroup {
  readonly home: string;
  readonly machine: CoordinationMachine;
  /** Whether the group has decided nothing. The machine is that of a recovery, and no longer shows it. */
  readonly isBlank: boolean;
  readonly values: ChunkStore;
}

/** The stores are copied to a temporary folder, which is encrypted with `keys`. */
export async function withReplayed<T>(
  data: NodeData,
  groups: readonly ValidatedGroup[],
  { source, keys, machines = [] }: Replaying,
  use: (replayed: readonly ReplayedGroup[]) => T | Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-check-'));
  try {
    await using stores = new NewStores();
    const names = groups.flatMap(({ log }) => [log.rows, log.values]);
    const paths = new Map(names.map((name, index) => [name, join(folder, `store-${index}`)]));
    await stores.fill(data, paths, await openNewDataDir(folder, keys));
    const replayed: ReplayedGroup[] = [];
    for (const { home, definition, log } of groups) {
      const tree = new RowTree(stores.get(log.rows));
      await checkCopiedRows(tree.store, log.root, source);
      const replay = (machine: CoordinationMachine): ReplayedGroup => {
        const founder = createIdentity();
        const executed = replayLog(definition, log.records, machine, founder);
        const isBlank = machine.isBlank();
        continueGroup({ former: definition, machine, founder, wallMs: 0 }, executed);
        return { home, machine, isBlank, values: stores.get(log.values) };
      };
      replayed.push(await withMachineForLog(reducersWith(machines), replay, { tree }).catch(explainReplay));
    }
    return await use(replayed);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
