import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { seededRng } from '../../../../../src/base/runtime/clock.ts';
import { Peers } from '../../../../../src/features/links/node/calls/peers.ts';
import type { Links } from '../../../../../src/features/links/wire/links.ts';
import { ManualClock } from '../../../../manual-clock.ts';

it('lets a read wait for the first attempt of a slow device, and no longer once that has failed', async () => {
  const clock = new ManualClock();
  const listeners: ((peer: string) => void)[] = [];
  const links = {
    site: 'north',
    isStarting: true,
    has: () => true,
    isUp: () => false,
    onChange: (listener: (peer: string) => void) => listeners.push(listener),
  };
  const homes = { linkOf: () => 'hub' };
  const stopping = new AbortController().signal;
  const peers = new Peers({
    links: links as unknown as Links,
    homes,
    clock,
    rng: seededRng(1),
    timeoutMs: 1_000,
    stopping,
  });

  clock.turn(10_000);
  const waiting = peers.whenDialled('hub', undefined).then(() => 'ended');
  expect(await Promise.race([waiting, setImmediate('waits')])).toBe('waits');

  links.isStarting = false;
  for (const listener of listeners) listener('hub');
  expect(await waiting).toBe('ended');
});
