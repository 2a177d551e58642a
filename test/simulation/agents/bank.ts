/** Accounts that save each deposit before they answer. */
import type { AgentContext, AgentKindOptions, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

export type Account = { deposit(amount: number): Promise<number>; balance(): number };

export const account = ({ state = 0, save }: AgentContext<number>): Account => {
  let balance = state;
  return {
    async deposit(amount) {
      balance += amount;
      const answer = balance;
      await save(balance);
      return answer;
    },
    balance: () => balance,
  };
};

/** Every node can run accounts. */
export async function bank(nodes: number, options: AgentKindOptions<number> = {}, seed = 1): Promise<SimulatedMesh> {
  const mesh: SimulatedMesh = await simulateMesh({ nodes, seed });
  for (const node of mesh.nodes) node.agents.define('account', account, options);
  await mesh.advance(2_000);
  return mesh;
}

export const stateOf = (node: Mesh, id: string) => node.agents.list().find((agent) => agent.id === id);
