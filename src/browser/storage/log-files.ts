/** Log files in the browser. Each write is stored as a separate piece. */
import type { LogFile, LogFiles } from '../../storage/log-files.ts';
import { done, transact } from '../indexed-db.ts';

interface Piece {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

const piecesOf = (log: string): IDBKeyRange => IDBKeyRange.bound([log, 0], [log, Number.POSITIVE_INFINITY]);

export async function openLogFiles(directory: string): Promise<LogFiles> {
  const pathOf = (name: string): string => `${directory}/${name}`;
  const remove = async (name: string): Promise<void> => {
    await transact(pathOf(name), 'readwrite', async ({ values, pieces }) => {
      const log = await done<string | undefined>(values.get(pathOf(name)));
      if (log === undefined) return;
      values.delete(pathOf(name));
      pieces.delete(piecesOf(log));
    });
  };
  return {
    remove,
    sync: async () => undefined, // Every transaction is already durable.
    read: (name) =>
      transact(pathOf(name), 'readonly', async ({ values, pieces }) => {
        const log = await done<string | undefined>(values.get(pathOf(name)));
        return log === undefined ? undefined : joined(await done<Piece[]>(pieces.getAll(piecesOf(log))));
      }),
    async create(name) {
      await remove(name);
      const log = `${Date.now()} ${Math.random()}`;
      await transact(pathOf(name), 'readwrite', async ({ values }) => void values.put(log, pathOf(name)));
      return logFile(pathOf(name), log);
    },
    rename: (from, to) =>
      transact(pathOf(from), 'readwrite', async ({ values, pieces }) => {
        const former = await done<string | undefined>(values.get(pathOf(to)));
        if (former !== undefined) pieces.delete(piecesOf(former));
        values.put(await done(values.get(pathOf(from))), pathOf(to));
        values.delete(pathOf(from));
      }),
  };
}

function logFile(path: string, log: string): LogFile {
  let number = 0;
  return {
    async write(bytes, offset) {
      // Copy the bytes, because IndexedDB would store the view's whole underlying buffer.
      const piece: Piece = { offset, bytes: new Uint8Array(bytes) };
      await transact(path, 'readwrite', async ({ pieces }) => void pieces.put(piece, [log, number++]));
      return bytes.length;
    },
    close: async () => undefined,
  };
}

function joined(pieces: readonly Piece[]): Uint8Array {
  const length = pieces.reduce((end, { offset, bytes }) => Math.max(end, offset + bytes.length), 0);
  const content = new Uint8Array(length);
  for (const { offset, bytes } of pieces) content.set(bytes, offset);
  return content;
}
