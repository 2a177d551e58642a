import { expect, it } from 'vitest';
import { hour, machines } from './machines.ts';

it('counts the rating of a trial whose node has a clock that is far ahead, and counts its correction once', async () => {
  const { node, setClocks, advance } = await machines([{}, {}, {}], {});
  const modelAt = (index: number) =>
    node(index).variables.choice('model', { choices: ['small', 'large'], default: 'small', learn: true });
  const [rater, issuer, reader] = [modelAt(0), modelAt(1), modelAt(2)];
  await advance(5_000);
  setClocks([1], hour);
  const { id } = await issuer.trial();
  expect(await rater.rate(id, 0)).toEqual({ counted: true });
  await advance(10_000);
  expect(await rater.rate(id, 1)).toEqual({ counted: true });
  await advance(10_000);
  expect(reader.explain().learnt).toMatchObject({ trials: 1, score: 1 });
});
