/**
 * Makes "compare, then rename" atomic among processes, also on network drives that have no locks.
 *
 * A claim on a key is a directory, which counts if no other claim is there after it was made. Its holder changes the
 * object only by a rename into or out of that directory. So it is always safe to remove the claim of another process:
 * if that was only paused, its rename fails.
 */

import { hash, randomInt, randomUUID } from 'node:crypto';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ignoring } from '../../base/catching.ts';
import { makeDirectory } from '../whole-file.ts';

export const removeAll = (path: string): Promise<void> =>
  rm(path, { recursive: true, force: true }).catch(ignoring('ENOTEMPTY'));

/** Calls `change` with a path inside the claim. Other claims are removed when they have stayed for `patienceMs`. */
export async function withClaim<T>(
  scratch: string,
  key: string,
  signal: AbortSignal,
  change: (slot: string) => Promise<T>,
  patienceMs = 10_000,
): Promise<T> {
  const prefix = hash('sha256', key).slice(0, 16);
  const seenAt = new Map<string, number>();
  // A claim need not last, but the store's own folder may be made here.
  await makeDirectory(scratch);
  for (;;) {
    const name = `${prefix}.${randomUUID()}`;
    const claim = join(scratch, name);
    await mkdir(claim, { recursive: true, mode: 0o700 });
    let others: string[];
    try {
      others = (await readdir(scratch)).filter((other) => other.startsWith(prefix) && other !== name);
      if (others.length === 0) return await change(join(claim, 'object'));
    } finally {
      await removeAll(claim);
    }
    for (const other of others) {
      const since = seenAt.get(other);
      if (since === undefined) seenAt.set(other, performance.now());
      else if (performance.now() - since >= patienceMs) await removeAll(join(scratch, other));
    }
    await pause(randomInt(50), undefined, { signal });
  }
}
