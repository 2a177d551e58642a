/** A simulated mesh with payments that can fail, and runs that wait. */
import { expect, onTestFinished } from 'vitest';
import { isUnderWay } from '../../../src/base/under-way.ts';
import { type BulkReport, defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulationOptions, simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

export const keys = (count: number): string[] => Array.from({ length: count }, (_, at) => String(100 + at));

export const nodes = (count: number) => Array.from({ length: count }, () => ({ logger: quiet }));

export async function openScene(options: Partial<SimulationOptions> = {}, home?: 'byKey') {
  const sim = await simulateMesh({ nodes: nodes(1), ...options });
  onTestFinished(() => sim.stop());
  const provider = { isDown: false };
  const payment = defineAgent({
    name: 'payment',
    retryMessages: { retries: 0 },
    ...(home && { home }),
    state: { charges: 0 },
    clients: ['charge'],
    actions: {
      charge({ state }) {
        if (provider.isDown) throw new Error('the provider is down');
        state.charges += 1;
      },
      open: () => undefined,
      remind: ({ send }, key: string) => send<{ charge(): void }>('payment', key).charge(),
      spread({ send }, key: string) {
        for (const next of ['a', 'b']) send<{ spread(key: string): void }>('payment', next).spread(key);
      },
    },
  });
  const mesh = sim.nodes[0] as Mesh;
  return {
    sim,
    mesh,
    payment,
    provider,
    /** Leaves sleeping agents with one charge each, or with one failed run. */
    async charge(all: readonly string[], through = mesh): Promise<void> {
      for (const key of all) {
        const [{ status }] = await Promise.allSettled([through.agents.get(payment, key).charge()]);
        expect(status).toBe(provider.isDown ? 'rejected' : 'fulfilled');
        await through.agents.stop(`payment/${key}`);
      }
    },
    chargesOf: (all: readonly string[], through = mesh): Promise<number[]> =>
      Promise.all(
        all.map(
          async (key) => Reflect.get(Object((await through.agents.inspect(`payment/${key}`))?.state), 'charges') ?? 0,
        ),
      ),
    /** No node defines their workflow, so these runs stay open. */
    async startRuns(count: number): Promise<void> {
      for (const id of keys(count)) await mesh.workflows.start('idle', null, { id });
    },
    async until(id: string, through = mesh, holds = (report: BulkReport) => !isUnderWay(report)): Promise<BulkReport> {
      for (let looks = 0; looks < 400; looks++) {
        const report = await through.workflows.progress(id, { timeoutMs: 60_000 });
        if (holds(report)) return report;
        await sim.advance(500);
      }
      return expect.unreachable(`The change has stalled: ${JSON.stringify(await through.workflows.progress(id))}`);
    },
  };
}

export const reasons = ({ groups }: BulkReport): string =>
  groups.map(({ count, outcome, reason }) => `${count} ${outcome} ${reason}`.trim()).join('\n');
