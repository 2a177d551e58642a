import { expect, it } from 'vitest';
import { Lines } from '../../../src/base/load/lines.ts';

it('passes a slot on in order, after a failure too, and past jobs that are no longer wanted', async () => {
  const lines = new Lines({ now: () => 0 }, 1);
  const first = Promise.withResolvers<never>();
  const begun: string[] = [];
  const run = (line: string, name: string) =>
    lines.run(
      line,
      async () => begun.push(name),
      () => name !== 'unwanted',
    );
  const failing = lines.run(
    'a',
    () => first.promise,
    () => true,
  );
  const waiting = ['second', 'unwanted', 'third'].map((name) => run('a', name));
  await run('b', 'other');
  expect(begun).toEqual(['other']);
  first.reject(new Error('failed'));
  await expect(failing).rejects.toThrow('failed');
  expect(await Promise.all(waiting)).toEqual([2, undefined, 3]);
  void run('a', 'at once');
  expect(begun).toEqual(['other', 'second', 'third', 'at once']);
});
