import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { encodePayload } from '../../../../src/base/encoding/codec.ts';
import { type GroupNode, GroupWorld } from './group-world.ts';

const tick = encodePayload({ kind: 'tick' }, 64);

async function setUp() {
  const group = new GroupWorld({ seed: 1, validators: 1, f: 0, reducers: () => [] });
  const [validator] = (await group.found()) as [GroupNode];
  const { ordering } = await group.join(1);
  await group.world.settled(ordering.submit(tick));
  /** Returns the number of commands in each request that has run since the last call. */
  const requests = () =>
    validator.executed
      .splice(0)
      .map(({ request: { operation } }) => (operation.kind === 'commands' ? operation.commands.length : 0));
  requests();
  return { world: group.world, ordering, requests };
}

test('64 callers share their requests', async () => {
  const { world, ordering, requests } = await setUp();
  const twice = async () => {
    await ordering.submit(tick);
    await ordering.submit(tick);
  };
  await world.settled(Promise.all(Array.from({ length: 64 }, twice)));
  expect(requests()).toEqual([64, 64]);
});

test('commands with one signal share one listener, which goes with the last of them', async () => {
  const { world, ordering } = await setUp();
  const abort = new AbortController();
  const submitAll = () => Array.from({ length: 20 }, () => ordering.submit(tick, { signal: abort.signal }));
  const answered = Promise.all(submitAll());
  expect(getEventListeners(abort.signal, 'abort')).toHaveLength(1);
  await world.settled(answered);
  expect(getEventListeners(abort.signal, 'abort')).toHaveLength(0);
  const aborted = Promise.allSettled(submitAll());
  abort.abort('enough');
  expect(await aborted).toEqual(Array(20).fill({ status: 'rejected', reason: 'enough' }));
  expect(ordering.pending).toBe(0);
});
