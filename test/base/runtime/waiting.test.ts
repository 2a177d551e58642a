import { describe, expect, it } from 'vitest';
import { Deadline, firstOf, untilAborted, within } from '../../../src/base/runtime/waiting.ts';
import { ManualClock } from '../../protocols/store/local-store.ts';

const never = new Promise<never>(() => undefined);

describe('within', () => {
  it('resolves as the promise does, and takes its timer back', async () => {
    const clock = new ManualClock();
    expect(await within(clock, 10, Promise.resolve('done'))).toBe('done');
    await expect(within(clock, 10, Promise.reject(new Error('failed')))).rejects.toThrow('failed');
    expect(clock.pending).toBe(0);
  });

  it('resolves with undefined when the time is over', async () => {
    const clock = new ManualClock();
    const answer = within(clock, 10, never);
    await clock.advance(10);
    expect(await answer).toBeUndefined();
  });
});

describe('Deadline', () => {
  it('aborts with its reason, unless it is disposed of before', async () => {
    const clock = new ManualClock();
    const [late, kept] = [new Deadline(clock, 10, () => 'too late'), new Deadline(clock, 10)];
    kept[Symbol.dispose]();
    await clock.advance(9);
    expect(late.signal.aborted).toBe(false);
    await clock.advance(1);
    expect([late.signal.reason, kept.signal.aborted]).toEqual(['too late', false]);
  });
});

describe('firstOf', () => {
  it('aborts with the first of the signals that are given', async () => {
    const [one, other] = [new AbortController(), new AbortController()];
    const first = firstOf(one.signal, undefined, other.signal);
    other.abort('other');
    expect(first.reason).toBe('other');
    expect(firstOf(undefined, one.signal)).toBe(one.signal);
    await expect(untilAborted(never, first)).rejects.toBe('other');
  });
});
