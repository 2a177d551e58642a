/** Cases for `resolve` and `watch`. */
import assert from 'node:assert/strict';
import { builtInStrategies } from '../crdt/registry/queries.ts';
import type { Registry, RegistryEvent } from '../protocols/registry/registry.ts';
import { handler, ids, type RegistryCases, take, words } from './registry-subject.ts';
import { failure, numbers } from './suite.ts';

/** Calls `resolve` repeatedly, and returns the distinct ids. */
const resolved = (registry: Registry, times: number, ...args: Parameters<Registry['resolve']>): unknown[] =>
  [...new Set(numbers(times).map(() => registry.resolve(...args)?.id))].sort();

export const readCases: RegistryCases = {
  'resolve by id ignores health, but honours exclude': async ({ registry }) => {
    await registry.register('sick', handler, { capabilities: [], health: 'unhealthy' });
    assert.equal(registry.resolve('sick')?.id, 'sick');
    assert.equal(registry.resolve('sick', { exclude: ['sick'] }), undefined);
    assert.equal(registry.resolve('nobody'), undefined);
  },

  'no strategy chooses an unhealthy or excluded agent, or one that does not match': async ({ registry }) => {
    await registry.register('sick', handler, { capabilities: ['x'], health: 'unhealthy' });
    for (const id of ['well', 'out']) await registry.register(id, handler, { capabilities: ['x'] });
    await registry.register('other', handler, { capabilities: ['y'] });
    for (const strategy of builtInStrategies) {
      const chosen = resolved(registry, 20, { capabilities: 'x' }, { strategy, exclude: ['out'] });
      assert.deepEqual(chosen, ['well'], strategy);
      assert.equal(registry.resolve({ capabilities: 'z' }, { strategy }), undefined);
      assert.equal(registry.resolve({ capabilities: 'x' }, { strategy, exclude: ['well', 'out'] }), undefined);
    }
  },

  'nearestHealthy ranks health above zone; sameZone stays in the zone': async ({ registry, zone }) => {
    const far = `${zone}-far`;
    const near = await registry.register('near', handler, { capabilities: ['x'] });
    await registry.register('far', handler, { capabilities: ['x'], zone: far });
    await near.update({ health: 'degraded' });
    assert.deepEqual(resolved(registry, 20, { capabilities: 'x' }), ['far']);
    assert.deepEqual(resolved(registry, 20, { capabilities: 'x' }, { strategy: 'sameZone' }), ['near']);
    assert.equal(registry.resolve({ zone: far }, { strategy: 'sameZone' }), undefined);
  },

  'roundRobin rotates per criteria, even as agents come and go': async ({ registry }) => {
    const register = (id: string) => registry.register(id, handler, { capabilities: ['x'], kind: 'k' });
    const [, b] = await Promise.all(['a', 'b', 'c'].map(register));
    const next = (criteria = {}): string | undefined => registry.resolve(criteria, { strategy: 'roundRobin' })?.id;
    assert.deepEqual([next(), next(), next(), next()], ['a', 'b', 'c', 'a']);
    assert.deepEqual([next({ kind: 'k' }), next({ kind: 'k' })], ['a', 'b']);
    await b?.unregister();
    assert.deepEqual([next(), next()], ['c', 'a']);
    await register('aa');
    assert.deepEqual([next(), next()], ['aa', 'c']);
  },

  'random and leastLoaded reach every agent': async ({ registry }) => {
    const metadata = { capabilities: ['x'], capacity: { cpu: 1 } };
    for (const id of ['a', 'b', 'c']) await registry.register(id, handler, metadata);
    // The probability that 400 fair draws miss one of three agents is below 10^-69.
    for (const strategy of ['random', 'leastLoaded'] as const) {
      assert.deepEqual(resolved(registry, 400, {}, { strategy }), ['a', 'b', 'c'], strategy);
    }
  },

  'a custom strategy gets sorted candidates, and its choice is used': async ({ registry, self, zone }) => {
    for (const id of ['b', 'a']) await registry.register(id, handler, { capabilities: ['x'] });
    const chosen = registry.resolve(
      { capabilities: 'x' },
      {
        strategy: (candidates, context) => {
          assert.deepEqual(ids(candidates), ['a', 'b']);
          assert.deepEqual([context.self, context.zone], [self, zone]);
          assert.deepEqual([context.rttMs(self), context.pendingCalls('a')], [0, 0]);
          const random = context.random();
          assert.ok(random >= 0 && random < 1);
          return candidates[1];
        },
      },
    );
    assert.equal(chosen?.id, 'b');
    assert.equal(registry.resolve({}, { strategy: () => undefined }), undefined);
    const uncalled = () => assert.fail('called without candidates');
    assert.equal(registry.resolve({ capabilities: 'z' }, { strategy: uncalled }), undefined);
    const foreign = registry.lookup('a') ?? assert.fail('not registered');
    await failure('INVALID_ARGUMENT', () => registry.resolve({ id: 'b' }, { strategy: () => foreign }));
    await failure('INVALID_ARGUMENT', () => registry.resolve({}, { strategy: 'best' as never }));
  },

  'watch yields the current matches, then each change': async ({ registry }) => {
    const first = await registry.register('first', handler, { capabilities: ['x'] });
    const events = registry.watch({ capabilities: 'x', health: 'healthy' })[Symbol.asyncIterator]();
    assert.deepEqual(words(await take(events, 1)), ['up first']);
    const other = await registry.register('other', handler, { capabilities: ['y'] });
    await first.update({ version: '2' });
    await first.update({ health: 'degraded' });
    await first.update({ version: '3' });
    await first.update({ health: 'healthy' });
    await other.update({ capabilities: ['x'] });
    await other.unregister();
    const seen = await take(events, 5);
    const ofOther = ['up other', 'down other unregistered'];
    assert.deepEqual(words(seen), ['update first', 'down first no-match', 'up first', ...ofOther]);
    const [update, , back] = seen;
    assert.ok(update?.type === 'update' && update.record.version === '2' && update.previous.version === undefined);
    assert.equal(back?.record.version, '3');
    await first.update({ version: '3' });
    await registry.register('last', handler, { capabilities: ['x'] });
    assert.deepEqual(words(await take(events, 1)), ['up last']);
  },

  'watch ends when its signal aborts, when its loop is left, and when the registry stops': async (subject) => {
    const { registry, stop } = subject;
    await registry.register('a', handler, { capabilities: [] });
    const aborter = new AbortController();
    const aborted = registry.watch({}, { signal: aborter.signal })[Symbol.asyncIterator]();
    assert.deepEqual(words(await take(aborted, 1)), ['up a']);
    const pending = aborted.next();
    aborter.abort();
    assert.equal((await pending).done, true);
    assert.equal((await aborted.next()).done, true);
    for await (const _ of registry.watch({}, { signal: aborter.signal })) assert.fail('aborted before it began');
    for await (const event of registry.watch()) {
      assert.equal(event.record.id, 'a');
      break;
    }
    const waiting = registry.watch({ id: 'nobody' })[Symbol.asyncIterator]().next();
    await stop();
    assert.equal((await waiting).done, true);
  },

  'a slow watcher gets only the newest state of each agent': async ({ registry }) => {
    const register = (id: string) => registry.register(id, handler, { capabilities: [], capacity: { load: 0 } });
    const [kept, gone] = [await register('kept'), await register('gone')];
    const events = registry.watch()[Symbol.asyncIterator]();
    assert.deepEqual(words(await take(events, 2)).sort(), ['up gone', 'up kept']);
    const brief = await register('brief');
    const steps = 10_001;
    for (let load = 1; load <= steps; load++) await kept.update({ capacity: { load } });
    await gone.unregister();
    await brief.unregister();
    await register('last');
    const seen: RegistryEvent[] = [];
    while (seen.at(-1)?.record.id !== 'last') seen.push(...(await take(events, 1)));
    assert.ok(seen.length < 10, `${seen.length} events`);
    assert.deepEqual(words(seen).sort(), ['down gone unregistered', 'up last', 'update kept']);
    const update = seen.find(({ type }) => type === 'update');
    assert.ok(update?.type === 'update');
    assert.deepEqual([update.previous.capacity['load'], update.record.capacity['load']], [0, steps]);
    await kept.update({ capacity: { load: 1 } });
    assert.deepEqual(words(await take(events, 1)), ['update kept']);
  },
};
