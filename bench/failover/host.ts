/** A process that hosts counters, and reports to its parent which ones it runs. */
import { type AgentContext, createMesh } from '../../src/index.ts';

const mesh = await createMesh({ mode: 'cluster', mesh: 'failover', discover: false, bootstrap: process.argv.slice(2) });
const here = new Set<string>();
mesh.agents.define(
  'counter',
  ({ id, signal, state = 0, save }: AgentContext<number>) => {
    let count = state;
    here.add(id);
    signal.addEventListener('abort', () => here.delete(id));
    return {
      async add(by: number): Promise<number> {
        count += by;
        await save(count);
        return count;
      },
    };
  },
  { consistency: 'eventual' },
);
const seen = (): string =>
  mesh.registry
    .query({ kind: 'counter' })
    .map(({ id, node }) => `${id} ${node}`)
    .join();
process.on('message', async (message) => {
  if (message === 'drain') await mesh.drain();
  process.send?.({ here: [...here], seen: seen() });
});
process.on('disconnect', () => process.exit());
process.send?.(mesh.id);
