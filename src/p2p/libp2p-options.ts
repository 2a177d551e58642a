/** The types of the option `libp2p` and of `mesh.libp2p`. This file loads no code. */
import type { Libp2p, PeerDiscovery, Transport } from '@libp2p/interface';

/** What the function of a libp2p module returns, such as `quic()`. libp2p calls it with its components. */
// biome-ignore lint/suspicious/noExplicitAny: each module declares the components that it needs.
type Module<Made> = (components: any) => Made;

/** Modules for the node's libp2p, as `createLibp2p` takes them. */
export interface Libp2pOptions<Services = Record<string, unknown>> {
  /**
   * Transports besides TCP and WebSockets. `listen`, `announce` and `bootstrap` then take their addresses.
   * Nodes without a transport skip its addresses. `status().traffic` does not count QUIC.
   */
  readonly transports?: readonly Module<Transport>[];
  /**
   * Sources of peers. The node dials the peers that they find, and joins those of its mesh.
   * Set a network key, or any discovered node with the same mesh name joins.
   *
   * A starting node searches for 2 s. If it finds nobody and knows no validators, it founds a mesh. A peer of another
   * mesh is dialled once, and a silent one six times.
   */
  readonly peerDiscovery?: readonly Module<PeerDiscovery>[];
  /**
   * Services, which appear in `mesh.libp2p.services`. Those named `identify` and `ping` replace the built-in ones.
   * A second gossipsub cannot be added.
   *
   * Peers are identified only once you register a topology, or a service depends on identify. Add `identifyPush()` if
   * peers gain protocols while they are connected.
   */
  readonly services?: { readonly [Name in keyof Services]: Module<Services[Name]> };
}

/**
 * The libp2p node of a mesh, with the application's services.
 *
 * @remarks
 * A node is connected to only some members, so dial a member by its `addresses`. A dial resolves when the peer is
 * admitted, or rejects with a code such as `WRONG_MESH`. The connection stays while you have a stream on it.
 *
 * A stock libp2p node can ping and identify this one, and use your protocols, without being a member. It needs an
 * Ed25519 key, and a place on the `allow` list if there is one. It proves a network key with libp2p's `preSharedKey`
 * over TCP or WebSockets, but cannot over QUIC. Over WebSockets it must then write at most 256 KiB at a time.
 */
export type MeshLibp2p<Services = Record<string, unknown>> = Libp2p & { readonly services: Services };
