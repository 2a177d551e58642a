import { noise } from '@libp2p/noise';
import { notingWrongPeer, withBoundedMuxerChoice } from '../../../p2p/libp2p/encrypters.ts';
import { withoutEmptyFrames } from '../../../p2p/libp2p/noise-frames.ts';

/** Offers only Noise, because pages have no TLS API. */
export const encryptions = () => [withBoundedMuxerChoice(notingWrongPeer(withoutEmptyFrames(noise())))];
