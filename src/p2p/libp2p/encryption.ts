/** The encryption protocols that a node offers, in order of preference. */

import type { Clock } from '../../base/runtime/clock.ts';
import { hasLibp2pTls } from '../../base/runtimes.ts';
import { loadedWhenUsed, notingWrongPeer, withBoundedMuxerChoice } from './encrypters.ts';
import { withoutEmptyFrames } from './noise-frames.ts';
import { guardedTls } from './tls.ts';

/** For peers without libp2p's TLS: pages in a browser, and Deno. */
const noise = loadedWhenUsed('/noise', async () => (await import('@libp2p/noise')).noise());

export const encryptions = (clock: Clock) => [
  ...(hasLibp2pTls() ? [withBoundedMuxerChoice(notingWrongPeer(guardedTls(clock)))] : []),
  withBoundedMuxerChoice(notingWrongPeer(withoutEmptyFrames(noise))),
];
