/** An agent that counts, for a node of any release. */
import { type AgentContext, defineAgent, type Mesh } from '../../src/index.ts';
import { isReleased } from './released-mesh.ts';

const definition = defineAgent({ name: 'tally', state: { sum: 0 }, actions: { add: ({ state }) => ++state.sum } });

const factory = ({ state = { sum: 0 }, save }: AgentContext<{ sum: number }>) => ({
  async add() {
    const sum = ++state.sum;
    await save(state);
    return sum;
  },
});

/** With `idleMs`, a release saves from a plain method, and today's code has an action in its place. */
export function hostTallies(mesh: Mesh, options: { readonly idleMs?: number; readonly consistency?: 'strong' }): Mesh {
  if (options.idleMs === undefined || isReleased(mesh)) mesh.agents.define('tally', factory, options);
  else mesh.agents.host(definition, options);
  return mesh;
}

export const addTally = ({ agents }: Mesh) => agents.get<{ add(): number }>('tally', 'x').add();
