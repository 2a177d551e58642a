/** The protocols that a simulated node speaks, and the channels opened for them. */

import { asError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Channel, type ChannelLimits, defaultMaxFrameBytes } from '../network.ts';
import { notConnected, unreachable, unsupported } from '../network-errors.ts';
import { SimulatedChannel } from './channel.ts';
import type { Endpoint } from './connection.ts';

interface Handler {
  readonly limits: ChannelLimits;
  readonly onChannel: (channel: Channel) => void;
}

export class Protocols {
  readonly #handlers = new Map<string, Handler>();
  readonly #onRefused: (peer: NodeId, reason: string) => void;

  constructor(onRefused: (peer: NodeId, reason: string) => void) {
    this.#onRefused = onRefused;
  }

  handle(protocol: string, limits: ChannelLimits, onChannel: (channel: Channel) => void): void {
    this.#handlers.set(protocol, { limits, onChannel });
  }

  /** Opens a channel on a connection. `theirs` are the protocols of the node at its other end. */
  open(endpoint: Endpoint, protocol: string, theirs: Protocols, signal?: AbortSignal): Promise<Channel> {
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    const { peer } = endpoint;
    const maxFrameBytes = this.#handlers.get(protocol)?.limits.maxFrameBytes ?? defaultMaxFrameBytes;
    const channel = new SimulatedChannel(endpoint, protocol, maxFrameBytes);
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        channel.abort(new Error('The opener gave up.'));
        reject(signal?.reason);
      };
      signal?.addEventListener('abort', onAbort, { once: true });
      const answered = (refusedWhy: string | undefined): void => {
        channel.onEndBeforeListen = undefined;
        signal?.removeEventListener('abort', onAbort);
        if (refusedWhy === undefined) {
          resolve(channel);
          return;
        }
        channel.ended(notConnected(peer));
        reject(unreachable(peer, refusedWhy));
      };
      channel.onEndBeforeListen = () => answered('the connection was lost');
      endpoint.transmit(() => {
        const refusedWhy = theirs.#accept(endpoint.other, channel, protocol);
        endpoint.other.transmit(() => answered(refusedWhy));
      });
    });
  }

  /** Accepts a channel that the peer opens. Returns the reason if it is refused. */
  #accept(endpoint: Endpoint, theirs: SimulatedChannel, protocol: string): string | undefined {
    const handler = this.#handlers.get(protocol);
    if (handler === undefined) return unsupported(protocol);
    const { limits, onChannel } = handler;
    const open = [...endpoint.channels].filter((channel) => channel.protocol === protocol && channel.inbound).length;
    if (open >= limits.maxInboundPerPeer) {
      this.#onRefused(endpoint.peer, `more than ${limits.maxInboundPerPeer} channels of ${protocol}`);
      return `it has too many channels of ${protocol} open with this node`;
    }
    const mine = new SimulatedChannel(endpoint, protocol, limits.maxFrameBytes, true);
    mine.other = theirs;
    theirs.other = mine;
    try {
      onChannel(mine);
    } catch (error) {
      endpoint.network.reportError(error, `handler of ${protocol}`);
      mine.abort(asError(error));
    }
    return undefined;
  }
}
