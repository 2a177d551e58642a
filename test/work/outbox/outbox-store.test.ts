import { expect, test } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Tasks } from '../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import { OutboxStore } from '../../../src/work/outbox/outbox-store.ts';
import { ManualClock } from '../../manual-clock.ts';

/** Returns where failures are reported if the zone answers every request with this error. */
async function reportedFor(error: Error): Promise<string[]> {
  const reported: string[] = [];
  const fail = (): never => {
    throw error;
  };
  const onError = (_: unknown, where: string): void => void reported.push(where);
  const messages = new OutboxStore<unknown>({
    tasks: { list: fail, cancel: fail } as unknown as Tasks<unknown>,
    owner: createIdentity().id,
    isItem: () => true,
    outline: (item) => item,
    mayBeOpen: () => true,
    store: {
      self: createIdentity().id,
      epoch: 1,
      clock: new ManualClock(),
      rng: seededRng(1),
      timeoutMs: 1_000,
      onError,
    },
    onStored: () => undefined,
    settled: async () => undefined,
  });
  messages.start();
  messages.remove('1.1.a');
  await new Promise(setImmediate);
  return reported.sort();
}

test('the background work of an outbox reports its failures, unless the zone has no quorum', async () => {
  expect(await reportedFor(new QuorateError('NO_QUORUM', 'none'))).toEqual([]);
  expect(await reportedFor(new TypeError('a bug'))).toEqual([
    'reading the outbox',
    'removing messages from the outbox',
  ]);
});
