/** `quorate/testing`: a mesh of simulated nodes, for testing agents against network partitions and crashes. */
export type { Latency, SimulatedNodeOptions, SimulationOptions } from './testing/options.ts';
export { type SimulatedMesh, simulateMesh } from './testing/simulated-mesh.ts';
