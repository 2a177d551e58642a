import { expect, it } from 'vitest';
import { type AwakeAgent, PinCache } from '../../../../src/agents/shared/homes/pin-cache.ts';

function cacheWith(awake: AwakeAgent[]): PinCache {
  const has = ({ id, claimedAt }: AwakeAgent) => awake.some((one) => one.id === id && one.claimedAt === claimedAt);
  return new PinCache({ all: () => awake, has }, 4);
}

it('forgets the units that were used longest ago, except those of awake agents', () => {
  const awake = [{ id: 'chat/ada/1', claimedAt: 1 }];
  const cache = cacheWith(awake);
  for (const key of ['ada', 'bob', 'eve']) cache.set(`chat/${key}`, 'eu');
  for (let key = 0; key < 40; key++) {
    cache.set(`chat/${key}`, 'us');
    expect(cache.get('chat/eve/stream')).toBe('eu');
  }
  expect([cache.get('chat/ada/2'), cache.get('chat/bob'), cache.get('chat/0')]).toEqual(['eu', undefined, undefined]);
  awake.pop();
  expect(cache.get('chat/ada')).toBeUndefined();
});

it('keeps a dropped unit only until its agent has ended', () => {
  const awake = [{ id: 'chat/ada', claimedAt: 1 }];
  const cache = cacheWith(awake);
  for (const key of ['ada', 'bob']) cache.set(`chat/${key}`, '');
  cache.set('chat/eve', 'eu');
  cache.drop('');
  expect(['ada', 'bob', 'eve'].map((key) => cache.get(`chat/${key}`))).toEqual(['', undefined, 'eu']);
  awake[0] = { id: 'chat/ada', claimedAt: 2 };
  expect(cache.get('chat/ada')).toBeUndefined();
});
