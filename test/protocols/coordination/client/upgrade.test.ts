import { expect, test } from 'vitest';
import { Upgrade } from '../../../../src/protocols/coordination/client/upgrade.ts';
import { type Answer, done, refused } from '../../../../src/protocols/coordination/machine/context.ts';
import { ManualClock, settle } from '../local-tools.ts';

const malformed = refused('INVALID_ARGUMENT', { reason: 'malformed', kind: 'values.reserve' }) as Answer & {
  ok: false;
};

/** Sends a command to a group that switches after `switchMs`, and lets ten seconds pass. */
async function sendAcross(switchMs: number, answer = done('stored')) {
  const clock = new ManualClock();
  const began = clock.now();
  const isSwitched = () => clock.now() - began >= switchMs;
  const upgrade = new Upgrade(clock, async () => (isSwitched() ? done() : malformed));
  const outcome = upgrade.again(malformed, async () => (isSwitched() ? answer : malformed)).catch((error) => error);
  for (let n = 0; n < 20; n++) {
    await settle();
    clock.advance(500);
  }
  return outcome;
}

test('a command that comes just before the switch is sent again after it', async () => {
  expect(await sendAcross(900)).toEqual(done('stored'));
});

test('during a rolling upgrade it fails within seconds, with advice', async () => {
  expect(await sendAcross(60_000)).toMatchObject({ code: 'WRONG_VERSION', data: { reason: 'not-upgraded' } });
});

test('a command that is malformed in the newest format too keeps its refusal', async () => {
  expect(await sendAcross(0, malformed)).toEqual(malformed);
});

test('a command that needs the newest format fails with advice in a group that is still in format 6', async () => {
  const upgrade = new Upgrade(new ManualClock(), async (query) => ('format' in query ? malformed : done()));
  expect([await upgrade.hasFormat(6, {}), await upgrade.hasFormat(7, {})]).toEqual([true, false]);
  await expect(upgrade.again(malformed, async () => malformed)).rejects.toMatchObject({ code: 'WRONG_VERSION' });
});
