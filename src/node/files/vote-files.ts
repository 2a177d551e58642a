/** The files `starts-GROUP` and `votes-GROUP`, which show whether the log of a validator has lost votes. */
import { writeSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isSystemError } from '../../base/catching.ts';
import { type GroupDefinition, idOf } from '../../protocols/store/group/definition.ts';
import type { StoredVotes, VoteFiles } from '../../protocols/store/group/votes/vote-memory.ts';
import { checksummed, hasChecksum, verified } from '../../storage/checksum.ts';
import { type OpenFile, openFile } from '../../storage/file-system.ts';
import { createWhole, ifThere, replaceWhole, unusable } from '../../storage/whole-file.ts';

async function read(file: string): Promise<Uint8Array | undefined> {
  const content = (await ifThere(readFile(file, 'latin1'))) ?? '';
  const text = hasChecksum(content) ? verified(content) : undefined;
  return text === undefined ? undefined : Buffer.from(text, 'hex');
}

function filesOf(directory: string, definition: GroupDefinition): readonly [starts: string, votes: string] {
  const group = idOf(definition).slice(0, 16);
  return [join(directory, `starts-${group}`), join(directory, `votes-${group}`)];
}

export async function readVoteFiles(directory: string, definition: GroupDefinition): Promise<StoredVotes> {
  const [starts, votes] = filesOf(directory, definition);
  return { starts: await read(starts), votes: await read(votes) };
}

/** The caller must hold the lock of the directory. Throws `DATA_DIR_UNUSABLE`. */
export async function openVoteFiles(directory: string, definition: GroupDefinition): Promise<VoteFiles> {
  const [startsFile, votesFile] = filesOf(directory, definition);
  try {
    const stored = await readVoteFiles(directory, definition);
    let handle = await ifThere(openFile(votesFile, 'r+'));
    if (handle === undefined) await createWhole(votesFile, checksummed(''));
    handle ??= await openFile(votesFile, 'r+');
    const inPlace = new OverwrittenFile(handle, (await handle.stat()).size);
    const reported = (work: Promise<void>): Promise<void> =>
      work.catch((error: unknown) => Promise.reject(unusable(directory, error)));
    return {
      ...stored,
      saveStarts: (content) => reported(replaceWhole(startsFile, checksummed(content.toHex()))),
      writeVotes: (content) => inPlace.write(content.toHex()),
      syncVotes: () => reported(inPlace.sync()),
      close: () => reported(inPlace.sync().finally(() => handle.close())),
    };
  } catch (error) {
    throw unusable(directory, error);
  }
}

const checksumLength = checksummed('').length;

/** A write only reaches the system's cache, which takes microseconds. It is too frequent for a trip to another thread. */
class OverwrittenFile {
  readonly #handle: OpenFile;
  #size: number;
  #isDirty = false;
  /** The error of the last write. The next sync reports it. */
  #failure: unknown;

  constructor(handle: OpenFile, size: number) {
    this.#handle = handle;
    this.#size = size;
  }

  write(text: string): void {
    // The file never shrinks. Hexadecimal ends at the first blank.
    const content = checksummed(text.padEnd(this.#size - checksumLength));
    this.#size = content.length;
    this.#isDirty = true;
    try {
      writeSync(this.#handle.fd, content, 0, 'latin1');
      this.#failure = undefined;
    } catch (error) {
      if (!isSystemError(error)) throw error;
      this.#failure = error;
    }
  }

  async sync(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    if (!this.#isDirty) return;
    this.#isDirty = false;
    await this.#handle.sync();
  }
}
