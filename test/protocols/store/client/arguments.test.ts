import { expect, it } from 'vitest';
import { createMesh } from '../../../../src/index.ts';

it('a deadline that is no number is refused by all that ask the validators', async () => {
  await using mesh = await createMesh({ mode: 'local' });
  const { coordination, workflows, agents } = mesh;
  const wrong = { timeoutMs: '5s' as unknown as number };
  const run = workflows.get('run');
  const map = coordination.map('map');
  const barrier = await coordination.barrier({ id: 'barrier', participants: 2 });
  const calls: readonly (() => unknown)[] = [
    () => run.result(wrong),
    () => run.status(wrong),
    () => run.cancel(wrong),
    () => workflows.start('work', 1, wrong),
    () => map.get('key', wrong),
    () => map.set('key', 1, wrong),
    () => coordination.counter('counter').add(1, wrong),
    () => coordination.sequence('sequence').next(wrong),
    () => coordination.tasks('queue').add({ input: 1 }, wrong),
    () => coordination.openAuctions(wrong),
    () => coordination.inspect('door', wrong),
    () => coordination.validators.health(wrong),
    () => barrier.arrive(wrong),
    () => barrier.status(wrong),
    () => agents.start('kind', wrong),
  ];
  for (const call of calls) {
    const refused = expect((async () => call())(), String(call)).rejects;
    await refused.toMatchObject({ code: 'INVALID_ARGUMENT', data: { fields: { timeoutMs: expect.any(String) } } });
  }
});
