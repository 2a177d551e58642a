import { expect, it } from 'vitest';
import { UnwrittenOutcomes } from '../../../../src/work/workflows/run/own-journal.ts';

it('drops the oldest outcome only when those that are still unwritten exceed 80 MiB', () => {
  const all = new UnwrittenOutcomes();
  const outcome = { kind: 'done', call: 0, name: 'step', value: new Uint8Array(31 * 1024) } as const;
  const counts = (...runs: string[]) => runs.map((run) => [...all.of(run).values()].length);
  for (let run = 0; run < 2_559; run++) all.of(`lost ${run}`).set('0', outcome);
  for (let run = 0; run < 1_000; run++) {
    all.of(`written ${run}`).set('0', outcome);
    all.of(`written ${run}`).delete('0');
  }
  expect(counts('lost 0', 'written 0')).toEqual([1, 0]);
  for (const place of ['0', '1']) all.of('last').set(place, outcome);
  expect(counts('lost 0', 'lost 1', 'last')).toEqual([0, 1, 2]);
});
