/** Counts the unsent work of groups that no node runs. It reads their files in place, and changes nothing. */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { createIdentity } from '../../base/identity/identity.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import { damagedLog } from '../../protocols/pbft/driver/log-errors.ts';
import { readLog } from '../../protocols/pbft/driver/log-frames.ts';
import { logName } from '../../protocols/pbft/driver/write-ahead-log.ts';
import { replayLog } from '../../protocols/store/group/recovery.ts';
import type { CoordinationMachine } from '../../protocols/store/machine/machine.ts';
import { ReadingClient, type StateReader } from '../../protocols/store/store.ts';
import { viewChunkFile } from '../../storage/chunk-file.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import { ifThere } from '../../storage/whole-file.ts';
import { rootName } from '../../work/homes/names.ts';
import type { KeptGroup } from '../files/former-groups.ts';
import { storeFile } from '../files/validator-files.ts';
import type { Assembly } from '../parts.ts';
import type { Service, Unsent } from '../service.ts';
import { services } from '../services.ts';
import { explainReplay, reducersWith } from './recover.ts';
import { askMachine } from './stored-queries.ts';
import { ScratchStore } from './stored-rows.ts';

export type Counting = Pick<Assembly<unknown>, 'clock' | 'rng' | 'options'>;

const declared: readonly Pick<Service, 'unsent'>[] = services;

/** Throws if the state cannot be read, as with another key or without its state machines. */
export async function unsentInGroup(group: KeptGroup, cipher: Cipher | undefined, parts: Counting): Promise<Unsent[]> {
  const { definition, folder } = group;
  const rows = await storeFile(folder, definition, 'rows');
  const file = join(dirname(rows), logName);
  const content = await ifThere(readFile(file));
  if (content === undefined) return [];
  const log = readLog(content, definition.id, cipher);
  if (!log.ok) throw damagedLog(file, log);
  const view = await viewChunkFile(rows, cipher);
  try {
    const replay = (machine: CoordinationMachine): CoordinationMachine => {
      replayLog(definition, log.records, machine, createIdentity());
      return machine;
    };
    const reducers = reducersWith(parts.options.coordination.machines);
    const tree = new RowTree(new ScratchStore(view));
    const machine = await withMachineForLog(reducers, replay, { tree }).catch(explainReplay);
    if (machine.isBlank()) return [];
    const reader: StateReader = { query: async (query) => askMachine(machine, query), load: async (stored) => stored };
    const state = { home: definition.name.split('/')[1] ?? rootName, client: new ReadingClient(reader, parts) };
    return (await Promise.all(declared.map(({ unsent }) => unsent?.inGroup?.(state) ?? []))).flat();
  } finally {
    await view.close();
  }
}

export async function unsentInDirectory(path: string, cipher: Cipher | undefined): Promise<Unsent[]> {
  return (await Promise.all(declared.map(({ unsent }) => unsent?.inDirectory?.(path, cipher) ?? []))).flat();
}
