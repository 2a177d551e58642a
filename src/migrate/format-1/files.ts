/** Converts the files of release d54ad5b0. Its key, its epoch and its group need no change. */
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import { QuorateError } from '../../base/errors.ts';
import { groupOfLog, readLog } from '../../protocols/pbft/driver/log-frames.ts';
import { LogWriter } from '../../protocols/pbft/driver/log-writer.ts';
import { logName, nextLogName } from '../../protocols/pbft/driver/write-ahead-log.ts';
import type { LogRecord } from '../../protocols/pbft/effects.ts';
import { encodeStable } from '../../protocols/pbft/encoding.ts';
import { createReplicated, takeSnapshot } from '../../protocols/pbft/replicated.ts';
import type { Reducers } from '../../protocols/store/declare.ts';
import { decodeDefinition, type GroupDefinition } from '../../protocols/store/group/definition.ts';
import { linkFile } from '../../storage/file-system.ts';
import { openLogFiles } from '../../storage/log-files.ts';
import { ifThere } from '../../storage/whole-file.ts';
import { MigratingMachine } from './machine.ts';

/** The log as that release left it. Nothing reads this file again. */
const fallbackName = `${logName}.format-1`;

/** Each step can be repeated, so a start that is killed here loses nothing. */
export async function convertFiles(
  dataDir: string,
  mesh: string | undefined,
  hasOldLog: boolean,
  freshReducers: () => Reducers,
): Promise<void> {
  await takeOverLock(dataDir);
  const remembered = await ifThere(readFile(join(dataDir, 'validators'), 'latin1'));
  const definition = decodeDefinition(Buffer.from(remembered ?? '', 'hex'));
  // Under another name, the node would found an empty group beside its data.
  if (mesh !== undefined && definition !== undefined && definition.name.split('/')[0] !== mesh) {
    throw new QuorateError(
      'DATA_DIR_UNUSABLE',
      `The data directory ${dataDir} belongs to the mesh '${definition.name}', and this node is started for the mesh '${mesh}'. The option 'name' now names a node. Pass mesh: '${definition.name}' (--mesh ${definition.name}), or choose another directory.`,
      { path: dataDir, mesh: definition.name },
    );
  }
  if (!hasOldLog) return;
  if (definition === undefined) {
    throw new Error("its file 'validators' is missing or damaged. Copy that file from another node of the mesh");
  }
  // An operator who has gone back to the old log has given up the votes that these files record.
  for (const name of await readdir(dataDir))
    if (/^(starts|votes)-[\da-f]{16}$/.test(name)) await rm(join(dataDir, name));
  await convertLog(join(dataDir, 'validator'), definition, freshReducers);
}

/** That release locked a directory with a file `lock-<pid>-<start of the process>-<uuid>`. */
async function takeOverLock(dataDir: string): Promise<void> {
  for (const name of await readdir(dataDir)) {
    const [, pid, startedAt = ''] = /^lock-(\d{1,10})-(\d*)-[\da-f-]{36}$/.exec(name) ?? [];
    if (pid === undefined) continue;
    if (await isRunning(Number(pid), startedAt)) {
      const holder = `process ${pid} of an earlier version`;
      const message = `The data directory ${dataDir} is in use by ${holder}. Stop it before you upgrade.`;
      throw new QuorateError('DATA_DIR_LOCKED', message, { path: dataDir, holder });
    }
    await rm(join(dataDir, name));
  }
}

async function isRunning(pid: number, startedAt: string): Promise<boolean> {
  // Only Linux tells the start, which distinguishes a process from a later one with the same id.
  if (startedAt !== '') {
    const stat = (await ifThere(readFile(`/proc/${pid}/stat`, 'utf8'))) ?? '';
    const [state, ...fields] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return state !== 'Z' && fields[18] === startedAt;
  }
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

async function convertLog(
  directory: string,
  definition: GroupDefinition,
  freshReducers: () => Reducers,
): Promise<void> {
  const files = await openLogFiles(directory);
  const content = (await files.read(logName)) ?? new Uint8Array(0);
  // The log of an earlier group is kept, and not opened.
  if (!sameBytes(groupOfLog(content) ?? definition.id, definition.id)) return;
  const found = readLog(content, definition.id);
  if (!found.ok) {
    throw new Error(
      `its log cannot be migrated: at byte ${found.offset} ${found.why}. Restore ${join(directory, logName)} as it was when this validator last ran, or replace the validator`,
    );
  }
  const { records } = found;
  if (!records.some(({ kind }) => kind === 'checkpoint'))
    records.unshift(foundingCheckpoint(definition, freshReducers));
  await files.remove(fallbackName);
  await linkFile(join(directory, logName), join(directory, fallbackName));
  await files.sync();
  const writer = await LogWriter.create(files, nextLogName, definition.id);
  try {
    await writer.append(records);
    await writer.seal();
  } finally {
    await writer.close();
  }
  await files.rename(nextLogName, logName);
  await files.sync();
}

/** The empty state in format 1. Without a checkpoint, nothing in a log would say which rules its commands expect. */
function foundingCheckpoint({ founders, parameters }: GroupDefinition, freshReducers: () => Reducers): LogRecord {
  const machine = new MigratingMachine(freshReducers);
  const { head, bytes: state } = takeSnapshot(createReplicated(machine, founders), parameters);
  const bytes = encodeStable({ proof: { epoch: 0, head, votes: [] }, epochs: [], state });
  return { kind: 'checkpoint', epoch: 0, seq: 0, view: 0, bytes };
}
