/** An agent that counts its calls, and saves the count before it answers. */
import type { AgentContext, Mesh } from '../../src/index.ts';

/** With `savesAtEnd`, the end of a run counts as a call. */
export function hostCounters(mesh: Mesh, { savesAtEnd = false } = {}): Mesh {
  mesh.agents.define(
    'counter',
    ({ state: count = 0, save }: AgentContext<number>) => ({
      add: () => save(++count).then(() => count),
      [Symbol.asyncDispose]: async () => (savesAtEnd ? save(++count) : undefined),
    }),
    { consistency: 'eventual' },
  );
  return mesh;
}

export const add = (mesh: Mesh, timeoutMs = 120_000): Promise<number> =>
  mesh.agents.get<{ add(): number }>('counter', 'x').add(undefined, { timeoutMs });
