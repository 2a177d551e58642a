/** Ensures that only one page uses a data directory, with a lock that is released when the page closes. */
import { QuorateError } from '../../base/errors.ts';
import type { DataDirLock } from '../../storage/data-dir.ts';

/** Reports whether locks are available, which requires HTTPS or localhost. */
export const canLock = (): boolean => isSecureContext && 'locks' in navigator;

export const prepareDataDir = async (): Promise<void> => undefined;

/** Throws `DATA_DIR_LOCKED`, and `DATA_DIR_UNUSABLE` where pages cannot lock. */
export async function lockDataDir(path: string): Promise<DataDirLock> {
  if (!canLock()) {
    const text = `This page cannot lock ${path}, so two pages could be the same node. Serve it by HTTPS, or leave dataDir out: then the node is a new one at each start.`;
    throw new QuorateError('DATA_DIR_UNUSABLE', text, { path });
  }
  // The browser keeps a page's lock until the page releases it.
  const lost = new Promise<never>(() => undefined);
  return new Promise((resolve, reject) => {
    const hold = (lock: Lock | null): Promise<void> => {
      if (lock !== null) return new Promise((end) => resolve({ lost, release: async () => end() }));
      const text = `The data directory ${path} is in use by another page. Close it, or give this node a directory of its own.`;
      throw new QuorateError('DATA_DIR_LOCKED', text, { path });
    };
    navigator.locks.request(`quorate/${path}`, { ifAvailable: true }, hold).catch(reject);
  });
}
