import { expect, it } from 'vitest';
import { isSuspect, Suspects } from '../../../../src/protocols/store/client/suspects.ts';
import { ManualClock, settle } from '../local-store.ts';

function scene() {
  const clock = new ManualClock();
  const suspects = new Suspects(clock);
  const running = new Map<string, Disposable>();
  const enter = (name: string, losses: number, signal = new AbortController().signal) =>
    suspects.enter(losses, 16, signal).then((trial) => void running.set(name, trial));
  const end = (name: string) => {
    running.get(name)?.[Symbol.dispose]();
    running.delete(name);
  };
  return { clock, running, enter, end };
}

it('suspects work from its second loss on, and before its last one', () => {
  expect([0, 1, 2, 15].map((losses) => isSuspect(losses))).toEqual([false, false, true, true]);
  expect([isSuspect(0, 1), isSuspect(0, 2), isSuspect(1, 2)]).toEqual([false, false, true]);
});

it.each([
  [2, 64],
  [3, 16],
  [4, 4],
  [5, 1],
])('after %i losses, runs %i suspects at once', async (losses, company) => {
  const { running, enter } = scene();
  for (let at = 0; at < 100; at++) void enter(`${at}`, losses);
  await settle();
  expect(running.size).toBe(company);
});

it('admits in the order of arrival, and forgets those who gave up', async () => {
  const { running, enter, end } = scene();
  const patience = new AbortController();
  await enter('first', 2);
  const gaveUp = enter('impatient', 5, patience.signal);
  void enter('alone', 5);
  void enter('last', 2);
  patience.abort(new Error('enough'));
  await expect(gaveUp).rejects.toThrow('enough');
  expect([...running.keys()]).toEqual(['first']);
  end('first');
  await settle();
  expect([...running.keys()]).toEqual(['alone']);
  end('alone');
  await settle();
  expect([...running.keys()]).toEqual(['last']);
});

it('lets others begin beside a suspect that hangs, and does not free its share twice', async () => {
  const { clock, running, enter, end } = scene();
  for (const name of ['hangs', 'second', 'third']) void enter(name, 5);
  await clock.advance(239_000);
  expect([...running.keys()]).toEqual(['hangs']);
  await clock.advance(1_000);
  end('hangs');
  await settle();
  expect([...running.keys()]).toEqual(['second']);
});
