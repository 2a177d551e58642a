/** What people are told first, and the commands that they may copy. */
import { expect, it } from 'vitest';
import { fail, ok, warn } from '../../../src/base/reporting/finding.ts';
import { act } from '../../../src/control/overview/actions.ts';
import { concernsOf } from '../../../src/control/overview/concerns.ts';
import { headlineOf } from '../../../src/control/overview/headline.ts';
import type { Concern, Hold, MemberRow } from '../../../src/control/overview/overview.ts';

const nothing = {
  members: [],
  agents: [],
  queues: [],
  runs: [],
  schedules: [],
  holds: [],
  agreement: { validators: [], quorum: 0 },
};
const headline = (concerns: readonly Concern[], isLooking = false) => headlineOf({ concerns, isLooking });
const now = 1_000_000;

const member = (name: string, state: string, zone = 'east'): MemberRow => {
  return { id: `id of ${name}`, name, state, zone, since: now - 5, roles: [], version: '1', rttMs: 1, unready: [] };
};

it('has nothing to say of a mesh that is well', () => {
  expect(concernsOf([ok('clock', 'runs evenly')], nothing, now)).toEqual([]);
  expect(headline([])).toEqual({ text: 'All is well.' });
  expect(headline([], true)).toEqual({ text: 'Checking …' });
});

it('does not say that an agent fits nowhere while it may only wait for its last node', () => {
  const agents = [
    { id: 'ada', kind: 'reader', state: 'waiting', node: 'id of gone' },
    { id: 'bo', kind: 'reader', state: 'waiting', node: undefined },
  ];
  const found = concernsOf([], { ...nothing, agents } as unknown as Parameters<typeof concernsOf>[1], now);
  expect(found.map(({ what }) => what)).toEqual(['bo fits on no node', 'ada lost its node, and waits for one']);
});

it('puts what is broken first, then what waits for a person, with what to do', () => {
  const runs = [
    {
      id: 'release-2',
      workflow: 'release',
      state: 'running',
      node: undefined,
      steps: 1,
      startedAt: 1,
      endedAt: undefined,
      waitsFor: [{ id: 'q2-ab', kind: 'approval', name: 'publish', since: 7, question: 'tag: v2' }],
    },
  ];
  const findings = [warn('clock', 'it was set', 'Steer it.'), fail('disk', 'the disk is full', 'Free some room.')];
  const found = concernsOf(findings, { ...nothing, runs }, now);
  expect(found.map(({ sort, what }) => [sort, what])).toEqual([
    ['broken', 'The disk is full'],
    ['decide', 'release-2 asks: publish?'],
    ['doubtful', 'It was set'],
  ]);
  expect(found[1]?.acts?.map(({ command }) => command)).toEqual([
    'quorate workflows approve release-2 q2-ab',
    'quorate workflows approve --reject release-2 q2-ab',
  ]);
  expect(found[0]?.advice).toBe('Free some room.');
  const members = [member('a', 'unreachable'), member('b', 'alive')];
  expect(headline(concernsOf([], { ...nothing, runs, members }, now)).text).toBe('a cannot be reached.');
});

it('reports a stuck run behind many newer ones that are done', () => {
  const run = { workflow: 'release', node: undefined, steps: 1, startedAt: 1, endedAt: undefined, waitsFor: [] };
  const done = Array.from({ length: 50 }, (_, at) => ({ ...run, id: `new-${at}`, state: 'done' }));
  const runs = [...done, { ...run, id: 'old', state: 'stuck' }];
  expect(concernsOf([], { ...nothing, runs }, now)).toMatchObject([{ what: 'old is stuck' }]);
});

it('reports a stuck run behind many questions, and the runs that wait for one workflow as one thing', () => {
  const run = { workflow: 'release', node: undefined, steps: 1, startedAt: 1, endedAt: undefined, waitsFor: [] };
  const many = (state: string, more = {}) =>
    Array.from({ length: 30 }, (_, at) => ({ ...run, id: `${state}-${at}`, state, ...more }));
  const waitsFor = [{ id: 'q1-ab', kind: 'approval', name: 'publish', since: 7, question: undefined }];
  const runs = [
    ...many('running', { waitsFor }),
    ...many('waiting'),
    { ...run, id: 'kid', state: 'stuck', reason: 'No room.' },
  ];
  expect(concernsOf([], { ...nothing, runs }, now).filter(({ sort }) => sort === 'stuck')).toMatchObject([
    { what: 'kid is stuck', why: 'No room.', acts: [{ command: 'quorate workflows resume kid' }] },
    { what: 'waiting-0, waiting-1, waiting-2, waiting-3, 26 more are waiting' },
  ]);
});

it('reports a schedule that cannot start its work', () => {
  const target = { sort: 'queue', name: 'mail' } as const;
  const well = { name: 'a', state: 'active', when: '', target, next: 1, last: undefined, problem: undefined, acts: [] };
  const schedules = [well, { ...well, name: 'b', state: 'stalled', problem: { since: 5, message: 'No room.' } }];
  expect(concernsOf([], { ...nothing, schedules }, now)).toMatchObject([
    { sort: 'broken', what: 'Schedule b cannot start its work', why: 'No room.', since: 5 },
  ]);
});

it('tells of a whole zone that cannot be reached as of one thing', () => {
  const members = [member('a', 'unreachable'), member('b', 'unreachable'), member('c', 'alive', 'west')];
  expect(concernsOf([], { ...nothing, members }, now)).toMatchObject([
    { what: 'Zone east cannot be reached', why: 'All 2 nodes: a, b' },
  ]);
  const one = [member('a', 'unreachable'), member('b', 'alive')];
  expect(concernsOf([], { ...nothing, members: one }, now)).toMatchObject([{ what: 'a cannot be reached' }]);
});

it('says what the silence of a validator means for the others, and tells of it once', () => {
  const answers = { isPrimary: false, view: 1 };
  const validators = [
    { id: 'id of a', ...answers },
    { id: 'id of b', ...answers },
    { id: 'id of c', isPrimary: false },
  ];
  const members = [member('a', 'alive'), member('b', 'alive'), member('c', 'unreachable')];
  const parts = { ...nothing, members, agreement: { validators, quorum: 2 } };
  const found = concernsOf([], parts, now);
  expect(found).toMatchObject([{ sort: 'doubtful', what: 'c is down. One more failure stops decisions.' }]);
  expect(headline(found).said).toBe(found[0]);
  const stopped = { ...parts, members: [...members.slice(0, 2), member('c', 'alive')] };
  expect(concernsOf([], stopped, now)[0]?.what).toBe('c does not answer. One more failure stops decisions.');
  const others = { ...parts, members: [...members, member('d', 'removed')] };
  expect(concernsOf([], others, now).map(({ what }) => what)).toEqual([found[0]?.what, 'd cannot be reached']);
  const slow = { validators: [{ id: 'id of a', ...answers, lag: 100 }], quorum: 1 };
  expect(concernsOf([], { ...nothing, members, agreement: slow }, now)).toMatchObject([
    { what: 'c cannot be reached' },
    { what: 'a is behind the other validators' },
  ]);
  // The node itself says it better.
  const lost = fail('agreement', 'nothing can be decided: 1 of 3', 'Start one.');
  expect(concernsOf([lost], parts, now).map(({ what }) => what)).toEqual(['Nothing can be decided: 1 of 3']);
});

it('leads with a node that is gone, also if work has failed', () => {
  const failedTasks = [{ queue: 'sms', error: 'refused', count: 1, latestAt: now }];
  const parts = { ...nothing, failedTasks, members: [member('a', 'unreachable'), member('b', 'alive')] };
  expect(headline(concernsOf([], parts, now)).text).toBe('a cannot be reached.');
  const agreement = { validators: [{ id: 'id of a', isPrimary: false }], quorum: 0 };
  expect(headline(concernsOf([], { ...parts, agreement }, now)).text).toMatch(/^a is down/);
});

it('counts the concerns that it does not list', () => {
  const holds = Array.from(
    { length: 50 },
    (_, at): Hold => ({ sort: 'lock', name: `${at}`, node: 'a', isHeld: false }),
  );
  const found = concernsOf([], { ...nothing, holds }, now);
  expect([found.length, headline(found).text]).toEqual([21, '50 things are stuck.']);
});

it('counts stuck runs beyond a page, and names a workflow that the page lacks', () => {
  const run = { state: 'stuck', node: undefined, steps: 1, startedAt: 1, endedAt: undefined, waitsFor: [] };
  const runs = Array.from({ length: 100 }, (_, at) => ({ ...run, id: `${at}`, workflow: at < 60 ? 'pay' : 'ship' }));
  const counts = Object.entries({ pay: 700, ship: 40, old: 3 }).map(([workflow, count]) => ({
    workflow,
    state: 'stuck',
    count,
  }));
  const examples = [{ ...run, id: 'x', workflow: 'old' }];
  const said = (parts: object) =>
    concernsOf([], { ...nothing, runs, ...parts }, now).map(({ what }) => what.split(' are')[0]);
  expect(said({ census: { asking: [], unlisted: new Map(), counts, examples } })).toEqual([
    '700 runs of pay',
    '40 runs of ship',
    '3 runs of old',
  ]);
  expect(said({})).toEqual(['Many runs of pay', 'Many runs of ship']);
});

it('tells of other nodes that say they are not ready', () => {
  const members = [member('a', 'alive'), { ...member('b', 'alive'), unready: ['disk'] }];
  expect(concernsOf([], { ...nothing, members }, now)).toMatchObject([
    { sort: 'broken', what: 'b is not ready: its disk is full or failing' },
  ]);
});

it('tells who waits for whom, but not of those who have just begun to wait', () => {
  const members = [member('a', 'alive'), member('b', 'alive')];
  const held: Hold = { sort: 'lock', name: 'deploy', node: 'id of a', isHeld: true, since: 1 };
  const waits = { ...held, node: 'id of b', isHeld: false };
  expect(concernsOf([], { ...nothing, members, holds: [held, waits] }, now)).toMatchObject([
    { sort: 'stuck', what: 'b waits for deploy', why: 'a has it.' },
  ]);
  expect(concernsOf([], { ...nothing, members, holds: [held, { ...waits, since: now - 1 }] }, now)).toEqual([]);
});

it('says the one thing that matters in the headline, or how many there are', () => {
  const one: Concern = { sort: 'broken', what: 'The disk is full' };
  expect(headline([one])).toEqual({ text: 'The disk is full.', said: one });
  expect(headline([{ sort: 'broken', what: 'Nothing can be decided: 1 of 4 are there' }])).toEqual({
    text: 'Nothing can be decided.',
  });
  expect(headline([one, { ...one, what: 'Another' }]).text).toBe('The disk is full.');
  const question: Concern = { sort: 'decide', what: 'r asks: publish?' };
  expect(headline([question, question]).text).toBe('2 things need your decision.');
});

it('quotes in a command what others have chosen', () => {
  const { command, input } = act('Try again', 'tasks retry', { queue: '$(reboot)', key: "it's\n" });
  expect(command).toBe(`quorate tasks retry '$(reboot)' 'it'\\''s?'`);
  expect(input).toEqual({ queue: '$(reboot)', key: "it's\n" });
  expect(act('End', 'agents stop', { id: '-x' }).command).toBe('quorate agents stop -- -x');
});

it('reports a failed run for an hour, unless it has a parent or a rerun', () => {
  const run = {
    id: 'r',
    workflow: 'pay',
    state: 'failed',
    node: undefined,
    steps: 0,
    startedAt: 0,
    endedAt: now,
    waitsFor: [],
  };
  const parts = { ...nothing, runs: [run, { ...run, parent: 'p' }, { ...run, rerunAs: 'again' }] };
  expect(concernsOf([], parts, now)).toMatchObject([{ what: '1 recent run of pay failed' }]);
  expect(concernsOf([], parts, now + 3_600_000)).toEqual([]);
});

it('leads with halted work, adds up that of all nodes, and names each cause once', () => {
  const step = { sort: 'step', name: 'pay', count: 20, ageMs: 200_000, example: 'pay-1', steps: ['bank'] } as const;
  const queue = { sort: 'queue', name: 'mail', count: 7, ageMs: 900_000, example: 'm1' } as const;
  const findings = [[step], [step, queue], [queue]].map((halted) => ({ ...warn('halted', 'halted', ''), halted }));
  const failedTasks = [{ queue: 'sms', error: 'refused', count: 150, latestAt: now }];
  const concerns = concernsOf(findings, { ...nothing, failedTasks }, now);
  expect(concerns.map(({ what }) => what)).toEqual([
    'No worker takes the tasks of mail',
    '40 runs of pay are halted',
    '150 tasks of sms failed',
  ]);
  expect(headline(concerns).text).toBe('No worker takes the tasks of mail.');
});
