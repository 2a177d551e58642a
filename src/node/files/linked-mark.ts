/** A site's documents reach the hub only over its link. An empty file says that a directory has been a site's. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { createWhole, unusable } from '../../storage/whole-file.ts';
import type { Unsent } from '../service.ts';
import { exists } from './stored-nodes.ts';

/** Keeps the mark up to date. Throws `DATA_DIR_UNUSABLE` if a start that is no site's would strand unsent work. */
export async function markLinked(dataDir: string, isSite: boolean, unsent: () => Promise<Unsent[]>): Promise<void> {
  const mark = join(dataDir, 'linked');
  if (isSite === (await exists(mark))) return;
  const stranded = isSite ? undefined : (await unsent()).find(({ count }) => count > 0);
  if (stranded !== undefined) {
    const { count, noun } = stranded;
    const text = `The data directory ${dataDir} is that of a site, and has ${count} ${noun}${count === 1 ? '' : 's'} that the hub may lack. Start it with link: {} and mode: 'hybrid' until it has reached the hub. To go on without sending, delete ${mark}.`;
    throw new QuorateError('DATA_DIR_UNUSABLE', text, { path: dataDir });
  }
  await (isSite ? createWhole(mark, '') : rm(mark)).catch((error: unknown) => {
    throw unusable(mark, error);
  });
}
