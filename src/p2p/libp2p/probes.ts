/**
 * libp2p's identify and ping. A node answers them, so that stock tools can probe it. It asks a peer to identify only
 * if the application needs that: Quorate learns all it needs from the hello.
 */

import { type Identify, identify } from '@libp2p/identify';
import {
  type Connection,
  type Libp2p,
  type Startable,
  type StreamHandler,
  serviceDependencies,
} from '@libp2p/interface';
import { ping } from '@libp2p/ping';
import type { GossipComponents } from './gossip.ts';
import { pingProtocol } from './protocol-choice.ts';

/** A ping has 32 bytes. The stock handler reads all that arrives, even while the peer does not take the echo. */
const maxPingBytes = 65_536;

export function isProbe(protocol: string): boolean {
  return protocol === pingProtocol || protocol.startsWith('/ipfs/id/');
}

export interface ProbesPort {
  /** Reports whether a protocol is Quorate's own. */
  isForMembers(protocol: string): boolean;
  /** Returns the connections of members and plain peers. */
  connections(): readonly Connection[];
}

export class Probes {
  readonly #port: ProbesPort;
  #libp2p: Libp2p | undefined;
  #isNeeded = false;

  constructor(port: ProbesPort) {
    this.#port = port;
  }

  /** The services for libp2p's configuration. They must come before those of the application. */
  get services() {
    return {
      identify: identify({ runOnConnectionOpen: false }),
      ping: ping(),
      probes: ({ registrar }: GossipComponents): Startable => {
        this.#noticeTopologies(registrar);
        return { start: () => undefined, afterStart: () => limitPings(registrar), stop: () => undefined };
      },
    };
  }

  attach(libp2p: Libp2p): void {
    this.#libp2p = libp2p;
    this.#isNeeded ||= Object.values(libp2p.services).some((service) =>
      (service as { readonly [serviceDependencies]?: string[] })[serviceDependencies]?.includes('@libp2p/identify'),
    );
  }

  /** Identifies a peer that has become a member or a plain peer, if the application needs that. */
  onPeer(connection: Connection): void {
    if (!this.#isNeeded || this.#libp2p === undefined) return;
    // Some plain peers do not answer. As in libp2p, topologies then do not hear of the peer.
    // biome-ignore lint/plugin/no-swallowed-errors: the application's identify throws anything for a bad answer.
    (this.#libp2p.services['identify'] as Identify).identify(connection).catch(() => undefined);
  }

  /** libp2p tells a topology only of identified peers, and has no event for a new topology. */
  #noticeTopologies(registrar: GossipComponents['registrar']): void {
    const register = registrar.register.bind(registrar);
    let isDue = false;
    registrar.register = async (protocol, ...rest) => {
      const id = await register(protocol, ...rest);
      if (this.#port.isForMembers(protocol) || isDue) return id;
      this.#isNeeded = true;
      isDue = true;
      // Once for all topologies that are registered in a row, because a connection has one identify at a time.
      setTimeout(() => {
        isDue = false;
        for (const connection of this.#port.connections()) this.onPeer(connection);
      });
      return id;
    };
  }
}

async function limitPings(registrar: GossipComponents['registrar']): Promise<void> {
  if (!registrar.getProtocols().includes(pingProtocol)) return;
  const { handler, options } = registrar.getHandler(pingProtocol);
  const limited: StreamHandler = (stream, connection) => {
    let bytes = 0;
    stream.addEventListener('message', ({ data }) => {
      bytes += data.byteLength;
      if (bytes > maxPingBytes) stream.abort(new Error('Too much data for a ping.'));
    });
    return handler(stream, connection);
  };
  await registrar.handle(pingProtocol, limited, { ...options, force: true });
}
