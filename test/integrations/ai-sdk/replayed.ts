import { expect, onTestFinished } from 'vitest';
import { createMesh, type Flow, type Mesh, type WorkflowRun } from '../../../src/index.ts';

export async function newMesh(): Promise<Mesh> {
  const mesh = await createMesh();
  onTestFinished(() => mesh.stop());
  return mesh;
}

interface Hooks {
  readonly mesh?: Mesh;
  readonly during?: (run: WorkflowRun<unknown>) => Promise<unknown>;
  readonly between?: () => unknown;
}

/** Runs `code` in a workflow, and replays it from its journal. Both must give the same result, or the same error. */
export async function replayed<T>(code: (flow: Flow, isReplay: boolean) => Promise<T>, hooks: Hooks = {}) {
  const mesh = hooks.mesh ?? (await newMesh());
  const define = (isReplay: boolean) => {
    const outcome = Promise.withResolvers<T>();
    const workflow = mesh.workflows.define(
      'agent',
      async (flow) => {
        outcome.resolve(await code(flow, isReplay).catch((error) => error));
        await flow.event('end');
      },
      { replace: true },
    );
    return { workflow, outcome: outcome.promise };
  };
  const first = define(false);
  const run = await first.workflow.start();
  await hooks.during?.(run);
  const result = await first.outcome;
  await hooks.between?.();
  const again = await Promise.race([define(true).outcome, run.result()]);
  expect(again).toEqual(result);
  await run.signal('end');
  await run.result();
  const steps = (await run.steps()).slice(0, -1);
  return { result, again, run, steps, names: steps.map(({ name }) => name) };
}
