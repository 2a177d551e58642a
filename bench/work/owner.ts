/** An owner of runs, for `bench/work/workflows.ts`. */
import { quantile } from '../harness.ts';
import { type Sink, type StepTimes, workFor } from './terms.ts';

await workFor((mesh) => {
  const sink = mesh.ref<Sink>('sink');
  mesh.workflows.define('long', async (flow, steps: number) => {
    for (let step = 0; step < steps; step++) {
      await flow.step('write', ({ key, token }) => sink.write({ key, token, node: mesh.id }));
    }
  });
  // Each step does a durable commit, so both are measured at the same time, on the same machine.
  mesh.workflows.define('measured', async (flow, steps: number): Promise<StepTimes> => {
    const counter = mesh.coordination.counter('commits');
    const commits: number[] = [];
    const overheads: number[] = [];
    for (let step = 0; step < steps; step++) {
      const began = performance.now();
      const commitMs = await flow.step(`step ${step}`, async () => {
        const beganToCommit = performance.now();
        await counter.add(1);
        return performance.now() - beganToCommit;
      });
      commits.push(commitMs);
      overheads.push(performance.now() - began - commitMs);
    }
    return { commitP50Ms: quantile(commits, 0.5), stepOverheadMs: quantile(overheads, 0.5) };
  });
});
