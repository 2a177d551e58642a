/** All nodes of a mesh end at once, and come back: agents go on with what they have saved. */
import { describe, expect, it } from 'vitest';
import type { AgentContext, AgentKindOptions, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

/** Counts its calls, and saves the number before it answers. */
function hostCounters(node: Mesh, options: AgentKindOptions<number> = {}): void {
  const counter = ({ state = 0, save }: AgentContext<number>) => {
    let count = state;
    return {
      add: async (more: number) => {
        count += more;
        await save(count);
        return count;
      },
    };
  };
  node.agents.define('counter', counter, { consistency: 'eventual', ...options });
}

async function counters(nodes: number, seed = 1): Promise<SimulatedMesh> {
  const mesh: SimulatedMesh = await simulateMesh({ nodes, seed });
  for (const node of mesh.nodes) hostCounters(node);
  await mesh.advance(1_000);
  return mesh;
}

async function restart(mesh: SimulatedMesh, nodes: readonly Mesh[]): Promise<void> {
  for (const node of nodes) hostCounters(await mesh.restart(node));
}

const add = (node: Mesh, id: string, more = 1) => node.call(id, more, { method: 'add' });

describe('after all nodes have ended at once', () => {
  it.each([1, 3])('an agent of a mesh of %i goes on where it ran, with its state', async (size) => {
    await using mesh = await counters(size);
    const ids = Array.from({ length: 6 }, (_, index) => `c-${index}`);
    for (const id of ids) await mesh.nodes[0]?.agents.start('counter', { id });
    for (const [index, id] of ids.entries()) await add(mesh.nodes[0] as Mesh, id, index);
    const hosts = ids.map((id) => mesh.nodes[0]?.registry.lookup(id)?.node);
    const former = [...mesh.nodes];
    for (const node of former) mesh.crash(node);
    await mesh.advance(3_600_000 * 24);
    await restart(mesh, former);
    await mesh.advance(2_000);
    for (const [index, id] of ids.entries()) expect(await add(mesh.nodes[0] as Mesh, id)).toBe(index + 1);
    expect(ids.map((id) => mesh.nodes[0]?.registry.lookup(id)?.node)).toEqual(hosts);
  });

  it('agents of a node that never returns go on elsewhere, from its last words', async () => {
    await using mesh = await counters(3);
    const [a, b, c] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh, Mesh];
    await a.agents.start('counter', { id: 'x' });
    await a.agents.move('x', { to: c.id }).catch(() => undefined);
    expect(await add(a, 'x', 7)).toBe(7);
    await mesh.advance(1_000);
    for (const node of [a, b, c]) mesh.crash(node);
    await restart(mesh, [a, b]);
    await mesh.advance(5_000);
    expect(mesh.nodes[0]?.registry.lookup('x')).toBeUndefined();
    expect(await add(mesh.nodes[0] as Mesh, 'x')).toBe(8);
    // What c knew is older now.
    await restart(mesh, [c]);
    await mesh.advance(10_000);
    expect(await add(mesh.nodes[2] as Mesh, 'x')).toBe(9);
  });

  it.each(['nothing', 'an older state'])(
    'agents go on with their last state although the nodes that can host them know %s',
    async (known) => {
      await using mesh = await simulateMesh({ nodes: 4, seed: 1 });
      const [host, caller, ...spares] = mesh.nodes;
      const ids = Array.from({ length: 6 }, (_, index) => `c-${index}`);
      hostCounters(host);
      if (known === 'nothing') for (const node of spares) mesh.crash(node);
      for (const id of ids) await caller.agents.start('counter', { id });
      for (const id of ids) await add(caller, id);
      await mesh.advance(1_000);
      if (known !== 'nothing') for (const node of spares) mesh.crash(node);
      for (const id of ids) await add(caller, id);
      await mesh.advance(1_000);
      for (const node of [host, caller]) mesh.crash(node);
      const again = await mesh.restart(caller);
      await restart(mesh, spares);
      await mesh.advance(20_000);
      expect(again.registry.count()).toBe(ids.length);
      for (const id of ids) expect(await add(again, id)).toBe(3);
    },
  );

  it('an earlier host does not go on with its old state while a live node knows of a later host', async () => {
    await using mesh = await simulateMesh({ nodes: 3, seed: 1 });
    const [earlier, later, caller] = mesh.nodes;
    hostCounters(earlier);
    await caller.agents.start('counter', { id: 'x' });
    await add(caller, 'x');
    hostCounters(later);
    await mesh.advance(1_000);
    mesh.crash(earlier);
    await mesh.advance(10_000);
    expect(await add(caller, 'x')).toBe(2);
    await mesh.advance(1_000);
    for (const node of [later, caller]) mesh.crash(node);
    const again = await mesh.restart(caller);
    await restart(mesh, [earlier]);
    await mesh.advance(2_000);
    expect(await add(again, 'x')).toBe(3);
    await mesh.advance(60_000);
    expect(await add(again, 'x')).toBe(4);
  });

  it('an agent that was stopped stays stopped, and temporary ones have ended', async () => {
    await using mesh = await counters(2);
    const [a, b] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh];
    a.agents.define('once', () => () => 'yes', { restart: 'temporary' });
    await a.agents.start('counter', { id: 'x' });
    await a.agents.start('once', { id: 'y' });
    await b.agents.stop('x');
    for (const node of [a, b]) mesh.crash(node);
    for (const node of [a, b]) {
      const again = await mesh.restart(node);
      hostCounters(again);
      again.agents.define('once', () => () => 'yes', { restart: 'temporary' });
    }
    await mesh.advance(60_000);
    expect(mesh.nodes.map((node) => node.registry.count())).toEqual([0, 0]);
  });

  it.each(['nothing', 'only the request'])(
    'a stopped agent stays stopped although the first node that is back has %s of it',
    async (known) => {
      await using mesh = await simulateMesh({ nodes: 3, latency: 40 });
      const [host, caller, other] = mesh.nodes;
      hostCounters(host);
      await mesh.advance(3_000);
      // The third node writes to its disk 250 ms after a change.
      if (known === 'only the request') await host.agents.start('counter', { id: 'y' }).then(() => mesh.advance(210));
      await caller.agents.start('counter', { id: 'x' });
      await caller.agents.stop('x');
      for (const node of mesh.nodes) mesh.crash(node);
      const started: string[] = [];
      (await mesh.restart(other)).agents.define(
        'counter',
        ({ id }) => {
          started.push(id);
          return () => 0;
        },
        { consistency: 'eventual' },
      );
      await mesh.advance(5_000);
      await mesh.restart(host);
      await mesh.advance(30_000);
      expect(started).not.toContain('x');
    },
  );

  it('an agent waits for its host, which has joined again but is slow to start', async () => {
    await using mesh = await counters(2);
    await mesh.nodes[0]?.agents.start('counter', { id: 'x' });
    await mesh.advance(1_000);
    const hostId = mesh.nodes[0]?.registry.lookup('x')?.node;
    const [host, other] = (mesh.nodes[0]?.id === hostId ? [...mesh.nodes] : mesh.nodes.toReversed()) as [Mesh, Mesh];
    expect(await add(other, 'x', 7)).toBe(7);
    for (const node of [host, other]) mesh.crash(node);
    await restart(mesh, [other]);
    const slow = await mesh.restart(host);
    await mesh.advance(8_000);
    // A real node is a member before it has published its saved states. Another node would start from an older one.
    expect(slow.registry.lookup('x')).toBeUndefined();
    hostCounters(slow);
    expect(await add(slow, 'x')).toBe(8);
  });

  it('a variable shows the value that was agreed on', async () => {
    await using mesh = await simulateMesh({ nodes: 4, validators: 4, seed: 1 });
    const define = (node: Mesh) => node.variables.integer('quota', { min: 0, max: 100, default: 10 });
    const [first] = mesh.nodes.map(define);
    await first?.coordinate({ value: 60 });
    await mesh.advance(1_000);
    const former = [...mesh.nodes];
    for (const node of former) mesh.crash(node);
    for (const node of former) await mesh.restart(node);
    const again = mesh.nodes.map(define);
    await mesh.advance(10_000);
    expect(again.map(({ value }) => value)).toEqual([60, 60, 60, 60]);
  });

  it('nothing is lost when they end again and again, also before they have settled', async () => {
    await using mesh = await counters(3);
    await mesh.nodes[0]?.agents.start('counter', { id: 'x' });
    let count = 0;
    for (const waitMs of [0, 10, 100, 300, 1_000, 5_000, 20_000, 70_000]) {
      count += 1;
      expect(await add(mesh.nodes[count % 3] as Mesh, 'x')).toBe(count);
      const former = [...mesh.nodes];
      for (const node of former) mesh.crash(node);
      await restart(mesh, former);
      await mesh.advance(waitMs);
    }
  });
});
