/** Nodes edit files that they have claimed, while others crash and are cut off. */
import { expect, it } from 'vitest';
import type { Claim, Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { costly, seeds } from './seeds.ts';

/** Patterns, and the files that each stands for. */
const areas = [
  ['src/a.ts', ['src/a.ts']],
  ['src/{b,c}.ts', ['src/b.ts', 'src/c.ts']],
  ['src/*', ['src/a.ts', 'src/b.ts', 'src/c.ts']],
  ['**/c.*', ['src/c.ts', 'docs/c.md']],
  ['docs/', ['docs/c.md']],
] as const;

it.each(seeds(costly(3)))(
  'seed %i: no file has two editors at once, and what a dead one held becomes free',
  async (seed) => {
    await using mesh = await simulateMesh({ nodes: 6, seed });
    /** Who edits a file: a claim of a node that crashed says nothing any more. */
    const editors = new Map<string, { readonly claim: Claim; readonly node: Mesh }>();
    const crashed = new Set<Mesh>();
    let edits = 0;
    let isOver = false;
    const edit = async (node: Mesh, first: number): Promise<void> => {
      for (let turn = first; !isOver && !crashed.has(node); turn++) {
        const [pattern, files] = areas[turn % areas.length] as (typeof areas)[number];
        const options = { purpose: 'edit', leaseMs: 5_000, timeoutMs: 30_000 };
        const claim = await node.coordination.claim([pattern], options).catch(() => undefined);
        if (claim === undefined) continue;
        for (const file of files) {
          const other = editors.get(file);
          if (other !== undefined && !crashed.has(other.node)) expect([file, other.claim.held]).toEqual([file, false]);
          editors.set(file, { claim, node });
        }
        await mesh.advance(300);
        if (claim.held) edits += 1;
        await claim.release();
      }
    };
    const editing = mesh.nodes.map((node, at) => edit(node, at));
    // The first four decide. One of them may be missing.
    const [first, , , , fifth, sixth] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh, Mesh, Mesh];
    await mesh.advance(5_000);
    crashed.add(sixth);
    mesh.crash(sixth);
    mesh.partition([fifth]);
    await mesh.advance(20_000);
    mesh.heal();
    mesh.partition([first]);
    await mesh.advance(20_000);
    mesh.heal();
    const before = edits;
    await mesh.advance(20_000);
    expect(edits).toBeGreaterThan(before + 10);
    isOver = true;
    await Promise.all(editing.filter((_, at) => mesh.nodes[at] !== sixth));
    expect(await first.coordination.claims()).toEqual([]);
  },
);
