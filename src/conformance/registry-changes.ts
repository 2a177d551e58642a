/** Cases for registering, updating, unregistering, batches and stopping. */
import assert from 'node:assert/strict';
import type { AgentHandler } from '../protocols/messaging/messaging.ts';
import type { BatchOperation, BatchResult } from '../protocols/registry/registry.ts';
import { handler, ids, type RegistryCases, take, words } from './registry-subject.ts';
import { failure, wrongFields } from './suite.ts';

const register = (id: string, ...capabilities: string[]): BatchOperation => ({
  op: 'register',
  id,
  handler,
  metadata: { capabilities },
});

/** Returns the outcome of each operation: `ok`, `skipped`, or its error code. */
const outcomes = ({ results }: BatchResult): unknown[] =>
  results.map((row) => (row.ok ? 'ok' : row.skipped ? 'skipped' : (row.error as { code?: string }).code));

export const registrationCases: RegistryCases = {
  'a registration is visible immediately, with all defaults applied': async ({ registry, self, zone }) => {
    const registration = await registry.register('planner', handler, { capabilities: ['plan'] });
    const record = registry.lookup('planner') ?? assert.fail('not registered');
    assert.deepEqual([registration.id, registration.active], ['planner', true]);
    assert.deepEqual(registration.record, record);
    const { claimedAt, ...rest } = record;
    assert.ok(Number.isSafeInteger(claimedAt) && claimedAt > 0);
    assert.deepEqual(rest, {
      id: 'planner',
      node: self,
      description: undefined,
      inputSchema: undefined,
      methods: {},
      capabilities: ['plan'],
      kind: undefined,
      zone,
      health: 'healthy',
      capacity: {},
      preferences: { latencySensitive: false, consistency: 'eventual' },
      version: undefined,
      timeoutMs: undefined,
      custom: {},
      strong: undefined,
    });
  },

  'metadata is optional, and a handler may be a class instance with methods': async ({ registry }) => {
    class Planner {
      readonly goals = [];
      plan(): void {}
    }
    const { record } = await registry.register('planner', new Planner());
    assert.deepEqual(record.capabilities, []);
    const [added] = (await registry.batch([{ op: 'register', id: 'other', handler }])).results;
    assert.equal(added?.ok, true);
    const wrong = [
      new (class {})(),
      new Map(),
      [handler],
      Promise.resolve(handler),
      {},
      { plan: 5 },
      { _plan: handler },
    ];
    for (const none of wrong) {
      const error = await failure('INVALID_ARGUMENT', () => registry.register('none', none as AgentHandler));
      assert.deepEqual(wrongFields(error), ['handler']);
    }
  },

  'all metadata is stored': async ({ registry }) => {
    const limits = { tokens: 4096n, since: new Date(0) };
    const metadata = {
      description: 'Plans ahead',
      inputSchema: { type: 'string' },
      methods: { plan: { description: 'Makes a plan', inputSchema: { type: 'object', properties: { b: {}, a: {} } } } },
      capabilities: ['plan', 'search', 'plan'],
      kind: 'worker',
      zone: 'eu-9',
      health: 'degraded',
      capacity: { cpu: 0.5 },
      preferences: { latencySensitive: true, consistency: 'strong' },
      version: '1.2.3',
      timeoutMs: 600_000,
      custom: { team: 'blue', limits, tags: ['a', 'b'], raw: Uint8Array.of(1, 2) },
    } as const;
    await registry.register('worker', handler, metadata);
    const { id: _, node: __, claimedAt: ___, ...rest } = registry.lookup('worker') ?? assert.fail('not registered');
    assert.deepEqual(rest, { ...metadata, capabilities: ['plan', 'search'], strong: undefined });
  },

  'a record is frozen, and shares no objects with the given metadata': async ({ registry }) => {
    const capabilities = ['plan'];
    const custom = { list: ['a'], map: new Map([['a', ['b']]]) };
    await registry.register('planner', handler, { capabilities, custom });
    capabilities.push('forged');
    custom.list.push('forged');
    custom.map.set('forged', []);
    const record = registry.lookup('planner') ?? assert.fail('not registered');
    assert.deepEqual(record.capabilities, ['plan']);
    assert.deepEqual(record.custom, { list: ['a'], map: new Map([['a', ['b']]]) });
    const kept = record.custom as typeof custom;
    for (const forge of [
      () => Object.assign(record, { zone: 'forged' }),
      () => (record.capabilities as string[]).push('forged'),
      () => Object.assign(record.capacity, { cpu: 1 }),
      () => kept.list.push('forged'),
      () => kept.map.set('forged', []),
      () => kept.map.get('a')?.push('forged'),
    ]) {
      assert.throws(forge, TypeError);
    }
  },

  'registering a live id again is rejected, and leaves the original intact': async ({ registry, self }) => {
    const first = await registry.register('planner', handler, { capabilities: ['plan'] });
    const again = registry.register('planner', handler, { capabilities: ['usurp'] });
    assert.deepEqual((await failure('ALREADY_REGISTERED', again)).data, { id: 'planner', node: self });
    assert.deepEqual(registry.lookup('planner')?.capabilities, ['plan']);
    assert.equal(registry.query({ capabilities: 'usurp' }).length, 0);
    assert.equal(first.active, true);
  },

  'exactly one of several concurrent registrations of an id wins': async ({ registry }) => {
    const racers = await Promise.allSettled(
      ['a', 'b', 'c'].map((name) => registry.register('planner', handler, { capabilities: [name] })),
    );
    const [winner, ...others] = racers.flatMap((racer) => (racer.status === 'fulfilled' ? [racer.value] : []));
    assert.ok(winner !== undefined && others.length === 0);
    for (const racer of racers) {
      if (racer.status === 'rejected') assert.equal(racer.reason.code, 'ALREADY_REGISTERED');
    }
    assert.equal(registry.count(), 1);
    assert.deepEqual(registry.lookup('planner'), winner.record);
    await winner.update({ version: '2' });
    assert.equal(registry.lookup('planner')?.version, '2');
  },

  'one error names every invalid field': async ({ registry }) => {
    const wrong = { health: 'poorly', zone: '', capacity: { cpu: -1 }, color: 'red' } as never;
    const error = await failure('INVALID_METADATA', () => registry.register('planner', handler, wrong));
    const fields = ['capacity.cpu', 'color', 'health', 'zone'];
    assert.deepEqual(wrongFields(error), fields);
    for (const field of fields) assert.ok(error.message.includes(field), `the message does not name ${field}`);
    const all = await failure('INVALID_ARGUMENT', () => registry.register('', 5 as never, wrong));
    assert.deepEqual(wrongFields(all), [...fields, 'handler', 'id'].sort());
    await failure('INVALID_ARGUMENT', () => registry.register('planner', handler, 'plan' as never));
    await failure('INVALID_METADATA', () => registry.register('planner', handler, { capabilities: ['\ud800'] }));
    const unsendable = { capabilities: [], custom: { f: () => 1 } as never };
    await failure('INVALID_METADATA', () => registry.register('planner', handler, unsendable));
    assert.equal(registry.count(), 0);
  },

  'an update replaces the given fields, and keeps the others and the claim': async ({ registry }) => {
    const registration = await registry.register('planner', handler, { capabilities: ['plan'], kind: 'worker' });
    const before = registration.record;
    await registration.update({ capacity: { cpu: 0.5 }, version: '2' });
    const after = registry.lookup('planner');
    assert.deepEqual(after, { ...before, capacity: { cpu: 0.5 }, version: '2' });
    assert.deepEqual(registration.record, after);
    assert.equal(before.version, undefined);
    const wrong = { health: 'poorly', color: 'red' } as never;
    assert.deepEqual(wrongFields(await failure('INVALID_METADATA', () => registration.update(wrong))), [
      'color',
      'health',
    ]);
    assert.deepEqual(registry.lookup('planner'), after);
  },

  'changed metadata is found by its new value only': async ({ registry }) => {
    const of = (value: string, health: 'healthy' | 'degraded') => {
      const custom = { team: value };
      return { capabilities: [value, 'kept'], kind: value, zone: value, health, custom };
    };
    const registration = await registry.register('planner', handler, of('old', 'degraded'));
    await registration.update(of('new', 'healthy'));
    for (const field of ['capabilities', 'kind', 'zone', 'custom.team']) {
      assert.deepEqual(ids(registry.query({ [field]: 'old' })), [], `${field} still has the old value`);
      assert.deepEqual(ids(registry.query({ [field]: 'new' })), ['planner'], `${field} has not the new value`);
    }
    assert.deepEqual(ids(registry.query({ health: 'degraded' })), []);
    assert.deepEqual(ids(registry.query({ health: 'healthy', capabilities: 'kept' })), ['planner']);
  },

  'unregistering clears every index, emits one down event, and frees the id': async (subject) => {
    const { registry, self, zone } = subject;
    const registration = await registry.register('planner', handler, { capabilities: ['plan'], kind: 'worker' });
    const events = registry.watch()[Symbol.asyncIterator]();
    await registration.unregister();
    await registration.unregister();
    assert.equal(registration.active, false);
    assert.equal(registry.lookup('planner'), undefined);
    const indexed = [{ capabilities: 'plan' }, { kind: 'worker' }, { node: self }, { zone }, { health: 'healthy' }];
    for (const criteria of [{}, ...indexed]) {
      assert.deepEqual(registry.query(criteria), []);
      assert.equal(registry.count(criteria), 0);
    }
    await failure('NOT_REGISTERED', () => registration.update({ version: '2' }));
    await registry.register('planner', handler, { capabilities: ['again'] });
    await failure('NOT_REGISTERED', () => registration.update({ version: '2' }));
    await registration.unregister();
    assert.deepEqual(registry.lookup('planner')?.capabilities, ['again']);
    assert.deepEqual(words(await take(events, 3)), ['up planner', 'down planner unregistered', 'up planner']);
  },

  'a registration can be disposed of': async ({ registry }) => {
    {
      await using registration = await registry.register('planner', handler, { capabilities: [] });
      assert.equal(registration.active, true);
    }
    assert.equal(registry.lookup('planner'), undefined);
  },

  "a batch with onError 'rollback' undoes all when one fails": async ({ registry }) => {
    const kept = await registry.register('kept', handler, { capabilities: ['old'] });
    const gone = await registry.register('gone', handler, { capabilities: [] });
    const update: BatchOperation = { op: 'update', id: 'kept', changes: { capabilities: ['new'] } };
    const unregister: BatchOperation = { op: 'unregister', id: 'gone' };
    const batch = [register('new'), update, unregister, register('kept'), register('never')];
    const undone = await registry.batch(batch, { onError: 'rollback' });
    assert.equal(undone.status, 'rolledBack');
    assert.deepEqual(outcomes(undone), ['skipped', 'skipped', 'skipped', 'ALREADY_REGISTERED', 'skipped']);
    assert.deepEqual(ids(registry.query()), ['gone', 'kept']);
    assert.deepEqual(registry.lookup('kept')?.capabilities, ['old']);
    assert.deepEqual(ids(registry.query({ capabilities: 'new' })), []);
    await Promise.all([kept.update({ version: '2' }), gone.update({ version: '2' })]);
    assert.equal(registry.count({ version: '2' }), 2);
  },

  "a batch with onError 'continue' applies valid rows and reports the others": async ({ registry }) => {
    const landed = await registry.batch([
      register('a'),
      register('a'),
      { op: 'update', id: 'nobody', changes: {} },
      { op: 'dance' } as never,
      { op: 'update', id: 'a', changes: { kind: 'worker' } },
    ]);
    assert.equal(landed.status, 'partial');
    assert.deepEqual(outcomes(landed), ['ok', 'ALREADY_REGISTERED', 'NOT_REGISTERED', 'INVALID_ARGUMENT', 'ok']);
    assert.equal(registry.lookup('a')?.kind, 'worker');
    const [first] = landed.results;
    assert.equal(first?.ok === true && first.registration?.active, true);
  },

  "a batch with onError 'stop' skips the rest": async ({ registry }) => {
    const stopped = await registry.batch([register('a'), register('a'), register('b')], { onError: 'stop' });
    assert.equal(stopped.status, 'partial');
    assert.deepEqual(outcomes(stopped), ['ok', 'ALREADY_REGISTERED', 'skipped']);
    assert.deepEqual(ids(registry.query()), ['a']);
    const complete = await registry.batch([register('b'), { op: 'unregister', id: 'a' }], { onError: 'rollback' });
    assert.equal(complete.status, 'complete');
    assert.deepEqual(ids(registry.query()), ['b']);
    await failure('INVALID_ARGUMENT', () => registry.batch([], { onError: 'panic' as never }));
    await failure('INVALID_ARGUMENT', () => registry.batch('all' as never));
  },

  '10,000 failed registrations of one id change nothing': async ({ registry }) => {
    await registry.register('planner', handler, { capabilities: ['plan'] });
    const events = registry.watch()[Symbol.asyncIterator]();
    const { results } = await registry.batch(Array(10_000).fill(register('planner', 'usurp')));
    assert.ok(results.every((row) => !row.ok));
    assert.equal(registry.count(), 1);
    await registry.register('last', handler, { capabilities: [] });
    assert.deepEqual(words(await take(events, 2)), ['up planner', 'up last']);
  },

  'a stopped registry throws STOPPED': async ({ registry, stop }) => {
    const registration = await registry.register('planner', handler, { capabilities: [] });
    await stop();
    assert.equal(registration.active, false);
    for (const action of [
      () => registry.register('other', handler, { capabilities: [] }),
      () => registry.batch([]),
      () => registry.lookup('planner'),
      () => registry.query(),
      () => registry.count(),
      () => registry.resolve('planner'),
      () => registry.watch(),
      () => registration.update({}),
    ]) {
      await failure('STOPPED', action);
    }
  },
};
