import { expect, it } from 'vitest';
import { Lifecycle } from '../../../src/base/runtime/lifecycle.ts';

function recorded() {
  const log: string[] = [];
  const lifecycle = new Lifecycle((part) => log.push(`failed to stop ${part}`));
  const add = (name: string, fails = false) =>
    lifecycle.add(name, async () => {
      await Promise.resolve();
      if (fails) throw new Error(`${name} cannot stop`);
      log.push(`stop ${name}`);
    });
  return { log, lifecycle, add };
}

it('stops the parts one after the other, the last one first, and once', async () => {
  const { log, lifecycle, add } = recorded();
  for (const name of ['a', 'b', 'c']) add(name);
  await Promise.all([lifecycle.stop(), lifecycle.stop()]);
  await lifecycle.stop();
  expect(log).toEqual(['stop c', 'stop b', 'stop a']);
});

it('reports a part that cannot stop, and stops the others', async () => {
  const { log, lifecycle, add } = recorded();
  add('a');
  add('b', true);
  add('c');
  await lifecycle.stop();
  expect(log).toEqual(['stop c', 'failed to stop b', 'stop a']);
});
