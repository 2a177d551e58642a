import { expect, test } from 'vitest';
import { Turns } from '../../../src/base/runtime/yielding.ts';

function setUp() {
  const time = { now: 0, timers: 0 };
  const due: (() => unknown)[] = [];
  const turns = new Turns({
    now: () => time.now,
    wallNow: () => time.now,
    after(_, fire) {
      time.timers += 1;
      due.push(fire);
      return { cancel: () => undefined };
    },
  });
  const turnLoop = () => {
    for (const fire of due.splice(0)) fire();
  };
  return { time, turns, turnLoop };
}

test('work that never waits is held up within 10 ms, until the event loop has turned', async () => {
  const { time, turns, turnLoop } = setUp();
  for (let round = 0; round < 3; round++) {
    const began = time.now;
    while (turns.wait() === undefined && time.now < 100) time.now += 1;
    expect(time.now - began).toBeGreaterThan(4);
    expect(time.now - began).toBeLessThanOrEqual(11);
    const waiting = turns.wait();
    turnLoop();
    await waiting;
  }
});

test('steps that wait for I/O are never held up, and few of them set a timer', () => {
  const { time, turns, turnLoop } = setUp();
  for (let step = 0; step < 100; step++) {
    expect(turns.wait()).toBeUndefined();
    time.now += 1;
    turnLoop();
  }
  expect(time.timers).toBeLessThan(20);
});
