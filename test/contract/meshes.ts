/** What conformance suites run on: one process, and a validator with clients on other nodes over real connections. */
import { describe, test } from 'vitest';
import type { AgentNode, ConformanceOptions, MeshSubject } from '../../src/conformance/suite.ts';
import { createMesh } from '../../src/control/create-mesh.ts';
import type { Mesh } from '../../src/node/mesh.ts';
import type { CoordinationOptions } from '../../src/node/options.ts';
import { quiet } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';

const limitMs = 120_000;

/** As `test`, with time for many real nodes. */
export const declare = (name: string, body: () => Promise<void>): void => test(name, body, limitMs);

/** A mesh, with what suites want of a node beside it. */
export type SuiteNode = Mesh & AgentNode & { readonly zone: string };

/** The first mesh is the validator. */
function subjectOf(first: Mesh, ...clients: readonly Mesh[]): MeshSubject<SuiteNode> {
  const all = [first, ...clients];
  const node = (mesh: Mesh): SuiteNode =>
    Object.assign(mesh, {
      zone: 'default',
      register: async (...[agent, handler = () => undefined]: Parameters<AgentNode['register']>) => {
        await mesh.registry.register(agent, handler, { capabilities: [] });
        await pollUntil(() => all.every(({ registry }) => registry.lookup(agent) !== undefined));
      },
    });
  return {
    nodes: [node(first), ...clients.map(node)],
    stop: async () => {
      // What clients give back, the validator takes.
      await Promise.all(clients.map((mesh) => mesh.stop()));
      await first.stop();
    },
  };
}

const oneProcess = async (): Promise<MeshSubject<SuiteNode>> => subjectOf(await createMesh({ logger: quiet }));

/** A validator that keeps nothing, and so many clients. */
export async function validatorWithClients(
  clients: number,
  coordination: CoordinationOptions = {},
): Promise<MeshSubject<SuiteNode>> {
  const common = { mode: 'cluster', mesh: 'contract', logger: quiet } as const;
  const alone = { validators: ['self'], durable: false, ...coordination } as const;
  const validator = await createMesh({ ...common, coordination: alone });
  const bootstrap = validator.status().addresses;
  const others = await Promise.all(Array.from({ length: clients }, () => createMesh({ ...common, bootstrap })));
  // The one that joined first may not have heard of the others yet.
  await pollUntil(() => [validator, ...others].every((mesh) => mesh.status().members.alive === clients + 1));
  return subjectOf(validator, ...others);
}

/** Runs a suite in both: in one process, and on a validator with so many clients. */
export function forMeshes(suite: (options: ConformanceOptions<MeshSubject<SuiteNode>>) => void, clients = 2): void {
  describe('in one process', () => suite({ test: declare, create: oneProcess }));
  describe('ordered by a validator, with clients on other nodes', () =>
    suite({ test: declare, create: () => validatorWithClients(clients) }));
}
