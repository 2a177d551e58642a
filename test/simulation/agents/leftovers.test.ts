/** What a failed handler, a mere read and a deletion leave behind. */
import { describe, expect, it } from 'vitest';
import { chats, sorts, supervisedSorts } from './chats.ts';

describe.each(sorts)('%s agent', (_, options) => {
  it('is as before after a refused save, also for the message that already waits', async () => {
    await using scene = await chats({ ...options, maxFailures: 0 });
    const { ada } = scene;
    await ada.say('a');
    for (const history of ['a,b', 'a,b,b', 'a,b,b,b']) {
      const answers = [ada.say('unsavable').catch(({ cause }) => cause.code), ada.say('b')];
      expect(await Promise.all(answers)).toEqual(['UNSUPPORTED_VALUE', `old: ${history}`]);
    }
  });

  it.each([
    ['delete', true],
    ['delete', false],
    ['deleteAll', true],
  ])('stays away after %s, whatever it was still working on (it had saved: %s)', async (how, hasSaved) => {
    await using scene = await chats(options);
    const { sim, ada, caller, starts } = scene;
    if (hasSaved) await ada.say('my address');
    for (const ms of [20_000, 8_000, 8_000]) await ada.think.cast(ms);
    await (how === 'delete' ? caller.agents.delete('chat/ada') : caller.agents.deleteAll('chat'));
    await sim.advance(60_000);
    expect([await Array.fromAsync(caller.agents.saved()), starts]).toEqual([[], ['old']]);
    expect(await ada.say('anew')).toBe('old: anew');
  });

  it.each([
    ['throws', { pauses: [], throws: true }, 'interrupted'],
    ['passes it on, and throws', { pauses: [1_000, 40_000], throws: true }, 'ended'],
    ['passes it on', { pauses: [40_000], throws: false }, 'ended'],
  ])('closes a stream whose handler %s', async (_, how, state) => {
    await using scene = await chats(options);
    const { sim, ada, caller } = scene;
    await Promise.allSettled([ada.answer(how)]);
    await sim.advance(45_000);
    expect(await caller.streams.get('chat/ada/answer').info()).toMatchObject({ state });
  });
});

it.each(supervisedSorts)('%s agent keeps running if its handler deals with a refused save', async (_, options) => {
  await using scene = await chats(options);
  const { ada, starts } = scene;
  expect([await ada.tryToSave(), await ada.say('a'), starts]).toEqual(['UNSUPPORTED_VALUE', 'old: a', ['old']]);
});

it('only an agent that has kept something is left when it falls asleep', async () => {
  await using scene = await chats({ idleMs: 1_000 });
  const { sim, get, caller } = scene;
  await get('state').say('a');
  await get('alarm').remind();
  await get('stream').answer({ pauses: [1], throws: false });
  await caller.agents.start('chat', { id: 'chat/input', input: 1 });
  await get('deleted').say('a');
  await caller.agents.delete('chat/deleted');
  for (const key of ['al', 'str', 'deleted']) await get(key).history();
  await sim.advance(10_000);
  const keys = await Array.fromAsync(caller.agents.all('chat'), ({ key }) => key);
  expect(keys).toEqual(['alarm', 'input', 'state', 'stream']);
});
