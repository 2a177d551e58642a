/** `peers.json`: the addresses of the members that this node has known. It exists once there was another member. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import type { Logger } from '../../base/reporting/log.ts';
import { knownPeerSchema } from '../../protocols/membership/known-peers.ts';
import type { PeersFile } from '../../protocols/membership/seeker.ts';
import { checksummed, verified } from '../../storage/checksum.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { ifThere, replaceWhole, unusable } from '../../storage/whole-file.ts';

export const peersName = 'peers.json';

const contentSchema = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({ network: v.string(), peers: v.array(knownPeerSchema) }),
);

/** Leaves out the peers of another `network`, such as those of the mesh in which a site was a member. */
export async function openPeersFile(
  dataDir: string,
  network: string,
  logger: Pick<Logger, 'warn'>,
  cipher?: Cipher,
): Promise<PeersFile | undefined> {
  const path = join(dataDir, peersName);
  const explain = (error: unknown): never => {
    throw unusable(dataDir, error);
  };
  const save: PeersFile['save'] = (peers) => {
    const text = checksummed(JSON.stringify({ network, peers }));
    return replaceWhole(path, cipher?.seal(Buffer.from(text), peersName) ?? text).catch(explain);
  };
  const content = await ifThere(readFile(path)).catch(explain);
  if (content === undefined) return { stored: [], save };
  const plain = cipher === undefined ? content : cipher.open(content, peersName);
  const { success, output } = v.safeParse(contentSchema, verified(Buffer.from(plain ?? []).toString()));
  if (!success) {
    const text = `${path} is damaged. This node starts without it, and may not find members that have been absent for long. Check the disk.`;
    logger.warn(text, { path });
  }
  return { stored: success && output.network === network ? output.peers : [], save };
}
