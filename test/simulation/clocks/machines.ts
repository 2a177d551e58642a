/** Simulated meshes whose machines can have a wrong wall clock, or be suspended. Both outlast a restart. */
import { onTestFinished, vi } from 'vitest';
import type { Clock, Timer } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';

export const minute = 60_000;
export const hour = 60 * minute;
export const day = 24 * hour;
export const year = 365 * day;

interface Machine {
  wrongMs: number;
  sleptMs: number;
}

/** `setUp` runs after each start of a node. */
export async function machines(
  nodes: readonly SimulatedNodeOptions[],
  { seed = 1, validators = 1, setUp = (_mesh: Mesh, _index: number): unknown => undefined },
) {
  const byId = new Map<string, Machine>();
  let skippedMs = 0;
  let rightNow = (): number => 0;
  const { network } = SimulatedWorld.prototype;
  const spy = vi.spyOn(SimulatedWorld.prototype, 'network');
  spy.mockImplementation(function (this: SimulatedWorld, identity, options) {
    const made = network.call(this, identity, options);
    const machine = byId.get(identity.id) ?? { wrongMs: 0, sleptMs: 0 };
    byId.set(identity.id, machine);
    rightNow = () => Math.floor(this.clock.wallNow()) + skippedMs;
    Object.assign(made.clock, clockOf(machine, { ...made.clock, wallNow: rightNow }));
    return made;
  });
  onTestFinished(() => spy.mockRestore());
  const sim = await simulateMesh({
    nodes: nodes.map((node) => ({ ...node, logLevel: 'silent' as const })),
    seed,
    validators,
  });
  onTestFinished(() => sim.stop());
  sim.nodes.forEach(setUp);
  await sim.advance(5_000);
  const node = (index: number) => sim.nodes[index] as Mesh;
  const machine = (index: number) => [...byId.values()][index] as Machine;
  const setClocks = (indexes: readonly number[], wrongMs: number): void => {
    for (const index of indexes) machine(index).wrongMs = wrongMs;
  };
  return {
    node,
    setClocks,
    advance: (ms: number) => sim.advance(ms),
    now: () => rightNow(),
    /** Suspends all machines at once. */
    skip(ms: number): void {
      skippedMs += ms;
    },
    async suspend(index: number, ms: number): Promise<void> {
      sim.pause(node(index));
      await sim.advance(ms);
      machine(index).sleptMs += ms;
      sim.resume(node(index));
    },
    async reboot(indexes: readonly number[], wrongMs: number): Promise<void> {
      for (const index of indexes) sim.crash(node(index));
      // A crashed node winds down on a copy of its disk, and a lone validator would go on serving it meanwhile.
      await Promise.all(indexes.map((index) => node(index).stop()));
      setClocks(indexes, wrongMs);
      await Promise.all(indexes.map(async (index) => setUp(await sim.restart(node(index)), index)));
    },
  };
}

function clockOf(machine: Machine, right: Clock): Clock {
  return {
    now: () => right.now() - machine.sleptMs,
    wallNow: () => right.wallNow() + machine.wrongMs,
    after(delayMs, fire) {
      const due = right.now() - machine.sleptMs + delayMs;
      const look = (): unknown => {
        const leftMs = due - right.now() + machine.sleptMs;
        if (leftMs < 1) return fire();
        timer = right.after(leftMs, look);
        return undefined;
      };
      // Subtracting `sleptMs` rounds, and a timer that seems early by a hair would be set again for ever.
      let timer: Timer = right.after(delayMs + (machine.sleptMs > 0 ? 1e-6 : 0), look);
      return { cancel: () => timer.cancel() };
    },
  };
}
