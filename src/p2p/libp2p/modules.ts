/** The application's libp2p modules (the option `libp2p`): their checks, and the peers that they discover. */
import type { Libp2p, PeerDiscovery, PeerId, PeerInfo, PeerStore } from '@libp2p/interface';
import { wrongOptions } from '../../base/checks/arguments.ts';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import { isNodeId } from '../../base/identity/node-id.ts';
import type { Libp2pOptions } from '../libp2p-options.ts';
import type { NetworkEvents } from '../network.ts';
import { withoutPeer } from './dialer.ts';

/** libp2p keeps services and its own components in one table, so a service with such a name would replace a part. */
const takenNames: ReadonlySet<string> = new Set([
  ...['addressManager', 'connectionGater', 'connectionManager', 'connectionProtector', 'contentRouting', 'datastore'],
  ...['dns', 'events', 'logger', 'metrics', 'nodeInfo', 'peerId', 'peerRouting', 'peerStore', 'privateKey'],
  ...['randomWalk', 'registrar', 'transportManager', 'upgrader', 'gossipsub', 'probes'],
]);
/** The most discovered peers in libp2p's peer store, which keeps every peer that anybody on the network reports. */
const maxStored = 1_024;
const maxAddresses = 16;

export interface ModulesPort {
  onFound(found: NetworkEvents['peer:found']): void;
  reportError(error: unknown, where: string): void;
}

interface DiscoveryComponents {
  readonly peerId: PeerId;
  readonly peerStore: PeerStore;
  readonly connectionManager: Pick<Libp2p, 'getConnections'>;
}

/** Returns the modules for libp2p's configuration. Each throws `INVALID_OPTIONS` if it cannot be made. */
export function modulesOf(options: Libp2pOptions, port: ModulesPort): Required<Libp2pOptions> {
  const { transports = [], peerDiscovery = [], services = {} } = options;
  const taken = Object.keys(services).find((name) => takenNames.has(name));
  if (taken !== undefined)
    throw wrongOptions({ [`libp2p.services.${taken}`]: 'is the name of a part of the node; choose another' });
  const stored = new Map<string, PeerId>();
  return {
    transports: transports.map((make, at) => checked(`transports.${at}`, make, 'dialFilter')),
    peerDiscovery: peerDiscovery.map((make, at) => (components: DiscoveryComponents): PeerDiscovery => {
      const discovery = checked(`peerDiscovery.${at}`, make, 'addEventListener')(components);
      discovery.addEventListener('peer', ({ detail }) => {
        try {
          if (components.peerId.equals(detail.id)) return;
          forgetOldest(stored, detail.id, components)?.catch((error) => port.reportError(error, 'forgetting a peer'));
          report(detail, port);
        } catch (error) {
          port.reportError(error, 'peer discovery'); // Thrown from a listener, it would crash the process.
        }
      });
      return discovery;
    }),
    services: Object.fromEntries(
      Object.entries(services).map(([name, make]) => [name, checked(`services.${name}`, make)]),
    ),
  };
}

/** Returns the error for a node that could not be made or started with the application's modules. */
export function modulesError(cause: unknown): Error {
  if (isQuorateError(cause)) return cause;
  const why = messageOf(cause);
  const isDouble = /already a transport|already registered/.test(why);
  const advice = isDouble ? '. TCP, WebSockets, gossipsub, identify and ping are built in: leave them out' : '';
  return Object.assign(wrongOptions({ libp2p: `has a module that cannot run: ${why}${advice}` }), { cause });
}

function checked<Made>(
  path: string,
  make: (components: never) => Made,
  method?: string,
): (components: unknown) => Made {
  return (components) => {
    const made = make(components as never);
    const isObject = typeof made === 'object' && made !== null;
    if (isObject && (method === undefined || method in made)) return made;
    const problem =
      typeof made === 'function' ? 'must be called: write name(), not name' : 'is not a module of that kind';
    throw wrongOptions({ [`libp2p.${path}`]: problem });
  };
}

function report({ id, multiaddrs }: PeerInfo, port: ModulesPort): void {
  const peer = id.toString();
  const addresses = multiaddrs.slice(0, maxAddresses).map((address) => `${withoutPeer(address)}/p2p/${peer}`);
  if (isNodeId(peer) && addresses.length > 0) port.onFound({ peer, addresses });
}

function forgetOldest(
  stored: Map<string, PeerId>,
  newest: PeerId,
  components: DiscoveryComponents,
): Promise<void> | undefined {
  stored.delete(newest.toString());
  stored.set(newest.toString(), newest);
  const [oldest] = stored.values();
  if (oldest === undefined || stored.size <= maxStored) return undefined;
  stored.delete(oldest.toString());
  // A connected peer is forgotten when it disconnects.
  return components.connectionManager.getConnections(oldest).length > 0
    ? undefined
    : components.peerStore.delete(oldest);
}
