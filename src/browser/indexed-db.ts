/** A page's persistent storage, which uses IndexedDB instead of files. All pages of one origin share it. */
import { ignoring } from '../base/catching.ts';
import { messageOf, QuorateError } from '../base/errors.ts';

const name = 'quorate';
/** `values` is keyed by path. `pieces` is keyed by log id and sequence number, or by chunk file and name. */
const stores = ['values', 'pieces'] as const;
type Stores = Readonly<Record<(typeof stores)[number], IDBObjectStore>>;

export const read = (path: string): Promise<unknown> =>
  transact(path, 'readonly', async ({ values }) => done(values.get(path)));
export const write = (path: string, value: unknown): Promise<void> =>
  transact(path, 'readwrite', async ({ values }) => void values.put(value, path));

/** Runs `act` in a transaction, and resolves once it is durable. `act` may await only `done`. `path` is for errors. */
export async function transact<T>(path: string, mode: IDBTransactionMode, act: (on: Stores) => Promise<T>): Promise<T> {
  try {
    const transaction = (await begin(mode).catch(ignoring(DOMException))) ?? (await begin(mode));
    const complete = new Promise((resolve, reject) => {
      transaction.oncomplete = resolve;
      transaction.onabort = () => reject(transaction.error);
    });
    const [values, pieces] = stores.map((store) => transaction.objectStore(store)) as [IDBObjectStore, IDBObjectStore];
    const [result] = await Promise.all([act({ values, pieces }), complete]);
    return result;
  } catch (cause) {
    const message = `This page cannot keep ${path}: ${messageOf(cause)}. This happens in private windows and when the disk is full. With discover: false a node keeps nothing.`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { path }, { cause });
  }
}

export const done = <T>(request: IDBRequest<T>): Promise<T> =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

let opening: Promise<IDBDatabase> | undefined;
let wasOpen = false;

/** A browser may close the connection at any time. After a failure, the next call opens a new one. */
async function begin(mode: IDBTransactionMode): Promise<IDBTransaction> {
  opening ??= open();
  const used = opening;
  try {
    return (await used).transaction(stores, mode, { durability: 'strict' });
  } catch (error) {
    if (opening === used) opening = undefined;
    throw error;
  }
}

function open(): Promise<IDBDatabase> {
  return new Promise((resolve, reject) => {
    const request = indexedDB.open(name);
    request.onupgradeneeded = () => {
      if (wasOpen) {
        // Without its key and the start of its logs, the node could never read what it writes from now on.
        reject(new Error('the browser has deleted its data, so load the page again'));
        request.transaction?.abort();
      } else for (const store of stores) request.result.createObjectStore(store);
    };
    done(request).then((database) => {
      wasOpen = true;
      resolve(database);
    }, reject);
  });
}
