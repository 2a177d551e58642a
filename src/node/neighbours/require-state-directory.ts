/** Decides what becomes of a node that would choose its validators automatically, but has no directory for one. */
import { QuorateError } from '../../base/errors.ts';
import { lacksStateDirectory } from '../../storage/state-directory.ts';
import type { ResolvedOptions } from '../options.ts';

const problem =
  'This user has no home directory, so this node can store nothing, and cannot be a validator. Set QUORATE_STATE_DIR or dataDir to a directory that lasts.';

/** Throws `DATA_DIR_UNUSABLE` if every durable call would time out. Only warns if validators may be elsewhere. */
export function requireStateDirectory<Custom>(options: ResolvedOptions<Custom>): void {
  if (!lacksStateDirectory(options.dataDir)) return;
  if (!expectsPeers(options))
    throw new QuorateError('DATA_DIR_UNUSABLE', `${problem} If the node needs no validator, set discover: false.`);
  options.logger.warn(`${problem} Until then, durable agents, locks and votes need validators elsewhere.`);
}

function expectsPeers<Custom>({ bootstrap, libp2p, listen, announce, link }: ResolvedOptions<Custom>): boolean {
  const dials = bootstrap.length > 0 || libp2p.peerDiscovery.length > 0 || link !== undefined;
  const canBeFound = announce.length > 0 || listen.some((address) => address !== '/ip4/127.0.0.1/tcp/0');
  return dials || canBeFound;
}
