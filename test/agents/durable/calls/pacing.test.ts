import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Pacing } from '../../../../src/agents/durable/calls/pacing.ts';
import { ManualClock } from '../../../manual-clock.ts';

const isOver = (pause: Promise<void>) => Promise.race([pause.then(() => true), nextTurn(false)]);

function running() {
  const clock = new ManualClock();
  const pacing = new Pacing(clock);
  pacing.onStored('a', 10);
  pacing.onBegun('a');
  return { clock, pacing };
}

it('pauses until the last stored call is over', async () => {
  const { clock, pacing } = running();
  pacing.onStored('b', 10);
  const pause = pacing.pause();
  pacing.onOver('a');
  pacing.onBegun('b');
  expect(await isOver(pause)).toBe(false);
  pacing.onOver('b');
  expect(await isOver(pause)).toBe(true);
  expect(await isOver(pacing.pause())).toBe(true);
  expect(clock.pending).toBe(0);
});

it('pauses once for a slow call, for eight commits', async () => {
  const { clock, pacing } = running();
  const pause = pacing.pause();
  clock.turn(79);
  expect(await isOver(pause)).toBe(false);
  clock.turn(1);
  expect(await isOver(pause)).toBe(true);
  pacing.onStored('b', 10);
  expect(await isOver(pacing.pause())).toBe(true);
  pacing.onOver('a');
  expect(await isOver(pacing.pause())).toBe(false);
});
