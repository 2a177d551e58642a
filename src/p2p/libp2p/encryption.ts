/** The encryption protocols that a node offers, in order of preference. */

import type { Identity } from '../../base/identity/identity.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { loadedWhenUsed, notingWrongPeer, withEarlyMuxer } from './encrypters.ts';
import { withoutEmptyFrames } from './noise-frames.ts';
import { directTls } from './tls.ts';

/** For peers without libp2p's TLS: pages in a browser. */
const noise = loadedWhenUsed('/noise', async () => (await import('@libp2p/noise')).noise());

export const encryptions = (identity: Identity, clock: Clock) => [
  withEarlyMuxer(notingWrongPeer(directTls(identity, clock))),
  withEarlyMuxer(notingWrongPeer(withoutEmptyFrames(noise))),
];
