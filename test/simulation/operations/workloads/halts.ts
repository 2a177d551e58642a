/** Quick and slow work of every sort, in the home of each process. The scenario says which of it hangs. */
import * as quorate from '../../../../src/index.ts';
import type { Record } from '../record.ts';
import type { Workload } from './workload.ts';

export const faults = ['step', 'undo', 'code', 'task', 'queue'] as const;
export type Fault = (typeof faults)[number];

/** A fault that is under way. `since` is set when it has first stopped some work. */
export interface Outage {
  readonly host: string;
  readonly fault: Fault;
  readonly over: PromiseWithResolvers<void>;
  since?: number;
}

/** Longer than the least time after which work counts as halted. */
const slowMs = 200_000;
const homes: { [host: string]: string } = { host1: 'eu', host2: 'shop' };

export function halts(record: Record, outages: ReadonlySet<Outage>): Workload {
  return {
    hasLongCalls: true,
    run({ name, mesh, process, signal, rng, repeat }) {
      const outageOf = (fault: Fault) => outages.values().find((one) => one.host === name && one.fault === fault);
      const meet = async (fault: Fault): Promise<void> => {
        const outage = outageOf(fault);
        if (outage === undefined) return;
        outage.since ??= record.now;
        await outage.over.promise;
        await process.sleep(0);
      };
      const slowly = async (): Promise<void> => {
        await process.sleep(slowMs * (1 + rng.float() / 2));
        record.count('slow handlers');
      };
      const home = homes[name];
      const job = quorate.defineAgent({
        name: home === undefined ? 'job' : 'local-job',
        ...(home !== undefined && { home: 'byKey' }),
        actions: {
          step: ({ flow }) => flow.step('call', () => meet('step')),
          async undo({ flow }) {
            await flow.step('reserve', () => 0, { undo: () => meet('undo') });
            throw new quorate.NonRetryableError('sold out');
          },
          code: () => meet('code'),
          slow: ({ flow }) => flow.step('render', slowly),
          sleep: ({ flow }) => flow.sleep(3 * slowMs),
          ask: ({ flow }) => flow.approve('ok'),
        },
      });
      mesh.agents.host(job);
      const queueOf = (queue: string) => mesh.coordination.tasks(queue, home === undefined ? {} : { scope: 'home' });
      void queueOf('task').work(() => meet('task').then(() => 0), { concurrency: 20 });
      void queueOf('slow').work(() => slowly().then(() => 0), { concurrency: 20 });

      async function workUnlessVanished(): Promise<void> {
        while (!signal.aborted) {
          const vanishing = new AbortController();
          const working = queueOf('queue').work(() => 0, { signal: vanishing.signal });
          while (outageOf('queue') === undefined && !signal.aborted) await process.sleep(5_000);
          vanishing.abort();
          await working;
          await meet('queue');
        }
      }
      void workUnlessVanished();

      repeat(15_000, async () => {
        const agent = () => mesh.agents.get(job, `${home ?? 'root'}/${rng.below(1e9)}`);
        for (const action of ['step', 'undo', 'code', 'slow', 'sleep', 'ask'] as const) await agent()[action].start();
        for (const queue of ['task', 'queue', 'slow']) await queueOf(queue).add({ input: 0 });
        return 'started some of each';
      });
    },
  };
}
