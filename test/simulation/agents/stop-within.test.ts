/** A stop that has a limit, while every kind of work hangs. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const never = (): Promise<never> => new Promise(() => undefined);

/** Hosts an agent, a workflow and a queue, whose work is `work`. */
function host(mesh: Mesh, work: () => Promise<string>) {
  const writer = defineAgent({ name: 'writer', actions: { write: ({ flow }) => flow.step('write', work) } });
  const queue = mesh.coordination.tasks<string, string>('letters');
  void Promise.allSettled([queue.work(work)]);
  const report = mesh.workflows.define('report', (flow) => flow.step('write', work));
  return { writers: mesh.agents.host(writer), report, queue };
}

async function stopOfBusyNode(stopWithinMs: number | undefined, fault?: 'cut off') {
  const logLevel = 'silent';
  await using sim = await simulateMesh({
    nodes: [{ logLevel, ...(stopWithinMs && { stopWithinMs }) }, { logLevel }, { logLevel }],
    validators: 3,
  });
  const [busy, other] = sim.nodes;
  let begun = 0;
  const hang = () => {
    begun++;
    return never();
  };
  const { writers, report, queue } = host(busy, hang);
  await busy.registry.register('plain', hang);
  const action = await writers.get('ada').write.start();
  const run = await report.start();
  await queue.add({ key: 'letter', input: 'hello' });
  void Promise.allSettled([other.call('plain', {}, { timeoutMs: 600_000 })]);
  await sim.advance(2_000);
  expect(begun).toBe(4);
  const elsewhere = host(other, async () => 'done');
  await sim.advance(2_000);

  if (fault === 'cut off') sim.partition([busy]);
  const began = sim.now;
  await busy.stop();
  const tookMs = sim.now - began;
  const results = [action, run].map(({ id }) => other.workflows.get(id).result());
  const ofTask = elsewhere.queue.result('letter', { timeoutMs: 120_000 });
  expect(await Promise.all([...results, ofTask])).toEqual(['done', 'done', 'done']);
  return tookMs;
}

it('takes most of a minute without a limit', async () => {
  expect(await stopOfBusyNode(undefined)).toSatisfy((ms) => ms > 40_000 && ms < 60_000);
});

it('waits once for a task and for an agent that cannot move', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [mesh] = sim.nodes;
  const hang = () => new Promise<never>(() => undefined);
  const kind = defineAgent({ name: 'writer', actions: { write: ({ flow }) => flow.step('write', hang) } });
  await mesh.agents.host(kind).get('ada').write.start();
  await mesh.coordination.tasks('letters').add({ input: '' });
  void mesh.coordination.tasks('letters').work(hang);
  await sim.advance(1_000);
  const began = sim.now;
  await mesh.stop();
  expect(sim.now - began).toSatisfy((ms) => ms >= 40_000 && ms < 55_000);
});

it('lets a task and the step of a workflow work for 40 s', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [mesh, worker] = sim.nodes;
  const { promise, resolve } = Promise.withResolvers<string>();
  const work = () => promise;
  const queue = mesh.coordination.tasks<string, string>('letters');
  const working = worker.coordination.tasks('letters').work(work);
  const run = await worker.workflows.define('report', (flow) => flow.step('write', work)).start();
  await queue.add({ key: 'letter', input: '' });
  await sim.advance(1_000);
  await Promise.all([worker.stop(), working, sim.advance(38_000).then(() => resolve('done'))]);
  expect(await queue.get('letter')).toMatchObject({ state: 'done' });
  expect(await mesh.workflows.get(run.id).steps()).toMatchObject([{ state: 'done' }]);
});

it.each([5_000, 10_000, 30_000])('lets work run, ends within %i ms, and the work ends elsewhere', async (limitMs) => {
  expect(await stopOfBusyNode(limitMs)).toSatisfy((ms) => ms >= limitMs - 3_000 && ms < limitMs - 1_000);
});

it('also ends in time if the node is cut off', async () => {
  expect(await stopOfBusyNode(10_000, 'cut off')).toBeLessThan(10_000);
});
