/** Turns the URL of an archive into its stores. Nothing is read or written yet, so a node starts while they are down. */
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { attempt } from '../../base/catching.ts';
import { checkPath } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { type Clock, realClock } from '../../base/runtime/clock.ts';
import type { EncryptionKeys } from '../encryption/keys.ts';
import { FolderStore } from './folder-store.ts';
import type { ObjectStore } from './object-store.ts';
import { PartStore } from './part-store.ts';
import { prefixedStore } from './prefixed-store.ts';
import { unavailable } from './unavailable.ts';

interface Stores extends Disposable {
  /** It never encrypts. Closing it also ends the work of the parts. */
  readonly root: ObjectStore;
  ofGroup(group: string): ObjectStore;
}

interface StoreOptions {
  /** Refuses writes, and neither converts objects nor rewraps a key. */
  readonly readOnly?: boolean;
  readonly clock?: Clock;
}

export async function openArchiveStores(
  url: string,
  keys: EncryptionKeys | undefined,
  options: StoreOptions = {},
): Promise<Stores> {
  return archiveStoresOn(await storeAt(url), keys, options);
}

export function archiveStoresOn(
  store: ObjectStore,
  keys: EncryptionKeys | undefined,
  { readOnly = false, clock = realClock }: StoreOptions = {},
): Stores {
  const parts = new Map<string, ObjectStore>();
  const refuse = async (): Promise<never> => {
    throw unavailable('change', store.location, '', { reason: 'refused', text: 'it was opened only for reading' });
  };
  const root: ObjectStore = {
    ...prefixedStore(store, ''),
    ...(readOnly && { put: refuse, create: refuse, replace: refuse, delete: refuse }),
    location: store.location,
    close() {
      for (const part of parts.values()) part.close();
      parts.clear();
      store.close();
    },
  };
  const ofGroup = (group: string): ObjectStore => {
    const part = parts.get(group) ?? new PartStore(prefixedStore(root, `${group}/`), { group, keys, clock });
    parts.set(group, part);
    return part;
  };
  return { root, ofGroup, [Symbol.dispose]: () => root.close() };
}

async function storeAt(url: string): Promise<ObjectStore> {
  const [, bucket, rest = ''] = /^s3:\/\/(\w[\w.-]*)(\/[^?#]*)?$/i.exec(url) ?? [];
  const folders = rest.split('/').filter((name) => name !== '');
  if (bucket !== undefined && !folders.some((name) => name === '.' || name === '..')) {
    const { S3Store: Store } = await import('./s3-store.ts');
    return new Store(bucket, folders.map((name) => `${name}/`).join(''));
  }
  const path = /^file:|^[a-z][\w+.-]+:\//i.test(url) ? attempt(() => fileURLToPath(url), TypeError, URIError) : url;
  if (path) return new FolderStore(resolve(checkPath('archive', path)));
  // The URL is not quoted, because it may hold a password.
  throw new QuorateError(
    'INVALID_ARGUMENT',
    'The archive must be s3://bucket/prefix, a file:// URL or the path of a folder. Give the server in AWS_ENDPOINT_URL, and credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.',
  );
}
