/**
 * All that the simulation takes from the product beside its entry points, and simulation-worker.ts names the files that
 * it substitutes. Both load from the commit under test, so `resolve` in hooks.ts must know a former path.
 */
export { type Rng, seededRng, type Timer } from '../../../../src/base/runtime/clock.ts';
export type { Libp2pNetworkOptions } from '../../../../src/p2p/libp2p/network-options.ts';
export type { ConnectOptions } from '../../../../src/p2p/network.ts';
export { ownAddress, unanswered } from '../../../../src/p2p/network-errors.ts';
export type { SimulatedProcess } from '../../../../src/p2p/simulated/medium.ts';
export { SimulatedNetwork } from '../../../../src/p2p/simulated/network.ts';
export { SimulatedWorld } from '../../../../src/p2p/simulated/world.ts';
export { coordinationParameters } from '../../../../src/protocols/store/machine/limits.ts';
