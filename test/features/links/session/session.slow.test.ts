import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { sameBytes } from '../../../../src/base/encoding/byte-fields.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { pause, seededRng } from '../../../../src/base/runtime/clock.ts';
import { encodeFrame } from '../../../../src/features/links/session/frames.ts';
import { Keepalive } from '../../../../src/features/links/session/keepalive.ts';
import { writeValue } from '../../../../src/features/links/session/values.ts';
import { seeds } from '../../../simulation/seeds.ts';
import { sessionPair } from './session-pair.ts';

const never = (): Promise<never> => new Promise(() => undefined);
const hourMs = 3_600_000;
const outcomesOf = (asked: readonly Promise<unknown>[]): Promise<unknown[]> =>
  Promise.all(asked.map((one) => one.catch((error: QuorateError) => error.data['limit'] ?? error.code)));

describe('requests', () => {
  it('carry every type of value', async () => {
    const { world, site } = sessionPair();
    const value = [undefined, -0, Number.NaN, 2n ** 70n, new Date(5), new Map([[1, ['a']]]), '\ud800'];
    const withError = { value, bytes: Uint8Array.of(1), error: new RangeError('far') };
    expect(await world.settled(site.ask('echo', withError))).toEqual(withError);
  });

  it('fail one by one, and leave the session open', async () => {
    const handlers: Record<string, () => Promise<unknown>> = {
      refuse: () => Promise.reject(new QuorateError('NOT_FOUND', 'Gone.')),
      unsendable: async () => Symbol(),
      long: async () => new Uint8Array(100_000),
      fine: async () => 'fine',
    };
    const { world, site } = sessionPair({ handle: (name) => handlers[name]?.(), limits: { maxReplyBytes: 500 } });
    const asked = ['later', ...Object.keys(handlers)].map((name) => site.ask(name, null));
    const expected = ['WRONG_VERSION', 'NOT_FOUND', 'UNSUPPORTED_VALUE', 500, 'fine'];
    expect(await world.settled(outcomesOf(asked))).toEqual(expected);
  });

  it('go on after a frame of a later release', async () => {
    const { world, site, fromSite } = sessionPair();
    fromSite.send(Uint8Array.of(99, 1, 2, 3));
    expect(await world.settled(site.ask('echo', 1))).toBe(1);
  });

  it('abort their handler when they are cancelled', async () => {
    const signals: AbortSignal[] = [];
    const { world, site } = sessionPair({
      handle(_name, _input, signal) {
        signals.push(signal);
        return once(signal, 'abort');
      },
    });
    const stop = new AbortController();
    const asked = site.ask('wait', null, stop);
    await world.until(() => signals.length > 0, 100);
    stop.abort(new Error('Enough.'));
    await expect(asked).rejects.toThrow('Enough.');
    await world.until(() => signals[0]?.aborted === true, 100);
  });

  it('say whether they may have arrived when the session ends', async () => {
    const { site } = sessionPair();
    const asked = [site.ask('echo', 1), site.ask('echo', new Uint8Array(100_000))];
    site.close();
    asked.push(site.ask('echo', 3));
    expect(await outcomesOf(asked)).toEqual(['UNKNOWN_OUTCOME', 'NOT_DELIVERED', 'NOT_DELIVERED']);
  });

  it.each(seeds(3))('arrive whole among cancelled ones, and in order if they ask for it (seed %i)', async (seed) => {
    const rng = seededRng(seed);
    const ordered: number[] = [];
    const { world, site, hub } = sessionPair({
      async handle(name, input) {
        if (name !== 'echo') ordered.push(Number(name));
        return input;
      },
    });
    const asked = Array.from({ length: 120 }, async (_, index) => {
      const value = rng.bytes(rng.below(2 ** rng.below(19)));
      const stop = new AbortController();
      if (rng.below(3) === 0) world.clock.after(rng.below(400), () => stop.abort());
      const inOrder = index % 4 === 0;
      const reply = (index % 2 === 0 ? site : hub).ask(inOrder ? `${index}` : 'echo', value, {
        signal: stop.signal,
        inOrder,
      });
      return reply.then(
        (echo) => sameBytes(echo as Uint8Array, value),
        (error: unknown) => error === stop.signal.reason,
      );
    });
    expect(await world.settled(Promise.all(asked))).not.toContain(false);
    expect(ordered.length).toBeGreaterThan(10);
    expect(ordered).toEqual(ordered.toSorted((a, b) => a - b));
  });
});

describe('streams', () => {
  it('keep their order, and deliver the items before an error', async () => {
    const lengths = Array.from({ length: 100 }, (_, index) => (index % 30 === 0 ? 200_000 : index));
    const { world, site } = sessionPair({
      async *handle() {
        for (const length of lengths) yield 'x'.repeat(length);
        throw new Error('Broken.');
      },
    });
    const read: number[] = [];
    const reading = Array.fromAsync(site.follow('items', null), (item) => read.push(String(item).length));
    await expect(world.settled(reading)).rejects.toThrow('Broken.');
    expect(read).toEqual(lengths);
  });

  it('wait for their reader, and end when it leaves', async () => {
    const producer = { made: 0, hasEnded: false };
    const { world, site } = sessionPair({
      async *handle() {
        try {
          for (;;) yield producer.made++;
        } finally {
          producer.hasEnded = true;
        }
      },
    });
    const items = site.follow('items', null)[Symbol.asyncIterator]();
    await world.settled(items.next());
    await world.run(10_000);
    await items.return?.();
    await world.run(100);
    expect(producer).toEqual({ made: 32, hasEnded: true });
  });

  it('close the session if the peer ignores its credit', async () => {
    const { world, site, fromHub } = sessionPair({ handle: never });
    const first = site.follow('items', null)[Symbol.asyncIterator]().next();
    const item = encodeFrame({ type: 'item', id: 0, lane: 0, length: 1, bytes: writeValue(1) });
    for (let sent = 0; sent < 33; sent++) fromHub.send(item);
    await world.settled(first);
    expect((await world.settled(site.closed)).message).toContain('without credit');
  });
});

describe('a large value', () => {
  const handle = async (): Promise<null> => null;

  it.each([
    { bytesPerSecond: 2_500, delayMs: 400, bytes: 400_000, promptMs: 7_000 },
    { bytesPerSecond: 125_000, delayMs: 40, bytes: 4e6, promptMs: 1_000 },
  ])('fills a line of $bytesPerSecond B/s, and lets small requests pass', async ({ bytes, promptMs, ...line }) => {
    const { world, site, hub } = sessionPair({ ...line, handle });
    const idealMs = (1_000 * bytes) / line.bytesPerSecond;
    const upload = site.ask('store', new Uint8Array(bytes));
    while (world.now < 0.9 * idealMs) await world.settled(Promise.all([site.ask('a', 1), hub.ask('b', 1)]), promptMs);
    await world.settled(upload, idealMs);
    expect(world.now / idealMs).toBeLessThan(1.1);
  });

  it('survives when the line becomes a hundred times slower', async () => {
    const { world, site, line } = sessionPair({ bytesPerSecond: 1e6, handle });
    const upload = site.ask('store', new Uint8Array(4e6));
    await world.run(2_000);
    line.bytesPerSecond = 1e4;
    expect(await world.settled(upload, hourMs)).toBeNull();
  });

  it('is refused at its first part if it is over the limit', async () => {
    const { world, site, line } = sessionPair({ limits: { maxBytes: 1e6 } });
    const upload = site.ask('echo', new Uint8Array(2e6));
    await expect(world.settled(upload)).rejects.toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
    await world.run(1_000);
    expect(line.bytes).toBeLessThan(20_000);
  });
});

describe('the keepalive', () => {
  it('is one exchange in 25 s, also while requests stay open', async () => {
    const { world, site, hub, line } = sessionPair({ handle: never });
    void outcomesOf([site.ask('wait', null), hub.ask('wait', null)]);
    await world.run(120_000);
    line.bytes = 0;
    await world.run(hourMs);
    expect(line.bytes / 2).toBeOneOf([143, 144]);
  });

  it.each([
    [{ site: { pingMs: 5_000 } }, 5],
    [{ hub: { pingMs: 5_000 } }, 5],
    [{ site: { pingMs: 600_000 } }, 600],
    [{ hub: { pingMs: 600_000 } }, 600],
    [{ site: { pingMs: 600_000 }, hub: { pingMs: 5_000 } }, 600],
    [{ site: { pingTimeoutMs: 60_000 }, hub: { pingMs: 5_000 } }, 5],
    [{ hub: { pingMs: 1 } }, 1],
  ] as const)('with %j is one exchange in %i s', async (paces, seconds) => {
    const { world, line } = sessionPair({ paces, delayMs: 1 });
    await world.run(500);
    line.bytes = 0;
    await world.run(10_000 * seconds);
    expect(line.bytes / 2).toBe(10);
  });

  it.each(['site', 'hub'])('is as patient on both sides as the %s asks', async (side) => {
    const { world, site, hub, line } = sessionPair({ paces: { [side]: { pingTimeoutMs: 60_000 } } });
    await world.run(1_000);
    line.isCut = true;
    await world.run(80_000);
    expect([site.isOpen, hub.isOpen]).toEqual([true, true]);
    await world.run(15_000);
    expect([site.isOpen, hub.isOpen]).toEqual([false, false]);
  });

  it('finds a dead line on both sides', async () => {
    const { world, site, hub, line } = sessionPair();
    line.isCut = true;
    const reasons = await world.settled(Promise.all([site.closed, hub.closed]), 45_000);
    for (const { message } of reasons) expect(message).toContain('a ping got no answer');
  });

  it('finds it sooner while a request waits, however many follow', async () => {
    const { world, hub, line } = sessionPair();
    line.isCut = true;
    const asked = [0, 1, 2, 3, 4].map((second) => pause(world.clock, 1_000 * second).then(() => hub.ask('echo', 1)));
    expect(new Set(await world.settled(outcomesOf(asked), 12_000))).toEqual(new Set(['UNKNOWN_OUTCOME']));
  });

  it('does not blame the peer for a stall of this process', () => {
    const keepalive = new Keepalive(true, 0);
    expect([25_000, 90_000, 100_000].map((now) => keepalive.check(now))).toEqual(['ping', 'ping', 'dead']);
  });

  it('finds a dead line although every timer is late', () => {
    const keepalive = new Keepalive(true, 0);
    expect([30_000, 45_000, 60_000].map((now) => keepalive.check(now))).toEqual(['ping', 'ping', 'dead']);
  });
});

describe('limits', () => {
  it.each([
    ['openRequests', { openRequests: 4 }],
    ['requestsPerSecond', { requestsPerSecond: 0.4 }],
    ['maxBytes', { maxBytes: 101_000 }],
    ['bytesPerSecond', { bytesPerSecond: 401_000 }],
  ])('%s refuses the request that exceeds it, and no later one', async (limit, limits) => {
    const { world, site } = sessionPair({ limits, delayMs: 1, handle: (): Promise<void> => pause(world.clock, 5_000) });
    const ask = (): Promise<unknown> => site.ask('work', new Uint8Array(100_000));
    const outcomes = await world.settled(outcomesOf(Array.from({ length: 5 }, ask)));
    expect(outcomes.filter(Boolean)).toEqual([limit]);
    expect(await world.settled(ask())).toBeUndefined();
  });

  it('count a cancelled request while its handler goes on', async () => {
    const { world, site } = sessionPair({ limits: { openRequests: 1 }, handle: never });
    const stop = new AbortController();
    const first = site.ask('work', null, stop);
    stop.abort(new Error('Enough.'));
    await expect(first).rejects.toThrow('Enough.');
    await expect(world.settled(site.ask('work', null))).rejects.toMatchObject({ code: 'RATE_LIMITED' });
  });

  it.each([
    { frames: 0, length: 0, why: 'its handshake took more than' },
    { frames: 3, length: 60_000, why: 'too much data' },
    { frames: 513, length: 1, why: 'too much data' },
  ])('close the session of a stranger that sends $frames frames', async ({ frames, length, why }) => {
    const { world, hub, fromSite } = sessionPair({ limits: false });
    for (let sent = 0; sent < frames; sent++) fromSite.send(new Uint8Array(length));
    expect((await world.settled(hub.closed)).message).toContain(why);
  });
});
