/** The settings of `@libp2p/tcp` and `@libp2p/websockets` under Node.js. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { type Listener, transportSymbol } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { tryGetNetConfig } from '@libp2p/utils';
import { CODE_WS, type Multiaddr } from '@multiformats/multiaddr';
import { TCP, WebSockets, WebSocketsSecure } from '@multiformats/multiaddr-matcher';
import { messageOf } from '../../base/errors.ts';
import { connectTimeoutMs } from '../network.ts';
import { unanswered, undialable, unreachable } from '../network-errors.ts';
import { lookupOthers } from '../own-address.ts';
import { dialTcp, dialWebSocket } from './dialled-socket.ts';
import { overriding } from './overriding.ts';
import type { TransportFactory } from './transport.ts';
import type { WebSocketAcceptor } from './web-socket-listener.ts';

// `@libp2p/tcp` passes both sets of options on to Node.js.
const dialOpts = { noDelay: true, keepAlive: true, lookup: lookupOthers };
/** Workers of `node:cluster` share a port by default, so peers would reach one of them at random. */
const listenOpts = { noDelay: true, keepAlive: true, exclusive: true };

const stockTcp = tcp({
  dialOpts,
  listenOpts,
  // The accept queue must hold a burst of nodes that start together.
  backlog: 1_024,
  // The failure detector decides when a peer is gone: idle connections are normal.
  inboundSocketInactivityTimeout: 0,
  outboundSocketInactivityTimeout: 0,
});

export const tcpTransport: TransportFactory = (components) => {
  const stock = stockTcp(components);
  // No Unix sockets: members tell each other addresses, and must not make a node open a path of its machine.
  const filter = (addresses: Multiaddr[]): Multiaddr[] => addresses.filter(TCP.exactMatch);
  return overriding(stock, {
    dialFilter: filter,
    listenFilter: filter,
    dial: (address, options) => dialTcp(stock, address, options),
  });
};

/** Loads its modules only when an address needs them. */
export const webSocketTransport: TransportFactory = (components) => ({
  [transportSymbol]: true,
  [Symbol.toStringTag]: '@libp2p/websockets',
  dialFilter: (addresses) => addresses.filter((one) => WebSockets.exactMatch(one) || WebSocketsSecure.exactMatch(one)),
  // Not `/wss`: a proxy must provide TLS for WebSockets.
  listenFilter: (addresses) => addresses.filter(WebSockets.exactMatch),
  async dial(address, options) {
    const { webSockets } = await import('@libp2p/websockets');
    // A small buffer, so that a slow link shows its progress often.
    return dialWebSocket(webSockets({ maxBufferedAmount: 1_048_576 })(components), address, options);
  },
  createListener({ upgrader }): Listener {
    let acceptor: WebSocketAcceptor;
    const below = stockTcp(components).createListener({
      upgrader: overriding(upgrader, {
        upgradeInbound: (connection, options) => upgrader.upgradeInbound(acceptor.accept(connection), options),
      }),
    });
    return overriding(below, {
      async listen(address) {
        acceptor = new (await import('./web-socket-listener.ts')).WebSocketAcceptor();
        await below.listen(address.decapsulateCode(CODE_WS));
      },
      getAddrs: () => below.getAddrs().map((address) => address.encapsulate('/ws')),
    });
  },
});

/** Checks that the address accepts TCP connections, and disconnects immediately. */
export async function knock(address: Multiaddr, timeoutMs: number): Promise<void> {
  const ms = Math.min(timeoutMs, connectTimeoutMs);
  const signal = AbortSignal.timeout(ms);
  const { host, port, protocol } = tryGetNetConfig(address) ?? {};
  if (protocol !== 'tcp') throw undialable(address.toString());
  const socket = connect({ ...dialOpts, host, port: port as number });
  try {
    await once(socket, 'connect', { signal });
  } catch (error) {
    if (signal.aborted) throw unanswered(address.toString(), `no answer within ${ms} ms`);
    throw unreachable(address.toString(), messageOf(error), error);
  } finally {
    socket.destroy();
  }
}
