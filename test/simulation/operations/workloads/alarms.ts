/** Agents that set an alarm and fall asleep: each alarm that was acknowledged calls its agent, with its input. */
import * as quorate from '../../../../src/index.ts';
import { type Record, seconds } from '../record.ts';
import type { Payloads } from './payloads.ts';
import { eventually, type Workload } from './workload.ts';

export function alarms(record: Record, payloads: Payloads): Workload {
  const acknowledgedAt = new Map<string, number>();
  const fired = new Set<string>();
  let count = 0;

  return {
    isMissing: quorate.defineAgent === undefined,
    run({ name, mesh, signal, rng, repeat }) {
      const reminder = quorate.defineAgent({
        name: 'reminder',
        idleMs: 200,
        actions: {
          plan: ({ id, alarms, flow }, delayMs: number) =>
            flow.step('set', async () => {
              record.count('durable calls accepted');
              await alarms.set('remind', { delayMs, input: payloads.wrap(id) });
              acknowledgedAt.set(id, record.now);
            }),
        },
        queries: {
          remind({ id }, input: string) {
            if (payloads.unwrap(input) !== id) record.violated('alarms', `${id} got the input of another alarm`);
            record.detail(`${name} reminds ${id}`);
            record.count('alarms fired');
            fired.add(id);
          },
        },
      });
      mesh.agents.host(reminder);
      repeat(800, async () => {
        const id = `reminder/${++count}`;
        await mesh.call(id, rng.below(5_000), { method: 'plan', timeoutMs: 25_000, signal });
        return `${id} set its alarm`;
      });
    },
    async verify(client) {
      const silent = () => [...acknowledgedAt].find(([id, at]) => !fired.has(id) && !record.wasAtRisk(at, 'rollback'));
      await eventually(client, () => silent() === undefined);
      const [id, at = 0] = silent() ?? [];
      if (id !== undefined) record.violated('alarms', `the alarm of ${id}, set at ${seconds(at)}, never fired`);
    },
    async clear({ mesh }) {
      await mesh.agents.deleteAll('reminder');
    },
  };
}
