import type { Mesh } from '../../../src/index.ts';
import type { SimulatedMesh } from '../../../src/testing.ts';

export const quiet = { logLevel: 'silent' } as const;

export const shopWith = <const Grant>(grant: Grant, zone = 'shop-7') => ({ ...quiet, zone, link: { grant } });

export const contentsOf = async (mesh: Mesh, map = 'prices'): Promise<Record<string, unknown>> =>
  Object.fromEntries(await Array.fromAsync(mesh.coordination.map(map).entries(), ({ key, value }) => [key, value]));

export const findingOf = (mesh: Mesh, name: string): string | undefined =>
  mesh.health().findings.find(({ check }) => check === name)?.found;

export async function until(sim: SimulatedMesh, holds: () => unknown): Promise<void> {
  for (const end = sim.now + 900_000; !(await holds()); await sim.advance(500)) {
    if (sim.now > end) throw new Error(`After 15 minutes, this is still false: ${holds}`);
  }
}

/** Resolves with the bytes that a node has sent and received during the work. */
export async function trafficOf(mesh: Mesh, work: () => Promise<unknown>): Promise<number> {
  const count = (): number => mesh.status().traffic.bytesSent + mesh.status().traffic.bytesReceived;
  const before = count();
  await work();
  return count() - before;
}
