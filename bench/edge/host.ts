/** A process of the `edge` benchmark: hosts some nodes, and runs the parent's commands. */
import { setTimeout as delay } from 'node:timers/promises';
import { createMesh, type Mesh, type MeshOptions, type Registration } from '../../src/index.ts';
import { quantile } from '../harness.ts';

const meshes: Mesh[] = [];
const agents: Registration[] = [];

/** Milliseconds on CLOCK_MONOTONIC, which all processes of a machine share. */
const machineNow = (): number => Number(process.hrtime.bigint()) / 1e6;

async function until(isSo: () => boolean | Promise<boolean>): Promise<number> {
  while (!(await isSo())) await delay(10);
  return machineNow();
}

const node = (): Mesh => meshes[0] as Mesh;

const commands = {
  /** Resolves with the address of the node. */
  async start({ options, index, count }: { options: MeshOptions; index: number; count: number }) {
    const mesh = await createMesh({ mesh: 'bench', discover: false, ...options });
    meshes.push(mesh);
    for (let agent = 0; agent < count; agent++) {
      const metadata = { capabilities: [`skill-${agent % 10}`, 'bench'], capacity: { round: 0 } };
      agents.push(await mesh.registry.register(`agent-${index}-${agent}`, () => 'ok', metadata));
    }
    return mesh.status().addresses[0] as string;
  },
  /** Registers agents while offline. Resolves with the median duration, in microseconds. */
  async registerAll({ count }: { count: number }) {
    const took: number[] = [];
    for (let agent = 0; agent < count; agent++) {
      const began = machineNow();
      await node().registry.register(`offline-${agent}`, () => 'ok', { capabilities: ['offline'] });
      took.push((machineNow() - began) * 1_000);
    }
    return quantile(took, 0.5);
  },
  /** Resolves when all nodes of this process see the given number of members and the given agents. */
  converged({ members, known }: { members: number; known: readonly string[] }) {
    const isSo = ({ membership, registry }: Mesh): boolean =>
      known.every((id) => registry.lookup(id) !== undefined) &&
      membership.members().filter(({ state }) => state === 'alive').length === members;
    return until(() => meshes.every(isSo));
  },
  /** Changes one agent of this process. */
  async change({ round }: { round: number }) {
    await agents[round % agents.length]?.update({ capacity: { round } });
  },
  async usage() {
    globalThis.gc?.();
    const { bytesSent, bytesReceived } = node().status().traffic;
    return { rss: process.memoryUsage.rss(), bytes: bytesSent + bytesReceived, at: machineNow() };
  },
  async stop() {
    await Promise.all(meshes.map((mesh) => mesh.stop()));
  },
};

export type Commands = typeof commands;

process.on('message', async ({ id, name, given }: { id: number; name: keyof Commands; given: never }) => {
  try {
    process.send?.({ id, result: await commands[name](given) });
  } catch (error) {
    console.error(error);
    process.exit(1);
  }
});
