/** An agent that counts, for a node of any release. */
import type { AgentContext, AgentKindOptions, Mesh } from '../../src/index.ts';

export function hostTallies(mesh: Mesh, options: Pick<AgentKindOptions, 'idleMs' | 'consistency'>): Mesh {
  const tally = ({ state = 0, save }: AgentContext<number>) => ({
    async add() {
      const sum = ++state;
      await save(sum);
      return sum;
    },
  });
  mesh.agents.define('tally', tally, options);
  return mesh;
}

export const addTally = ({ agents }: Mesh) => agents.get<{ add(): number }>('tally', 'x').add();
