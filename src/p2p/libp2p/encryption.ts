/** The encryption protocols that a node offers, in order of preference. */

import type { Clock } from '../../base/runtime/clock.ts';
import { hasLibp2pTls } from '../../base/runtimes.ts';
import { loadedWhenUsed, notingWrongPeer, withBoundedMuxerChoice } from './encrypters.ts';
import { withoutEmptyFrames } from './noise-frames.ts';

const tls = (clock: Clock) => loadedWhenUsed('/tls/1.0.0', async () => (await import('./tls.ts')).guardedTls(clock));
/** For peers without libp2p's TLS: pages in a browser, and Deno. */
const noise = loadedWhenUsed('/noise', async () => (await import('@libp2p/noise')).noise());

export const encryptions = (clock: Clock) => [
  ...(hasLibp2pTls() ? [withBoundedMuxerChoice(notingWrongPeer(tls(clock)))] : []),
  withBoundedMuxerChoice(notingWrongPeer(withoutEmptyFrames(noise))),
];
