/** The libp2p transport for connections through a relay. relays.ts opens their channels. */
import { type MessageStreamDirection, type MultiaddrConnection, transportSymbol } from '@libp2p/interface';
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils';
import type { Multiaddr } from '@multiformats/multiaddr';
import type { Uint8ArrayList } from 'uint8arraylist';
import { asError } from '../../base/errors.ts';
import { relayOf } from '../../base/identity/relayed-address.ts';
import type { Channel } from '../network.ts';
import { silent } from './silent-log.ts';
import type { TransportFactory } from './transport.ts';

export const maxRelayedFrameBytes = 65_536;

export interface RelayedConnections {
  connect(address: Multiaddr, signal: AbortSignal): Promise<MultiaddrConnection>;
  /** Sets the function that takes the connections that arrive. */
  onArrival(accept: (connection: MultiaddrConnection) => void): void;
}

export function relayTransport(relays: RelayedConnections): TransportFactory {
  return ({ upgrader }) => {
    relays.onArrival((connection) => {
      // The upgrader has its own timeout, and the connection ends with the one to its relay.
      const { signal } = new AbortController();
      upgrader.upgradeInbound(connection, { signal }).catch((error: unknown) => connection.abort(asError(error)));
    });
    return {
      [transportSymbol]: true,
      [Symbol.toStringTag]: 'quorate/relay',
      dialFilter: (addresses) => addresses.filter((address) => relayOf(address.toString()) !== undefined),
      listenFilter: () => [],
      dial: async (address, options) =>
        options.upgrader.upgradeOutbound(await relays.connect(address, options.signal), options),
      createListener() {
        throw new Error('unreachable: no address passes listenFilter');
      },
    };
  };
}

/** The bytes in the frames of a channel. Whoever listens to the channel calls `onData` and `onTransportClosed`. */
export class ChannelConnection extends AbstractMultiaddrConnection {
  readonly #channel: Channel;

  constructor(channel: Channel, direction: MessageStreamDirection, remoteAddr: Multiaddr) {
    super({ direction, remoteAddr, log: silent, maxMessageSize: maxRelayedFrameBytes });
    this.#channel = channel;
  }

  sendData(data: Uint8ArrayList): SendResult {
    const canSendMore = this.#channel.send(data.subarray());
    if (!canSendMore) {
      this.#channel.drained().then(
        () => this.safeDispatchEvent('drain'),
        (error: unknown) => this.abort(asError(error)),
      );
    }
    return { sentBytes: data.byteLength, canSendMore };
  }

  sendClose(): Promise<void> {
    return this.#channel.close();
  }

  sendReset(error: Error): void {
    this.#channel.abort(error);
  }

  sendPause(): void {
    this.#channel.pause();
  }

  sendResume(): void {
    this.#channel.resume();
  }
}
