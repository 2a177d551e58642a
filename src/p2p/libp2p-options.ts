/** The types of the option `libp2p` and of `mesh.libp2p`. This file loads no code. */
import type { Libp2p, PeerDiscovery, Transport } from '@libp2p/interface';

/** What the function of a libp2p module returns, such as `quic()`. libp2p calls it with its components. */
// biome-ignore lint/suspicious/noExplicitAny: each module declares the components that it needs.
type Module<Made> = (components: any) => Made;

/** Modules for the node's libp2p, as `createLibp2p` takes them. */
export interface Libp2pOptions<Services = Record<string, unknown>> {
  /** Transports besides TCP and WebSockets. `listen`, `announce` and `bootstrap` then take their addresses. */
  readonly transports?: readonly Module<Transport>[];
  /** Sources of peers. The node dials the peers that they find, and joins those of its mesh. */
  readonly peerDiscovery?: readonly Module<PeerDiscovery>[];
  /** Services, which appear in `mesh.libp2p.services`. Those named `identify` and `ping` replace the built-in ones. */
  readonly services?: { readonly [Name in keyof Services]: Module<Services[Name]> };
}

/** The libp2p node of a mesh, with the application's services. */
export type MeshLibp2p<Services = Record<string, unknown>> = Libp2p & { readonly services: Services };
