/** Schedules with a single tick: each that was acknowledged adds its task, and none adds two. */
import { type Record, seconds } from '../record.ts';
import { eventually, type Workload } from './workload.ts';

export function schedules(record: Record): Workload {
  const acknowledgedAt = new Map<string, number>();
  let count = 0;

  return {
    isRecent: true,
    run({ mesh, signal, rng, repeat }) {
      repeat(800, async () => {
        const name = `once/${++count}`;
        const at = new Date(Date.now() + rng.below(5_000));
        await mesh.schedules.set(name, { at, queue: 'ticks', input: name }, { signal });
        acknowledgedAt.set(name, record.now);
        return `set ${name}`;
      });
    },
    async verify(client) {
      const promised = [...acknowledgedAt].filter(([, at]) => !record.wasAtRisk(at, 'rollback'));
      if (promised.length === 0) return;
      let ticks: string[] = [];
      const silent = () => promised.find(([name]) => !ticks.includes(name));
      await eventually(client, async () => {
        ticks = await Array.fromAsync(client.mesh.coordination.tasks<string>('ticks').list(), ({ input }) => input);
        return silent() === undefined;
      });
      const [name, at = 0] = silent() ?? [];
      if (name !== undefined) {
        const found = JSON.stringify(await client.mesh.schedules.get(name));
        record.violated('schedules', `${name}, set at ${seconds(at)}, never added its task: ${found}`);
      }
      const twice = ticks.find((one, index) => ticks.indexOf(one) !== index);
      if (twice !== undefined) record.violated('schedules', `${twice} added two tasks`);
    },
    async clear({ mesh }) {
      await mesh.schedules.deleteAll('once/');
    },
  };
}
