/** Runs that go round without getting on. */
import { expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { Scene } from './scene.ts';

it('a step that a limit holds back shows why, with one note and no attempt, also after a move', async () => {
  const scene = new Scene();
  const attempts: number[] = [];
  let isSpent = true;
  const pay = ({ attempt }: { attempt: number }): void => {
    attempts.push(attempt);
    if (isSpent) throw new QuorateError('RATE_LIMITED', 'The budget is spent.', { retryAfterMs: 2_000 });
  };
  const codes = { work: (flow) => flow.step('pay', pay) } satisfies Parameters<Scene['deploy']>[0];
  await scene.deploy(codes);
  const run = await scene.client.start('work');
  const lengthNow = async (): Promise<unknown> => {
    const answer = await scene.shared.node().client.query({ kind: 'journal.read', id: run.id });
    return answer.ok && (answer.value as unknown as { entries: unknown[] }).entries.length;
  };
  await scene.until(() => attempts.length === 2);
  const length = await lengthNow();
  await scene.until(() => attempts.length === 5);
  expect(await lengthNow()).toBe(length);
  expect(await run.steps()).toMatchObject([{ state: 'retrying', tries: 0, error: { code: 'RATE_LIMITED' } }]);
  isSpent = false;
  await scene.deploy(codes);
  await scene.resultOf(run);
  expect([await run.steps(), new Set(attempts)]).toMatchObject([[{ state: 'done', tries: 1 }], new Set([1])]);
});

it('time passes in a simulation while a workflow does nothing but continue as new', async () => {
  await using sim = await simulateMesh({ nodes: 1, validators: 1, seed: 1 });
  const { workflows } = sim.nodes[0];
  const run = await workflows.define('loop', (flow) => flow.continueAsNew()).start();
  await sim.advance(1_000);
  expect((await run.status()).continued).toBeGreaterThan(10);
});
