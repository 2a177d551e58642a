/** Three simulated nodes with sleeping agents, and the real command line on their control sockets. */
import { expect, onTestFinished } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { run } from '../ran.ts';
import { runtimeFolder } from '../runtime-folder.ts';

export const dayMs = 86_400_000;

const kindOf = (name: string, options: { readonly home?: 'spread' | 'byKey' }) =>
  defineAgent({
    name,
    ...options,
    idleMs: dayMs,
    state: { count: 0 },
    vote: () => true,
    actions: {
      add: ({ state }) => ++state.count,
      tell: ({ send }, [kind, key]: [string, string]) => send<{ add(): number }>(kind, key).add(),
    },
    queries: { count: ({ state }) => state.count },
  });

export const order = kindOf('order', {});
export const cart = kindOf('cart', { home: 'spread' });
export const till = kindOf('till', { home: 'byKey' });

/** Starts n1 to n3, with the sleeping agents order/a to order/c. */
export async function openScene() {
  const runtime = runtimeFolder('quorate-effects-');
  onTestFinished(() => runtime.remove());
  const named = (name: string) => ({ name, acceptLinks: true, logger: quiet });
  const sim = await simulateMesh({ nodes: [named('n1'), named('n2'), named('n3')] });
  onTestFinished(() => sim[Symbol.asyncDispose]());
  const [n1, n2, n3] = sim.nodes;
  const nodes = [n1, n2, n3];
  for (const mesh of nodes) {
    mesh.agents.host(order);
    await serveControl(mesh);
  }
  for (const key of 'abc') {
    await n3.agents.get(order, key).add();
    await n3.agents.stop(`order/${key}`);
  }
  const lines: string[] = [];

  /** Runs a line through n1, unless it names a node. Checks all that it prints, and returns that once the mesh knows. */
  async function says(line: string, printed: string | RegExp, exitCode = 0): Promise<string> {
    lines.push(line);
    await sim.advance(2_000);
    const { code, out, err } = await run(...(line.includes('--node') ? line : `${line} --node n1`).split(' '));
    expect(out + err, line).toMatch(printed);
    expect(code, `${line}: ${err}`).toBe(exitCode);
    await sim.advance(2_000);
    return out.trim();
  }

  return {
    sim,
    n1,
    n2,
    n3,
    nodes,
    lines,
    says,
    add: (options: SimulatedNodeOptions): Promise<Mesh> => sim.add({ logger: quiet, ...options }),
    countOf: async (id: string) => ((await n3.agents.inspect(id))?.state as { count: number } | undefined)?.count,
    hostOf: async (id: string) => (await n3.agents.inspect(id))?.node,
  };
}

/** Each key names the commands, with commas between them, whose words its function compares with their effect. */
export type Checks = Readonly<Record<string, (scene: Awaited<ReturnType<typeof openScene>>) => Promise<void>>>;
