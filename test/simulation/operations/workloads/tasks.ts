/** A queue that all processes fill and work on: each task that was acknowledged gets done. */
import { type Record, seconds } from '../record.ts';
import type { Payloads } from './payloads.ts';
import { patience, type Workload } from './workload.ts';

export function tasks(record: Record, payloads: Payloads): Workload {
  const acknowledgedAt = new Map<string, number>();
  let added = 0;

  return {
    run({ mesh, process, signal, rng, repeat }) {
      const queue = mesh.coordination.tasks<string, string>('work');
      const work = async (input: string): Promise<string> => {
        await process.sleep(rng.below(200));
        return payloads.wrap(`${payloads.unwrap(input)} done`);
      };
      void queue.work(({ input }) => work(input), { leaseMs: 10_000 });
      repeat(400, async () => {
        const key = `task-${++added}`;
        await queue.add({ key, input: payloads.wrap(key) }, { signal });
        acknowledgedAt.set(key, record.now);
        return `added ${key}`;
      });
    },
    async verify({ mesh }) {
      const queue = mesh.coordination.tasks<string, string>('work');
      const known = new Map((await Array.fromAsync(queue.list())).map((task) => [task.key, task]));
      const promised = [...acknowledgedAt].filter(([, at]) => !record.wasAtRisk(at, 'rollback'));
      const lost = promised.filter(([key]) => !known.has(key));
      for (const [key, at] of lost) {
        const first = `first ${key}, added at ${seconds(at)}`;
        record.violated('tasks', `${lost.length} of ${promised.length} acknowledged tasks are lost: ${first}`);
      }
      for (const [key, task] of known) {
        const result = payloads.unwrap(task.result ?? (await queue.result(key, patience)));
        if (result !== `${key} done`) record.violated('tasks', `${key} has the result '${result}'`);
        if (payloads.unwrap(task.input) !== key) record.violated('tasks', `${key} has the input of another task`);
      }
    },
    async clear({ mesh }) {
      await mesh.coordination.tasks('work').deleteEnded();
    },
  };
}
