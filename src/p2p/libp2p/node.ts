/** Creates the libp2p node of a network: its modules and settings, with the reason for each. */
import { privateKeyFromRaw } from '@libp2p/crypto/keys';
import type { Connection, ConnectionProtector, Libp2p, MultiaddrConnection, PeerId } from '@libp2p/interface';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import type { Meter } from '@opentelemetry/api';
import { createLibp2p } from 'libp2p';
import { asError, QuorateError } from '../../base/errors.ts';
import type { Identity } from '../../base/identity/identity.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { allowUnrefOfChannels } from '../../base/runtimes.ts';
import type { Libp2pOptions } from '../libp2p-options.ts';
import { connectTimeoutMs } from '../network.ts';
import type { Connections } from './connections.ts';
import { withoutPeer } from './dialer.ts';
import { encryptions } from './encryption.ts';
import type { Gossip, GossipComponents } from './gossip.ts';
import { Libp2pMetrics } from './metrics.ts';
import { modulesError } from './modules.ts';
import { overriding } from './overriding.ts';
import { yamuxWithGate } from './protocol-gate.ts';
import { type RelayedConnections, relayTransport } from './relay-transport.ts';
import { silent } from './silent-log.ts';
import { tcpTransport, webSocketTransport } from './stock-transports.ts';
import { type TransportFactory, TransportGuard, type TransportHooks } from './transport.ts';

export interface NodeSettings extends Required<Libp2pOptions> {
  /** Of the package, for identify. */
  readonly version: string;
  readonly connections: Connections;
  readonly identity: Identity;
  readonly clock: Clock;
  readonly listen: readonly string[];
  readonly announce: readonly string[];
  readonly gossip: Gossip;
  readonly transport: TransportHooks;
  readonly relays: RelayedConnections;
  readonly protector: (() => ConnectionProtector) | undefined;
  isBanned(peer: PeerId): boolean;
  readonly meter: Meter | undefined;
}

export interface Node {
  readonly libp2p: Libp2p;
  /** Returns the addresses for dialling this node directly: the announced ones, or else the listen addresses. */
  addresses(): string[];
  /** Starts listening. Throws `PORT_IN_USE`, or `INVALID_OPTIONS` for an address that cannot be used here. */
  start(): Promise<void>;
  /** Dials directly, bypassing libp2p's dial queue, which would return an existing connection. */
  dial(address: Multiaddr, signal: AbortSignal): Promise<Connection>;
}

/** How long securing an inbound connection may take. Generous: a hundred nodes may be starting on this machine. */
const upgradeTimeoutMs = 10_000;
/** How long the opener of a stream may take to name its protocol. */
const negotiationTimeoutMs = 10_000;

export async function createNode(settings: NodeSettings): Promise<Node> {
  const { identity, clock, meter, version, connections } = settings;
  allowUnrefOfChannels();
  const guard = new TransportGuard(settings.transport);
  const libp2p: Libp2p = await createLibp2p({
    start: false,
    privateKey: privateKeyFromRaw(Buffer.concat([identity.seed, identity.publicKey])),
    addresses: { listen: [...settings.listen], announce: [...settings.announce] },
    nodeInfo: { name: 'quorate', version, userAgent: `quorate/${version}` },
    logger: { forComponent: () => silent },
    ...(meter && { metrics: () => new Libp2pMetrics(meter).metrics }),
    transports: [
      guard.guarded(tcpTransport, { connectTimeoutMs }),
      // Pages and relayed nodes do not use pnet.
      guard.guarded(webSocketTransport, { connectTimeoutMs, isPnetOptional: true }),
      guard.guarded(relayTransport(settings.relays), { isPnetOptional: true }),
      ...settings.transports.map((transport) => guard.guarded(transport)),
    ].map((transport) => untilUsable(transport, connections)),
    peerDiscovery: [...settings.peerDiscovery],
    ...(settings.protector === undefined ? {} : { connectionProtector: settings.protector }),
    connectionEncrypters: encryptions(clock),
    streamMuxers: [yamuxWithGate(clock)],
    connectionGater: {
      denyInboundEncryptedConnection: (peer) => settings.isBanned(peer),
      denyInboundUpgradedConnection: hasEnded,
      denyOutboundUpgradedConnection: hasEnded,
    },
    // The monitor would ping each connection every 10 s on a new stream. The failure detector already probes.
    connectionMonitor: { enabled: false },
    connectionManager: {
      // All of these are decided by the network (network.ts), which knows the admitted peers.
      maxConnections: Number.MAX_SAFE_INTEGER,
      inboundConnectionThreshold: Number.MAX_SAFE_INTEGER,
      maxIncomingPendingConnections: Number.MAX_SAFE_INTEGER,
      inboundUpgradeTimeout: upgradeTimeoutMs,
      inboundStreamProtocolNegotiationTimeout: negotiationTimeoutMs,
      outboundStreamProtocolNegotiationTimeout: negotiationTimeoutMs,
      connectionCloseTimeout: 1_000,
      reconnectRetries: 0,
    },
    services: {
      ...connections.probes.services,
      gossipsub: (components: GossipComponents) => settings.gossip.create(components),
      ...settings.services,
    },
  }).catch((cause: unknown) => Promise.reject(modulesError(cause)));
  const announced = settings.announce.map((address) => multiaddr(address));
  return {
    libp2p,
    // `libp2p.getMultiaddrs` omits public addresses until they are verified from outside, by a service not used here.
    addresses: () => {
      const addresses = announced.length > 0 ? announced : guard.listeningOn;
      return [...new Set(addresses.map((address) => `${withoutPeer(address)}/p2p/${identity.id}`))];
    },
    start: async () => {
      try {
        await libp2p.start();
      } catch (cause) {
        if (asError(cause).name !== 'UnsupportedListenAddressesError') throw modulesError(cause);
        throw listenError(settings.listen, guard.isPortInUse, cause);
      }
      const cause = announced.length === 0 ? guard.whyUnlisted() : undefined;
      if (cause !== undefined) throw unknownAddresses(settings.listen, cause);
    },
    dial: (...dial) => guard.connect(...dial),
  };
}

/** Makes the dials of libp2p's own queue, which only the application uses, wait for the handshake. */
function untilUsable(create: TransportFactory, connections: Connections): TransportFactory {
  return (components) => {
    const transport = create(components);
    return overriding(transport, {
      dial: async (address, options) => connections.usable(await transport.dial(address, options), options.signal),
    });
  };
}

/** Libp2p would announce a connection that has ended during its handshake, and never announce its end. */
const hasEnded = (_peer: PeerId, { status }: MultiaddrConnection): boolean => status !== 'open';

function listenError(listen: readonly string[], isPortInUse: boolean, cause: unknown): QuorateError {
  const addresses = listen.join(', ');
  if (isPortInUse) {
    const text = `Cannot listen on ${addresses}: the port is in use by another process. Stop that process, or choose another port; /tcp/0 takes any free one.`;
    return new QuorateError('PORT_IN_USE', text, { listen }); // No cause: it refers to libp2p's settings.
  }
  const text = `Cannot listen on ${addresses}. The addresses must be multiaddrs of this machine, such as /ip4/0.0.0.0/tcp/4001. Other kinds than TCP and /ws need their transport in libp2p.transports.`;
  return new QuorateError('INVALID_OPTIONS', text, { listen }, { cause });
}

function unknownAddresses(listen: readonly string[], cause: Error): QuorateError {
  const text = `Cannot find the addresses of this node for ${listen.join(', ')}: the system cannot list its network interfaces (${cause.message}). Set announce (--announce) to the address that other nodes use, or listen on a specific address. Under systemd, you can instead add AF_NETLINK to RestrictAddressFamilies.`;
  return new QuorateError('INVALID_OPTIONS', text, { listen }, { cause });
}
