/** A page has no archive, so it wakes nothing. */
import type { ValueReference } from '../../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { PeerChannels } from '../../../../p2p/channels/peer-channels.ts';
import { encodeWakeFrame } from '../../../../protocols/store/values/frames.ts';

export class WakeServer {
  readonly onWake: (peer: NodeId, value: ValueReference) => void;

  constructor(channels: PeerChannels) {
    this.onWake = (peer, value) => void channels.send(peer, encodeWakeFrame({ type: 'unknown', value }));
  }
}
