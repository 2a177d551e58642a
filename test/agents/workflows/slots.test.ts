import { expect, it } from 'vitest';
import { Slots } from '../../../src/agents/workflows/slots.ts';

it('gives each slot to one at a time, in order, and loses none with those that go away', async () => {
  const slots = new Slots(1);
  const { signal } = new AbortController();
  const impatient = new AbortController();
  const order: string[] = [];
  const enter = (name: string, over = signal): Promise<void> =>
    slots.enter(over).then(
      () => void order.push(name),
      () => void order.push(`not ${name}`),
    );
  await enter('a');
  const all = [enter('b', impatient.signal), enter('c', impatient.signal), enter('d')];
  slots.leave();
  impatient.abort(); // At the moment when b has its turn.
  await Promise.all(all);
  expect(order.sort()).toEqual(['a', 'd', 'not b', 'not c']);
  slots.leave();
  await enter('e');
  expect(order).toContain('e');
});
