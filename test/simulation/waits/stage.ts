/** A simulated mesh in which one agent, the lead, waits for another, the helper. */
import { expect } from 'vitest';
import { defineAgent, type Mesh, type MeshFlow, type WorkflowRun } from '../../../src/index.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';

export const key = 'shop/a';
export const lead = `lead/${key}`;
export const helper = `helper/${key}`;
/** It bids at once, and less than the helper. */
export const rival = 'helper/shop/rival';

/** What the helper does before it lets the wait end. */
type Work = (flow: MeshFlow) => Promise<void>;

/** One way to use a kind of wait. `scenarios/KIND.ts` exports a record of these as `scenarios`. */
export interface Scenario {
  /** The lead's wait. It must resolve with true if the helper has done its part. */
  wait(flow: MeshFlow): Promise<unknown>;
  /** An action of the helper that starts before the wait. Without it, the wait must itself ask or call the helper. */
  help?(flow: MeshFlow, work: Work, waiting: () => WorkflowRun): Promise<unknown>;
  /** What becomes of a cycle, in which the helper's work is to call the lead. */
  readonly cycle: 'cut' | 'reported' | 'unseen';
}

/** A wait that names the helper for `ms`, while that has nothing to do. Scenario files export a record of these as `idle`. */
export type IdleWait = (flow: MeshFlow, ms: number) => Promise<unknown>;
/** A person who never responds. */
export const absentee = 'subject:eve';

export interface Placement {
  /** The agent that lives on the second node. The other is in the root. */
  readonly inShop?: 'lead' | 'helper';
  readonly isLinked?: boolean;
  readonly idleMs?: number;
}

export const awaitGo: Work = (flow) => flow.event('go');
export const callLead: Work = async (flow) => {
  await flow.sleep(3_000);
  await flow.call<{ ping(): void }>('lead', key).ping();
};

const grant = { agents: [{ prefix: 'helper/', methods: ['serve', 'answers.question'] }] };

export async function stage(
  scenario: Omit<Scenario, 'cycle'>,
  work: Work,
  { inShop, isLinked, idleMs = 2_000 }: Placement,
) {
  const errors: string[] = [];
  const quiet = (): void => undefined;
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) };
  const shop: SimulatedNodeOptions = isLinked ? { zone: 'shop', link: { grant } } : { home: 'shop' };
  const nodes = (inShop === undefined ? [{}] : [{}, shop]).map((node) => ({ ...node, logger }));
  const sim = await simulateMesh({ nodes, validators: 1, seed: 1 });
  const nodeOf = (name: string) => sim.nodes[name === inShop ? 1 : 0] as Mesh;
  const named = (name: string) => ({ name, idleMs, ...(name === inShop && { home: 'byKey' as const }) });
  let waitId = '';
  const waiting = (from = 'lead') => nodeOf(from).workflows.get(waitId);
  const leads = defineAgent({ ...named('lead'), actions: { ping() {}, wait: ({ flow }) => scenario.wait(flow) } });
  const helpers = defineAgent({
    ...named('helper'),
    actions: {
      help: ({ flow }) => scenario.help?.(flow, work, () => waiting('helper')),
      serve: ({ flow }) => work(flow).then(() => true),
    },
    vote: ({ flow }) => work(flow).then(() => ({ accept: true })),
    bid: ({ flow }) => (flow.id.startsWith(rival) ? 2 : work(flow).then(() => 10)),
    answers: { question: ({ flow }) => work(flow).then(() => 'yes') },
  });
  const deploy = (mesh: Mesh): void => {
    if (mesh === nodeOf('lead')) mesh.agents.host(leads);
    if (mesh === nodeOf('helper')) mesh.agents.host(helpers);
  };
  const openRuns = () => nodeOf('root').workflows.list({ open: true });
  const begin = async (): Promise<void> => {
    waitId = (await nodeOf('lead').agents.get(leads, key).wait.start()).id;
    await sim.advance(1_000);
  };
  sim.nodes.forEach(deploy);
  await sim.advance(8_000);
  await nodeOf('helper').agents.get(helpers, key).help.start();
  await sim.advance(1_000);
  const openBefore = await openRuns();
  await begin();
  return {
    sim,
    nodeOf,
    /** Restores the home of an agent from a backup of this moment. */
    async restore(name: string): Promise<void> {
      const [mesh] = await sim.restore(sim.backUp(nodeOf(name)));
      // The shop logs this until it is told to follow the restored root.
      expect(errors.splice(0)).toEqual(name === inShop ? [] : [expect.stringContaining('two groups of validators')]);
      deploy(mesh);
    },
    waiting,
    openBefore,
    openRuns,
    begin,
    findings: () =>
      sim.nodes.flatMap((mesh) => mesh.health().findings).filter(({ check }) => check.endsWith('deadlocks')),
    /** Ends `awaitGo`, and resolves with the result of the wait. */
    async finish(): Promise<unknown> {
      const { workflows } = nodeOf('helper');
      for (const { id } of await workflows.list({ agent: helper, open: true })) await workflows.get(id).signal('go');
      return waiting().result({ timeoutMs: 60_000 });
    },
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(errors).toEqual([]);
    },
  };
}
