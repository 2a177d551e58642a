/** The encryption protocols that a node offers, in order of preference. */
import type { Clock } from '../../clock.ts';
import type { Identity } from '../../identity.ts';
import { loadedWhenUsed, notingWrongPeer, withEarlyMuxer } from './encrypters.ts';
import { withoutEmptyFrames } from './noise-frames.ts';
import { directTls } from './tls.ts';

/** For peers without libp2p's TLS: pages in a browser. */
const noise = loadedWhenUsed('/noise', async () => (await import('@libp2p/noise')).noise());

export const encryptions = (identity: Identity, clock: Clock) => [
  withEarlyMuxer(notingWrongPeer(directTls(identity, clock))),
  withEarlyMuxer(notingWrongPeer(withoutEmptyFrames(noise))),
];
