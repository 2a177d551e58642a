/** What counts as not well, when it begins and when it ends. Time passes as the test says. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Finding, unready } from '../../../src/base/reporting/finding.ts';
import { realClock } from '../../../src/base/runtime/clock.ts';
import { Emitter } from '../../../src/base/runtime/emitter.ts';
import { announceUnready, Findings, type HealthFacts, HealthWatch, symptoms } from '../../../src/node/health/health.ts';
import type { MeshEvents } from '../../../src/node/parts.ts';
import { agentFindings } from '../../../src/node/wiring/agents.ts';
import { simulateMesh } from '../../../src/testing.ts';

const group = {
  group: 'ab'.repeat(32),
  validators: ['a', 'b', 'c', 'd'],
  present: ['a', 'b', 'c', 'd'],
  quorum: 3,
  f: 1,
  epoch: 0,
  pending: 0,
  waitingMs: 0,
  replica: undefined,
  failure: undefined,
  rival: undefined,
};
const well: HealthFacts = {
  state: 'running',
  isDrained: false,
  now: 1e12,
  mode: 'cluster',
  coordination: group as unknown as HealthFacts['coordination'],
  failing: [],
  isolation: undefined,
  disk: { freeBytes: 1e12 },
  nameOf: (node) => `node ${node}`,
};
const deciding = (changes: object): Partial<HealthFacts> => ({
  coordination: { ...group, ...changes } as unknown as HealthFacts['coordination'],
});
const look = (changes: Partial<HealthFacts>, latenessMs = 0, open: Finding | undefined = undefined): Finding[] => [
  ...symptoms({ ...well, ...changes }, latenessMs, (check) => (open?.check === check ? open : undefined)),
];
const replica = { behind: 65 };
const rival = { group: 'cd'.repeat(32), validators: ['x'], stands: false };

describe('a node', () => {
  it('that is well has no findings', () => {
    expect(look({})).toEqual([]);
  });

  it.each<[string, string, Partial<HealthFacts>]>([
    ['stopping', 'is stopping', { state: 'stopping' }],
    ['stopping', 'was drained', { isDrained: true }],
    ['disk', 'is read-only', { disk: { freeBytes: 1e12, problem: 'The disk is read-only.' } }],
    ['disk', '0 MiB are left', { disk: { freeBytes: 1_000 } }],
    ['agreement', '2 of 4 validators are there, 3 are needed', deciding({ present: ['a', 'b'] })],
    [
      'agreement',
      'commands wait for the validators: 2, one of them for 6 s',
      deciding({ pending: 2, waitingMs: 6_000 }),
    ],
    ['agreement', 'give way to another group, cdcdcdcd (node x)', deciding({ rival: { ...rival, stands: true } })],
    ['agreement', 'node d) and cdcdcdcd (node x), and both hold data', deciding({ rival })],
    ['agreement', 'knows no validators', deciding({ lacksValidators: true })],
    [
      'agreement',
      'when 2 of its 3 hosts have confirmed that they know no validators, and this node waits for x, y',
      deciding({ lacksValidators: true, founding: { hosts: 3, needed: 2, waitingFor: ['x', 'y'] } }),
    ],
    ['validator', 'has no copy of the state yet', deciding({ awaitsSeat: true })],
    [
      'validator',
      'copies the state from the others: 3 MiB',
      deciding({ awaitsSeat: true, copying: { bytes: 3 << 20 } }),
    ],
    ['agents', 'saved states that this node may lack', { ofServices: agentFindings('Start b.', undefined) }],
    ['validator', '65 batches behind', deciding({ replica })],
  ])('is not ready: %s, %s', (check, found, changes) => {
    const said = expect.stringContaining(found);
    expect(look(changes)).toMatchObject([{ check, unready: true, found: said, advice: expect.any(String) }]);
  });

  const storage = { usedBytes: 4e9, quotaBytes: 50e9, level: 'ok', largest: [], nodes: [], forgotten: 1_200 };
  const largest = [
    { kind: 'barrier', name: 'b', bytes: 3 << 20 },
    { kind: 'proposals', name: 'proposals', bytes: 1 << 20 },
  ];
  const ofVotes = { ...storage, level: 'warning', largest };
  const forgotAgo = (ms: number) => deciding({ storage: { ...storage, forgottenAt: well.now - ms } });
  const onDisk = (freeBytes: number, more = {}) => ({
    ...deciding({ storage, replica: {}, ...more }),
    disk: { freeBytes },
  });

  it.each<[string, string, Partial<HealthFacts>]>([
    ['retention', 'forgotten early to make room: 1,200 so far', forgotAgo(60_000)],
    ['storage', "most by barrier 'b' (3 MiB), proposals (1 MiB)", deciding({ storage: ofVotes })],
    ['upgrade', 'these validators: node b, node c', deciding({ storage, notUpgraded: ['c', 'b', 'removed'] })],
    ['validator', 'copies the state', deciding({ copying: { bytes: 0 } })],
    ['values', 'lacks large values that the others have stored: 3', deciding({ missingValues: 3 })],
    ['disk', 'less than the quota still admits', onDisk(9e8)],
    [
      'zone storage',
      'in this zone, the storage is nearly full',
      { mode: 'hybrid', ...deciding({ zone: { ...group, storage: { ...storage, level: 'warning' } } }) },
    ],
  ])('warns, and stays ready: %s, %s', (check, found, changes) => {
    const advice = expect.any(String);
    expect(look(changes)).toEqual([{ check, level: 'warn', found: expect.stringContaining(found), advice }]);
  });

  it('fails while the validators have not converted their state, and stays ready for the next upgrade', () => {
    const found = 'all commands wait for the upgrade of these validators: node b';
    expect(look(deciding({ notUpgraded: ['b'] }))).toEqual([
      { check: 'upgrade', level: 'fail', found, advice: expect.any(String) },
    ]);
  });

  it('is well an hour after work was forgotten, and with a disk that has room or holds no state', () => {
    for (const facts of [forgotAgo(3_600_000), onDisk(2e9), onDisk(9e8, { replica: undefined })]) {
      expect(look(facts)).toEqual([]);
    }
  });

  it('is not ready while its event loop stands still most of the time', () => {
    expect(look({}, 600)).toMatchObject([{ check: 'event loop', unready: true }]);
  });

  it('names the validators that are missing', () => {
    expect(look(deciding({ present: ['a', 'c'] }))[0]?.advice).toMatch(
      /^Start 1 of these again.*: node b, node d\. If their disks are lost, use 'quorate recover'\.$/,
    );
  });

  it.each([false, true])('offers both groups, whichever has precedence', (stands) => {
    const advice = look(deciding({ rival: { ...rival, stands } }))[0]?.advice;
    expect(advice).toMatch(/keep abababab \(node a, .*follow abababab.*keep cdcdcdcd \(node x\).*follow cdcdcdcd$/);
  });

  it('that alone is left of its group is told how to keep the data', () => {
    const [finding] = look(deciding({ present: ['a'], rival: { ...rival, stands: true, isBlank: true } }));
    expect(finding?.found).toContain('which has decided nothing');
    expect(finding?.advice).toContain('quorate recover');
    expect(finding?.advice).not.toContain('follow abababab');
  });

  it('is ready with little room, with a failed validator, and with a rival that is blank or cannot displace its group', () => {
    expect(look({ disk: { freeBytes: 50 << 20 } })).toMatchObject([{ check: 'disk', level: 'warn' }]);
    expect(look(deciding({ failure: 'Its log is damaged.' }))).toMatchObject([{ check: 'validator', level: 'fail' }]);
    expect(look(deciding({ rival: { ...rival, isBlank: true } }))).toEqual([]);
    expect(look({ isPinned: true, ...deciding({ rival }) })).toEqual([]);
  });

  it('that is alone is ready when it decides, or may work alone', () => {
    const isolation = 'This node is alone.';
    const knowsNobody = deciding({ validators: [], present: [], quorum: 0 });
    expect(look({ isolation, ...knowsNobody })).toMatchObject([{ check: 'link', unready: true }]);
    expect(look({ isolation })).toMatchObject([{ check: 'link', level: 'warn' }]);
    expect(look({ isolation, mode: 'hybrid', ...knowsNobody })).toEqual([]);
  });

  it('that works alone needs the validators of its zone, not those of the mesh', () => {
    const lost = { ...group, present: [] };
    const withZone = (zone: object): Partial<HealthFacts> => ({ mode: 'hybrid', ...deciding({ present: [], zone }) });
    expect(look(withZone(group))).toEqual([]);
    expect(look(withZone(lost))).toMatchObject([{ check: 'agreement' }]);
  });

  it.each<[string, Partial<HealthFacts>, number]>([
    ['event loop', {}, 300],
    ['disk', { disk: { freeBytes: 80 << 20 } }, 0],
    ['validator', deciding({ replica: { behind: 20 } }), 0],
    ['agreement', deciding({ pending: 1, waitingMs: 2_000 }), 0],
  ])('%s: ends below the measure at which it began', (check, changes, latenessMs) => {
    expect(look(changes, latenessMs)).toEqual([]);
    expect(look(changes, latenessMs, unready(check, '', ''))).toMatchObject([{ check }]);
  });
});

describe('a finding', () => {
  const lost = unready('agreement', 'lost', 'start them');
  /** Looks once a second; returns what began and ended, with the second. */
  function follow(findings: Findings, seen: readonly (readonly Finding[])[]): string[] {
    return seen.flatMap((now, second) =>
      findings
        .look(now, second * 1_000, second * 1_000)
        .map(({ finding, ended }) => `${second} ${ended ? 'ended' : finding.level} ${finding.check}`),
    );
  }
  const times = (count: number, ...seen: readonly Finding[]): (readonly Finding[])[] => Array(count).fill(seen);

  it('begins when it has lasted, and ends when it has been gone', () => {
    const findings = new Findings();
    expect(follow(findings, [...times(5), ...times(4, lost), ...times(6)])).toEqual([
      '8 fail agreement',
      '13 ended agreement',
    ]);
  });

  it('neither begins nor ends with what comes and goes', () => {
    const flapping = Array(20)
      .fill([...times(2, lost), ...times(1)])
      .flat();
    expect(follow(new Findings(), flapping)).toEqual([]);
    expect(follow(new Findings(), [...times(4, lost), ...flapping])).toEqual(['3 fail agreement']);
  });

  it('is told anew when it becomes worse, and keeps its beginning', () => {
    const findings = new Findings();
    const little = { ...lost, level: 'warn', unready: undefined } as unknown as Finding;
    expect(follow(findings, [...times(4, little), ...times(2, lost)])).toEqual([
      '3 warn agreement',
      '4 fail agreement',
    ]);
    expect(findings.all(6_000)).toMatchObject([{ level: 'fail', since: 0 }]);
  });

  it('counts at once for a node that has just started', () => {
    const findings = new Findings();
    findings.look([lost], 0, 0);
    expect(findings.all(0)).toHaveLength(1);
    findings.look([], 1_000, 1_000);
    expect(findings.all(1_000)).toEqual([]);
    findings.look([lost], 60_000, 60_000);
    expect(findings.all(60_000)).toEqual([]);
  });
});

it('a node tells others why it is not ready, but not what they see themselves', () => {
  const events = new Emitter<MeshEvents>(() => undefined);
  const said: (readonly string[])[] = [];
  announceUnready(events, (checks) => said.push(checks));
  const full = unready('disk', 'the disk is full', 'Free some room.');
  events.emit('health', { finding: unready('agreement', 'nothing can be decided', 'Start one.'), ended: false });
  events.emit('health', { finding: full, ended: false });
  events.emit('health', { finding: { ...full, level: 'warn' }, ended: false });
  events.emit('health', { finding: unready('event loop', 'busy', 'Wait.'), ended: false });
  events.emit('health', { finding: full, ended: true });
  expect(said).toEqual([['disk'], ['disk', 'event loop'], ['event loop']]);
});

it('a mesh that loses its quorum is not ready on any node until it is back', async () => {
  await using mesh = await simulateMesh({ nodes: 5, seed: 3 });
  const [a, b, c, , last] = mesh.nodes;
  await last.coordination.storage(); // Every validator has declared its format now.
  const said: string[] = [];
  last.on('health', ({ finding, ended }) => said.push(`${ended ? 'ended' : 'began'}: ${finding.check}`));
  expect(mesh.nodes.map((node) => node.health())).toEqual(Array(5).fill({ alive: true, ready: true, findings: [] }));
  mesh.crash(a);
  mesh.crash(b);
  await mesh.advance(60_000);
  for (const node of [c, last]) {
    const [finding] = node.health().findings;
    expect(finding).toMatchObject({ check: 'agreement', unready: true });
    expect(finding?.advice).toBe(
      "Start 1 of these again, or repair the network to them: node-1, node-2. If their disks are lost, use 'quorate recover'.",
    );
  }
  await mesh.restart(a);
  await mesh.advance(30_000);
  expect(last.health()).toMatchObject({ alive: true, ready: true, findings: [{ check: 'margin' }] });
  expect(said).toEqual(['began: agreement', 'began: margin', 'ended: agreement']);
  await last.stop();
  expect(last.health()).toMatchObject({
    alive: false,
    ready: false,
    findings: [{ check: 'stopping' }, { check: 'margin' }],
  });
});

it('asks a disk that hangs only once, and is not ready until it answers', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const answer = Promise.withResolvers<{ freeBytes: number }>();
  const lookAtDisk = vi.fn(() => answer.promise);
  const events = new Emitter<MeshEvents>(() => undefined);
  const watch = new HealthWatch({
    clock: realClock,
    events,
    facts: () => well,
    lookAtDisk,
    lookAtStorage: () => undefined,
  });
  expect(watch.now().ready).toBe(true);
  await vi.advanceTimersByTimeAsync(20_000);
  expect([watch.now().ready, lookAtDisk.mock.calls.length]).toEqual([false, 1]);
  answer.resolve({ freeBytes: 1e12 });
  await vi.advanceTimersByTimeAsync(10_000);
  expect(watch.now().ready).toBe(true);
  watch.stop();
});
