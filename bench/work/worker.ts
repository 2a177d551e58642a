/** A worker of `bench/work/tasks.ts`: spends some time on each task, then writes to the sink. */
import { setTimeout as delay } from 'node:timers/promises';
import { leaseMs, type Sink, type Work, workFor } from './terms.ts';

await workFor((mesh) => {
  const sink = mesh.ref<Sink>('sink');
  void mesh.coordination.tasks<Work>('work').work(
    async ({ key, token, input }) => {
      if (input.takesMs > 0) await delay(input.takesMs);
      await sink.write({ key, token, node: mesh.id });
    },
    { concurrency: 4, leaseMs },
  );
});
