/**
 * Reads the feeds of the stopped nodes of this machine. A process takes the first free directory, so the node that
 * stopped last, and has the latest saved states, may never start again.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { StoppedNode } from '../../agents/supervised/resumption/last-run.ts';
import { readFeedFile } from '../../crdt/feeds/feed-file.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import { cipherOfDirectory } from '../../storage/encryption/directory-key.ts';
import type { EncryptionKeys } from '../../storage/encryption/keys.ts';
import { ifThere, unusable } from '../../storage/whole-file.ts';
import { ensureNodeKey } from '../files/node-key.ts';
import { feedsOfSite } from '../modes/site-feeds.ts';
import { isFree } from './neighbourhood.ts';

/** Nodes that stop together close their files within this time of each other. Milliseconds. */
const togetherMs = 60_000;

/**
 * Returns the nodes beside `dataDir` that stopped together with its node, or later. A linked `site` gets only the feeds of
 * its own nodes. Throws `DATA_DIR_UNUSABLE`.
 */
export async function stoppedBeside(
  dataDir: string,
  mesh: string,
  keys?: EncryptionKeys,
  site?: string,
): Promise<readonly StoppedNode[]> {
  const writtenAt = async (path: string): Promise<number | undefined> =>
    (await ifThere(stat(join(path, feedsName))))?.mtimeMs;
  const folder = dirname(dataDir);
  const stopped: StoppedNode[] = [];
  try {
    const ownAt = await writtenAt(dataDir);
    if (ownAt === undefined) return [];
    for (const name of await readdir(folder)) {
      const path = join(folder, name);
      const at = /^node-\d+$/.test(name) && path !== dataDir ? await writtenAt(path) : undefined;
      if (at === undefined || at < ownAt - togetherMs || !(await isFree(path))) continue;
      const { feeds } = readFeedFile(await readFile(join(path, feedsName)), mesh, await cipherOfDirectory(path, keys));
      const id = await ensureNodeKey(path);
      stopped.push({ id, feeds: site === undefined ? feeds : feedsOfSite(feeds, site, id), isLater: at > ownAt });
    }
  } catch (error) {
    throw unusable(folder, error);
  }
  return stopped;
}
