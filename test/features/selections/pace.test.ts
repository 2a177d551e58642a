import { expect, it } from 'vitest';
import { Pace } from '../../../src/features/selections/node/pace.ts';
import type { Store } from '../../../src/protocols/store/store.ts';

it('a scan rests only after a read during which the node had other work', async () => {
  const rests: number[] = [];
  let time = 0;
  const after = (ms: number, run: () => void) => {
    rests.push(ms);
    queueMicrotask(run);
    return { cancel() {} };
  };
  const store = { clock: { now: () => time, after }, client: { answered: 0 } } as unknown as Store;
  const pace = new Pace(undefined);
  for (const commands of [0, 1, 0, 0]) {
    await pace.read(store, async () => {
      time += 3;
      store.client.answered += commands;
    });
  }
  expect(rests).toEqual([0, 12, 0]);
});
