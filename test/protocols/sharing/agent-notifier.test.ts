import { expect, test } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { AlertCalls } from '../../../src/protocols/infrastructure/monitor/alert-calls.ts';
import type { ValueChange } from '../../../src/protocols/variables/affected/notice-queue.ts';
import { NoticeSender } from '../../../src/protocols/variables/affected/notice-sender.ts';

/** An agent that refuses the first message for good; `onRefused` runs while the failure is reported. */
function refusing(onRefused: () => void) {
  const world = new SimulatedWorld({ seed: 1 });
  const sent: unknown[] = [];
  const call = async (_agent: unknown, message: unknown): Promise<undefined> => {
    sent.push(message);
    if (sent.length === 1) throw new QuorateError('PAYLOAD_TOO_LARGE', 'too large');
    return undefined;
  };
  const messaging = { call } as never;
  return { world, sent, tools: { messaging, clock: world.clock, rng: seededRng(1), onError: onRefused } };
}

test('an alert that is raised while the failure of another is reported is sent once, and the other not again', async () => {
  const { world, sent, tools } = refusing(() => calls.send('second', 'b', () => ended.push('second')));
  const ended: string[] = [];
  const calls = new AlertCalls({ ...tools, agents: ['a'], method: 'alert' });
  calls.send('first', 'a', () => ended.push('first'));
  await world.run(60_000);
  expect([sent, ended]).toEqual([
    ['first', 'second'],
    ['first', 'second'],
  ]);
});

test('a notice that was given up is not taken for acknowledged when another is waited for meanwhile', async () => {
  const settled: (string | undefined)[] = [];
  const news = (value: number): ValueChange => ({ value, agreed: false });
  const { world, tools } = refusing(() => sender.wait(news(2), (reason) => settled.push(reason)));
  const target = { variable: 'v', agent: 'a', method: 'variableChanged', present: () => undefined };
  const sender = new NoticeSender({ ...tools, stamp: () => 0 }, target);
  sender.wait(news(1), (reason) => settled.push(reason));
  await world.run(60_000);
  expect(settled).toEqual(['too large', undefined]);
});
