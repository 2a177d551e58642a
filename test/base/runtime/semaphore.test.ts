import { expect, it } from 'vitest';
import { Semaphore } from '../../../src/base/runtime/semaphore.ts';

it('gives each slot to one at a time, in order, and loses none with those that go away', async () => {
  const slots = new Semaphore(1);
  const { signal } = new AbortController();
  const impatient = new AbortController();
  const order: string[] = [];
  const enter = (name: string, over = signal): Promise<void> =>
    slots.acquire(over).then(
      () => void order.push(name),
      () => void order.push(`not ${name}`),
    );
  await enter('a');
  const all = [enter('b', impatient.signal), enter('c', impatient.signal), enter('d')];
  slots.release();
  impatient.abort(); // At the moment when b has its turn.
  await Promise.all(all);
  expect(order.sort()).toEqual(['a', 'd', 'not b', 'not c']);
  slots.release();
  await enter('e');
  expect(order).toContain('e');
});

it('counts the slots in use when it is resized, and spares none that was just in use', async () => {
  let [now, lines, entered] = [0, 0, 0];
  const slots = new Semaphore(2, { now: () => now, onFirstWaiter: () => lines++ });
  const { signal } = new AbortController();
  for (const _ of [1, 2, 3, 4]) void slots.acquire(signal).then(() => entered++);
  const after = async (act: () => void): Promise<number> => {
    act();
    await new Promise(setImmediate);
    return entered;
  };
  slots.resize(1);
  expect([await after(() => slots.release()), await after(() => slots.resize(3)), lines]).toEqual([2, 4, 1]);
  slots.release();
  expect(slots.spare).toBe(0);
  now += 250;
  expect(slots.spare).toBe(1);
});
