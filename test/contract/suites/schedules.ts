/** Conformance suite for `Schedules`. It runs in real time, so most cases use `at` and `trigger`. */
import assert from 'node:assert/strict';
import {
  type AgentNode,
  type Cases,
  eventually,
  failure,
  longTimeout,
  type MeshSubject,
  numbers,
  suiteWith,
  type Three,
  three,
  wrongFields,
} from '../../../src/conformance/suite.ts';
import type { Coordination } from '../../../src/protocols/coordination/coordination.ts';
import type { CallContext } from '../../../src/protocols/messaging/messaging.ts';
import type { ScheduleDefinition, ScheduleDetails, Schedules } from '../../../src/work/schedules/schedules.ts';
import { tickOf } from '../../../src/work/schedules/tick-id.ts';
import type { Workflows } from '../../../src/work/workflows/workflows.ts';

export interface SchedulesNode extends AgentNode {
  readonly schedules: Schedules;
  readonly workflows: Workflows;
  readonly coordination: Pick<Coordination, 'tasks'>;
}
type Subject = MeshSubject<SchedulesNode>;

const hourMs = 3_600_000;
const hourly = { everyMs: hourMs, queue: 'jobs' };

async function once(
  { schedules }: SchedulesNode,
  name: string,
  holds: (found: ScheduleDetails) => boolean = () => true,
): Promise<ScheduleDetails> {
  let found: ScheduleDetails | undefined;
  await eventually(`${name}: ${holds}`, async () => {
    found = await schedules.get(name, longTimeout);
    return found !== undefined && holds(found);
  });
  return found as ScheduleDetails;
}

const cases: Cases<Three<SchedulesNode>, Subject> = {
  'each tick starts one run, which knows its tick, however many nodes set the schedule': async ([a, b], subject) => {
    const seen: [at: number | undefined, input: unknown][] = [];
    b.workflows.define('report', (flow, input) => flow.step('note', () => seen.push([tickOf(flow.id)?.at, input])));
    const definition = { cron: '* * * * * *', workflow: 'report', input: { to: 'ada' }, overlap: 'queue' } as const;
    const answers = await Promise.all(
      three(subject).map((node) => node.schedules.set('often', definition, longTimeout)),
    );
    assert.deepEqual(answers.sort(), ['created', 'unchanged', 'unchanged']);
    await eventually('two runs', () => seen.length >= 2);
    const first = Math.floor((await once(a, 'often')).createdAt / 1_000) * 1_000 + 1_000;
    const expected = [first, first + 1_000].map((at) => [at, { to: 'ada' }]);
    assert.deepEqual(seen.slice(0, 2), expected);
  },

  'a tick adds a task, and get tells what became of it': async ([a, b]) => {
    const at = Date.now();
    const input = new Uint8Array(100_000).fill(7);
    const definition = { at, queue: 'jobs', input, group: 'ada', priority: 3 };
    await a.schedules.set('single', definition, longTimeout);
    const task = await b.coordination.tasks('jobs').take(longTimeout);
    assert.deepEqual([tickOf(task?.key), task?.input], [{ schedule: 'single', at }, input]);
    const found = await once(b, 'single');
    assert.deepEqual([found.state, found.next, found.input], ['ended', [], input]);
    assert.deepEqual([found.recent[0]?.id, found.recent[0]?.state], [task?.key, 'open']);
    const { group, priority } = (await b.coordination.tasks('jobs').get(task?.key ?? '', longTimeout)) ?? {};
    assert.deepEqual([group, priority], ['ada', 3]);
    await task?.finish();
    assert.equal(await b.schedules.set('single', definition, longTimeout), 'unchanged');
    const { recent, counts } = await once(a, 'single');
    assert.deepEqual([recent[0]?.state, counts], ['done', { started: 1, missed: 0, skipped: 0 }]);
  },

  'a call waits for an absent agent, and one that throws is not repeated': async ([a, b, c]) => {
    const calls: unknown[] = [];
    await a.schedules.set('tidy', { at: Date.now(), agent: 'janitor', method: 'sweep', input: 'hall' }, longTimeout);
    const { recent, input } = await once(b, 'tidy', (found) => found.recent[0]?.error !== undefined);
    assert.deepEqual([recent[0]?.state, input], ['open', 'hall']);
    await c.register('janitor', {
      sweep(room: string, { idempotencyKey }: CallContext) {
        if (calls.push([room, idempotencyKey]) > 1) throw new Error('no broom');
      },
    });
    await once(b, 'tidy', (found) => found.recent[0]?.state === 'done');
    const id = await b.schedules.trigger('tidy', longTimeout);
    const failed = await once(b, 'tidy', (found) => found.recent[0]?.state === 'failed');
    assert.match(failed.recent[0]?.error ?? '', /no broom/);
    assert.deepEqual(calls, [
      ['hall', recent[0]?.id],
      ['hall', id],
    ]);
  },

  'set keeps the phase and the pause, and a changed definition applies': async ([a, b]) => {
    await a.schedules.set('poll', hourly, longTimeout);
    const { createdAt, next, definition } = await once(b, 'poll');
    const every = (ms: number): number[] => numbers(5).map((index) => createdAt + (index + 1) * ms);
    assert.deepEqual(next, every(hourMs));
    assert.deepEqual([definition.missed, definition.overlap], ['latest', 'skip']);
    await b.schedules.pause('poll', longTimeout);
    assert.equal(await b.schedules.set('poll', definition, longTimeout), 'unchanged');
    assert.equal(await a.schedules.set('poll', { ...hourly, everyMs: 2 * hourMs }, longTimeout), 'changed');
    const paused = await once(b, 'poll');
    assert.deepEqual([paused.state, paused.next], ['paused', []]);
    await a.schedules.resume('poll', longTimeout);
    assert.deepEqual((await once(b, 'poll')).next, every(2 * hourMs));
  },

  'an id never repeats: not with trigger, and not after delete': async ([{ schedules, coordination }], subject) => {
    const at = Date.now();
    for (const input of [1, 2]) {
      await schedules.set('again', { at, queue: 'jobs', input }, longTimeout);
      await once(subject.nodes[0], 'again', ({ state }) => state === 'ended');
      await Promise.all([schedules.trigger('again', longTimeout), schedules.trigger('again', longTimeout)]);
      assert.equal(await schedules.delete('again', longTimeout), true);
    }
    const tasks = await Array.fromAsync(coordination.tasks('jobs').list(longTimeout));
    assert.deepEqual(tasks.map(({ input }) => input).sort(), [1, 1, 1, 2, 2, 2]);
    assert.equal(await schedules.delete('again', longTimeout), false);
    assert.equal(await schedules.get('again', longTimeout), undefined);
    for (const verb of ['pause', 'resume', 'trigger'] as const) await failure('NOT_FOUND', schedules[verb]('again'));
  },

  'a missed tick starts late, or is counted': async ([node]) => {
    for (const [missed, state] of [['latest', 'open'] as const, ['skip', 'missed'] as const]) {
      await node.schedules.set(missed, { at: Date.now() - hourMs, queue: 'jobs', missed }, longTimeout);
      const { recent, counts } = await once(node, missed, (found) => found.state === 'ended');
      assert.deepEqual([recent[0]?.state, counts.missed], [state, Number(missed === 'skip')]);
    }
  },

  'a tick that overlaps is skipped, queued or allowed, or cancels': async ([node]) => {
    const { schedules, coordination } = node;
    const expected = { skip: 'skipped open', queue: 'open cancelled', allow: 'open open', cancel: 'open cancelled' };
    for (const overlap of ['skip', 'queue', 'allow', 'cancel'] as const) {
      await schedules.set(overlap, hourly, longTimeout);
      const first = await schedules.trigger(overlap, longTimeout);
      await schedules.set(overlap, { at: Date.now() - 1_000, queue: 'jobs', overlap }, longTimeout);
      if (overlap === 'queue') {
        assert.equal((await once(node, overlap, ({ queued }) => queued === 1)).recent.length, 1);
        await coordination.tasks('jobs').cancel(first, longTimeout);
      }
      const { recent } = await once(node, overlap, ({ state }) => state === 'ended');
      assert.equal(recent.map(({ state }) => state).join(' '), expected[overlap]);
    }
  },

  'schedules are listed and deleted by prefix, beyond a page': async ([a, b]) => {
    const names = numbers(120).map((index) => `user/${1_000 + index}`);
    await Promise.all(['user', 'users', ...names].map((name) => a.schedules.set(name, hourly, longTimeout)));
    const listed = (options = {}): Promise<string[]> =>
      Array.fromAsync(b.schedules.list({ ...options, ...longTimeout }), ({ name }) => name);
    assert.deepEqual(await listed({ prefix: 'user/' }), names);
    assert.deepEqual(await listed({ after: 'user/1118' }), ['user/1119', 'users']);
    assert.deepEqual(await listed({ stalled: true }), []);
    assert.equal(await b.schedules.deleteAll('user/', longTimeout), 120);
    assert.deepEqual(await listed(), ['user', 'users']);
  },

  'a wrong definition is refused, and names its field': async ([{ schedules }]) => {
    const wrong: readonly (readonly [field: string, timing: object])[] = [
      ['cron', {}],
      ['cron', { cron: '61 * * * *' }],
      ['cron', { cron: '0 0 30 2 *' }],
      ['cron', { cron: '2031-01-01T08:00:00' }],
      ['timeZone', { cron: '@daily', timeZone: 'Europe/Atlantis' }],
      ['timeZone', { everyMs: hourMs, timeZone: 'UTC' }],
      ['everyMs', { everyMs: 60 }],
      ['everyMs', { cron: '@daily', everyMs: hourMs }],
      ['at', { at: 600_000 }],
      ['agent', { cron: '@daily', agent: 'janitor' }],
      ['overlap', { cron: '@daily', missed: 'all', overlap: 'skip' }],
      ['timezone', { cron: '@daily', timezone: 'UTC' }],
    ];
    for (const [field, timing] of wrong) {
      const setting = schedules.set('wrong', { workflow: 'report', ...timing } as ScheduleDefinition);
      assert.deepEqual(wrongFields(await failure('INVALID_ARGUMENT', setting)), [field]);
    }
    await failure('INVALID_ARGUMENT', schedules.set('', hourly));
    await failure('INVALID_ARGUMENT', schedules.deleteAll(''));
    assert.equal(await schedules.get('wrong', longTimeout), undefined);
  },
};

/** Declares the tests that an implementation of `Schedules` must pass. */
export const schedulesConformance = suiteWith(three<SchedulesNode>, cases);
