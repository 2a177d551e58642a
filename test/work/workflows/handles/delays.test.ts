/** A running run says what it waits for, in its status and in a list. */
import { expect, it, vi } from 'vitest';
import { type Flow, QuorateError } from '../../../../src/index.ts';
import { CommandClient } from '../../../../src/protocols/store/client/client.ts';
import { simulateMesh } from '../../../../src/testing.ts';
import { quiet } from '../../../mesh/mesh-nodes.ts';

const hour = 3_600_000;
const alone = () => simulateMesh({ nodes: [{ logger: quiet }] });
const refuse = (error: Error) => (): never => {
  throw error;
};
const retries = { retries: 9, backoffMs: hour };
const spent = new QuorateError('RATE_LIMITED', 'The budget is spent.', { retryAfterMs: hour });

it.each<[string, (flow: Flow, slow: () => Promise<void>) => unknown, object | undefined]>([
  ['sleeps', (flow) => flow.sleep(hour), { kind: 'sleep', message: expect.stringMatching(/^It sleeps until 2/) }],
  [
    'retries',
    (flow) => flow.step('charge', refuse(new Error('declined')), retries),
    { kind: 'retry', message: expect.stringMatching(/'charge' is tried again after attempt 1: .*declined/) },
  ],
  [
    'has spent its budget',
    (flow) => flow.step('ask', refuse(spent)),
    { kind: 'limit', until: expect.any(Number), message: expect.stringMatching(/'ask'.*budget is spent/) },
  ],
  [
    'retries an undo',
    async (flow) => {
      await flow.step('charge', () => 1, { ...retries, undo: refuse(new Error('no refund')) });
      await Promise.race([flow.sleep(hour), flow.step('ship', refuse(new Error('lost')))]);
    },
    { kind: 'retry', message: expect.stringMatching(/no refund/) },
  ],
  [
    'has a child that asks',
    (flow) => flow.child('asks', 1, { id: 'kid' }),
    { kind: 'child', run: 'kid', needsRepair: false, message: expect.stringMatching(/'kid'.*approval 'ship'/) },
  ],
  [
    'has one child among others that cannot go on',
    (flow) => Promise.all([flow.event('stop'), ...['asks', 'typo', 'asks'].map((name) => flow.child(name))]),
    { kind: 'child', needsRepair: true, message: expect.stringMatching(/cannot go on: .* defines workflow 'typo'/) },
  ],
  ['works beside a sleep', (flow, slow) => Promise.race([flow.sleep(hour), flow.step('think', slow)]), undefined],
  [
    'works after a retry and a sleep',
    async (flow, slow) => {
      await flow.step('flaky', ({ attempt }) => attempt > 1 || refuse(new Error('once'))(), { retries: 1 });
      await flow.sleep(1_000);
      await flow.step('think', slow);
    },
    undefined,
  ],
])('a run that %s', async (_, code, expected) => {
  await using sim = await alone();
  const [{ workflows }] = sim.nodes;
  workflows.define('asks', (flow) => flow.approve('ship', 'Ship?'));
  const run = await workflows.define('job', (flow) => code(flow, () => sim.advance(20_000))).start();
  await sim.advance(10_000);
  const { delay, reason } = await run.status();
  expect({ delay, reason }).toMatchObject({
    delay: expected,
    reason: delay?.kind === 'limit' ? expect.stringContaining('budget') : undefined,
  });
  expect(await workflows.list({ workflow: 'job' })).toMatchObject([{ delay }]);
});

it('a sleep keeps its end through many deploys', async () => {
  await using sim = await alone();
  const [{ workflows }] = sim.nodes;
  const define = () => workflows.define('nap', (flow) => flow.sleep(hour), { replace: true });
  const run = await define().start();
  for (let deploy = 0; deploy < 20; deploy++) {
    await sim.advance(500);
    define();
  }
  await sim.advance(500);
  const { startedAt, delay } = await run.status();
  expect((delay?.until ?? 0) - startedAt - hour).toSatisfy((lateMs: number) => lateMs >= 0 && lateMs < 1_000);
});

it('a list of a hundred sleeping runs takes three queries, and the status of a long run two', async () => {
  await using sim = await alone();
  const [{ workflows }] = sim.nodes;
  const nap = workflows.define('nap', async (flow, steps: number) => {
    await Promise.all(Array.from({ length: steps }, () => flow.step('quick', () => 1)));
    await flow.sleep(hour);
  });
  const [long] = await Promise.all(Array.from({ length: 100 }, (_, index) => nap.start(index === 0 ? 600 : 0)));
  await sim.advance(1_000);
  using queries = vi.spyOn(CommandClient.prototype, 'query');
  expect((await workflows.list()).map(({ delay }) => delay?.kind)).toEqual(Array(100).fill('sleep'));
  expect(queries).toHaveBeenCalledTimes(3);
  expect((await long?.status())?.delay?.kind).toBe('sleep');
  expect(queries).toHaveBeenCalledTimes(5);
});
