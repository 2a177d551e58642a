import { expect, test } from 'vitest';
import { sizeOf } from '../../../../src/protocols/pbft/encoding.ts';
import { CopyProgress } from '../../../../src/protocols/store/group/state/copy-progress.ts';
import { FlowControl } from '../../../../src/protocols/store/group/state/flow-control.ts';
import { ManualClock } from '../local-store.ts';

const stateBytes = 100e6;

/** Ends rounds of these lengths, while the group executes one batch in each millisecond. */
function afterRounds(...lengths: number[]) {
  const copy = new CopyProgress(0);
  let now = 0;
  for (const ms of lengths) {
    const goal = copy.goal(now, now);
    now += ms;
    expect(copy.goal(now, now)).toBe(goal);
    copy.onAnswer(now, goal, { isReady: true, bytes: 0, executed: goal }, { stateBytes, writtenBytes: 0 });
  }
  return { copy, now };
}

test.each([
  [[2_000], true],
  [[60_000], false],
  [[60_000, 20_000], false],
  [[60_000, 20_000, 19_000], true],
])('after rounds of %j ms, a node is level: %s', (lengths, isLevel) => {
  const { copy, now } = afterRounds(...lengths);
  expect(copy.isLevel(now, 0)).toBe(isLevel);
  expect(copy.isLevel(now + 60_000, 0)).toBe(false);
});

test('after long rounds, a node whose rows the quorum needs must have them', () => {
  const { copy, now } = afterRounds(20_000, 20_000);
  expect([copy.isLevel(now, 20_000), copy.isLevel(now, now)]).toEqual([true, false]);
});

test.each([
  ['gaining', 5e6, 1e6, 2],
  ['gaining', 0, 1e3, 2],
  ['outpaced', 1e6, 1e6, 2],
  ['stuck', 0, 1e6, 60],
])('a copy is %s at %i bytes per second, with writes of %i, after %i s', (pace, copied, written, seconds) => {
  const copy = new CopyProgress(0);
  for (let at = 0; at <= seconds; at++) {
    copy.onAnswer(at * 1_000, 1, { isReady: false, bytes: at * copied }, { stateBytes, writtenBytes: at * written });
  }
  expect(copy.pace(seconds * 1_000)).toBe(pace);
});

test('flow control keeps the order, holds a bounded amount, and ends when nobody asks for it', async () => {
  const clock = new ManualClock();
  const flow = new FlowControl(clock, { listen: () => () => undefined });
  const passed: number[] = [];
  const send = (bytes: number) => flow.admit(new Uint8Array(bytes), (one) => passed.push(sizeOf(one)));
  flow.adjust(true);
  send(1);
  send(2);
  expect(passed).toEqual([]);
  await clock.advance(flow.delayMs);
  expect(passed).toEqual([1, 2]);
  send(3);
  send(16 << 20);
  expect(passed).toEqual([1, 2, 3, 16 << 20]);
  await clock.advance(3_000);
  send(4);
  expect(passed.at(-1)).toBe(4);
});
