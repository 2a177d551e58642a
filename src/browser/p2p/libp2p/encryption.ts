import { noise } from '@libp2p/noise';
import { guardedEncryption } from '../../../p2p/libp2p/encrypters.ts';
import { withoutEmptyFrames } from '../../../p2p/libp2p/noise-frames.ts';

/** Offers only Noise, because pages have no TLS API. */
export const encryptions = () => [guardedEncryption(withoutEmptyFrames(noise()))];
