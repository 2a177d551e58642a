/** Each check says what it found, and where that is not well, what to do. */
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { MeshStatus } from '../../../src/admin.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { checkDataDir, diagnose, dial } from '../../../src/control/diagnosis/diagnosis.ts';
import { createMesh, type Mesh, QuorateError } from '../../../src/index.ts';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-doctor-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const signal = new AbortController().signal;
const levels = (checks: readonly { check: string; level: string }[]): Record<string, string> =>
  Object.fromEntries(checks.map(({ check, level }) => [check, level]));

describe('the data directory', () => {
  const make = (keyMode: number): string => {
    const directory = join(folder, 'data');
    mkdirSync(directory, { mode: 0o700 });
    writeFileSync(join(directory, 'node.key'), '');
    chmodSync(join(directory, 'node.key'), keyMode);
    return directory;
  };

  it('is well when only its owner can use it', () => {
    expect(levels(checkDataDir(make(0o600)))).toEqual({ data: 'ok', key: 'ok' });
  });

  it('is not when others can read the key or write the directory, or when it is missing', () => {
    const directory = make(0o644);
    chmodSync(directory, 0o777);
    const checks = checkDataDir(directory);
    expect(levels(checks)).toEqual({ data: 'warn', key: 'fail' });
    for (const { level, advice } of checks) expect(level === 'ok' || advice?.includes('chmod')).toBe(true);
    expect(levels(checkDataDir(join(folder, 'none')))).toEqual({ data: 'fail' });
  });
});

describe('an address', () => {
  it('answers, refuses, or is none', async () => {
    const server = createServer((socket) => void socket.on('error', () => socket.destroy()));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as { port: number };
    expect(await dial(`/ip4/127.0.0.1/tcp/${port}/p2p/12D3KooW`, signal)).toMatchObject({ open: true });
    await new Promise((resolve) => server.close(resolve));
    expect(await dial(`/ip4/127.0.0.1/tcp/${port}`, signal)).toEqual({ open: false, why: 'ECONNREFUSED' });
    expect(await dial('/unix/tmp', signal)).toEqual({ open: false, why: 'no TCP address' });
  });
});

describe('a node', () => {
  let mesh: Mesh;
  beforeEach(async () => {
    mesh = await createMesh();
  });
  afterEach(() => mesh.stop());

  /** The mesh, saying something else of itself. */
  const saying = (changes: Partial<MeshStatus>): Mesh =>
    new Proxy(mesh, {
      get: (target, key) =>
        key === 'status'
          ? () => ({ ...target.status(), ...changes })
          : key === 'health'
            ? () => target.health()
            : Reflect.get(target, key, target),
    });
  const check = async (changes: Partial<MeshStatus>, bootstrap: readonly string[] = [], failed?: QuorateError) => {
    const joinFailures =
      failed === undefined ? [] : bootstrap.map((address) => ({ address, code: failed.code, message: failed.message }));
    return diagnose(saying({ joinFailures, ...changes }), { options: { bootstrap } }, signal);
  };

  it('warns when a validator of its zone is missing', async () => {
    const { coordination } = mesh.status();
    const validators = [mesh.id, createIdentity().id, createIdentity().id];
    const zone = { ...coordination, validators, present: validators.slice(0, 2), quorum: 2 };
    expect(levels(await check({ coordination: { ...coordination, zone } }))['agreement']).toBe('warn');
  });

  it('does not warn of different feeds while changes arrive', async () => {
    const status = { ...mesh.status(), lag: { eventLoopMs: 0, feedsBehind: 1 } };
    const feed = { author: createIdentity().id, store: 'registry', epoch: 1, entries: 1 } as const;
    let seq = 0;
    vi.spyOn(mesh, 'status').mockImplementation(() => ({ ...status, feeds: [{ ...feed, seq: seq++ }] }));
    expect(levels(await check({}))).toMatchObject({ feeds: 'ok' });
  });

  it('names other members that are not ready', async () => {
    const full = mesh.membership.members().map((member) => ({ ...member, id: createIdentity().id, unready: ['disk'] }));
    vi.spyOn(mesh.membership, 'members').mockReturnValue(full);
    const others = (await check({})).find((finding) => finding.check === 'others');
    expect(others).toMatchObject({ level: 'warn', found: expect.stringMatching(/^not ready: .+ \(disk\)$/) });
  });

  it.each<[string, Partial<MeshStatus>['lastRefused'], string]>([
    [
      'another key',
      [{ reason: 'WRONG_NETWORK_KEY: x', from: '10.0.0.7', times: 2, at: Date.now() }],
      '--network-key-file',
    ],
    ['another mesh', [{ reason: 'WRONG_MESH: x', from: undefined, times: 1, at: Date.now() }], '--mesh'],
  ])('says who may not join, and what that takes: %s', async (_, lastRefused, flag) => {
    const found = await check({ lastRefused: lastRefused ?? [], refused: { 'WRONG_MESH: x': 1 } });
    const from = lastRefused?.[0]?.from ?? 'somebody';
    expect(found.filter((one) => one.check === 'refused')).toMatchObject([
      { level: 'warn', found: expect.stringContaining(`${from} was refused`), advice: expect.stringContaining(flag) },
    ]);
  });

  it('forgets who does not try any more', async () => {
    const lastRefused = [{ reason: 'WRONG_MESH: x', from: undefined, times: 1, at: Date.now() - 3_600_000 }];
    expect(levels(await check({ lastRefused, refused: { 'WRONG_MESH: x': 1 } }))).toMatchObject({ refused: 'ok' });
  });

  it('says when something was refused last, and forgets it after minutes without', async () => {
    const refusedAt = (at: number) =>
      check({ lastRefused: [{ reason: 'bad data', from: undefined, times: 2, at }], refused: { 'bad data': 2 } });
    expect((await refusedAt(Date.now() - 60_000)).find((one) => one.check === 'refused')).toMatchObject({
      level: 'warn',
      found: expect.stringMatching(/bad data 2×, last .+ ago/),
    });
    expect(levels(await refusedAt(Date.now() - 360_000))).toMatchObject({ refused: 'ok' });
  });

  it('checks an address that has failed, although the program gave no options', async () => {
    const joinFailures = [
      { address: '/ip4/127.0.0.1/tcp/9', code: 'PEER_UNREACHABLE', message: 'No answer.' },
    ] as const;
    const found = await diagnose(saying({ joinFailures }), { options: {} }, signal);
    expect(found.map(({ check }) => check)).toContain('bootstrap');
  });

  type Checkup = Awaited<ReturnType<Mesh['membership']['checkups']>>[number];
  /** The node among others, which say this of it. */
  async function among(versions: readonly string[], checkups: readonly Partial<Checkup>[] = []) {
    const members = versions.map((version, id) => ({ id: String(id), state: 'alive', version }));
    const told = checkups.map((one, id) => ({ node: String(id), clockAheadMs: 0, addresses: [], ...one }));
    const membership = { members: () => members, checkups: async () => told, nameOf: (id: string) => `node-${id}` };
    const facts = { options: {} };
    const mode = 'cluster';
    const addresses = ['/ip4/10.0.0.1/tcp/4700/p2p/x'];
    const node = new Proxy(saying({ mode, addresses }), {
      get: (target, key) => (key === 'membership' ? membership : Reflect.get(target, key)),
    });
    const found = await diagnose(node, facts, signal);
    return (name: string) => found.find((one) => one.check === name);
  }

  it('knows members with an older version', async () => {
    expect((await among(['0.9.0', '0.9.0']))('versions')).toMatchObject({ level: 'ok' });
    expect((await among(['0.9.0', '0.10.0', '0.10.0']))('versions')).toMatchObject({
      level: 'warn',
      found: 'others run quorate 0.10.0, and these an older one: node-0 with 0.9.0',
    });
  });

  it.each([
    [[42_000, 0, 100], 'the clock of node-0 is 42 s ahead of the one here'],
    [[42_000, 43_000], 'the clock here is 42 s behind those of 2 neighbours'],
    [[-42_000], 'the clock of node-0 is 42 s behind the one here'],
  ])('knows whose clock is wrong: %j', async (ahead, found) => {
    const checkups = ahead.map((clockAheadMs) => ({ clockAheadMs }));
    expect((await among(['1'], checkups))('clock')).toMatchObject({ level: 'warn', found });
  });

  it('knows whether others can connect to it', async () => {
    const open = { address: '/ip4/10.0.0.1/tcp/4700/p2p/x', problem: undefined };
    const closed = { ...open, problem: 'no answer' };
    expect((await among(['1'], [{ addresses: [closed] }, { addresses: [open] }]))('port')).toMatchObject({
      level: 'ok',
    });
    expect((await among(['1'], [{ addresses: [closed] }, {}]))('port')).toMatchObject({
      level: 'fail',
      found: 'neighbours cannot connect to this node at /ip4/10.0.0.1/tcp/4700: no answer',
    });
  });

  it('that is well has nothing to advise', async () => {
    const checks = await check({});
    expect(checks.every(({ level, advice }) => level === 'ok' && advice === undefined)).toBe(true);
  });

  it.each<[string, string, Partial<MeshStatus>]>([
    ['event loop', 'warn', { lag: { eventLoopMs: 400, feedsBehind: 0 } }],
    ['event loop', 'warn', { lag: { eventLoopMs: 4_000, feedsBehind: 0 } }],
    ['feeds', 'warn', { lag: { eventLoopMs: 0, feedsBehind: 3 } }],
    ['port', 'fail', { mode: 'cluster' }],
    ['members', 'warn', { members: { alive: 3, suspect: 0, unreachable: 1, removed: 0, left: 0 } }],
    ['members', 'fail', { mode: 'cluster', members: { alive: 3, suspect: 0, unreachable: 0, removed: 0, left: 0 } }],
    ['refused', 'warn', { refused: { 'bad signature': 2 } }],
    [
      'calls',
      'warn',
      { calls: { pending: 0, retried: 0, refused: 0, mailboxes: [{ agent: 'a', running: 64, queued: 500 }] } },
    ],
  ])('%s: %s', async (name, level, changes) => {
    const found = (await check(changes)).find((one) => one.check === name);
    expect(found).toMatchObject({ level, advice: expect.any(String) });
  });

  it('fails a process that is still being blocked', async () => {
    const blocking = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 700));
    onTestFinished(() => clearInterval(blocking));
    expect(levels(await check({ lag: { eventLoopMs: 4_000, feedsBehind: 0 } }))['event loop']).toBe('fail');
  });

  const tuned = (part: Record<string, unknown>): Partial<MeshStatus> =>
    ({ infrastructure: { breakers: [], limiters: [], monitors: [], ...part } }) as unknown as Partial<MeshStatus>;
  const limit = { id: 'l', refused: 3, admitted: 7, share: 5, requestsPerSecond: 10 };
  const monitor = { id: 'm', metric: 'cpu', aggregation: 'p95', value: 0.9, samples: 4, nodes: ['a'] };
  const open = { agent: 'a', state: 'open', reason: 'five failures', retryAfterMs: 2_000 };

  it.each<[string, string, string, Partial<MeshStatus>]>([
    ['variables', 'fail', 'are ignored', { variables: [{ name: 'x', conflict: 'Defined differently.' } as never] }],
    ['breakers', 'warn', 'five failures', tuned({ breakers: [{ id: 'b', agents: [open] }] })],
    ['limits', 'warn', 'refused 3 of 10', tuned({ limiters: [{ ...limit, demand: 9 }] })],
    ['limits', 'warn', 'refused 3 of 10', tuned({ limiters: [{ ...limit, demand: 1 }] })],
    ['monitors', 'warn', 'p95 of cpu is 0.9', tuned({ monitors: [{ ...monitor, level: 'warning' }] })],
    ['monitors', 'fail', 'p95 of cpu is 0.9', tuned({ monitors: [{ ...monitor, level: 'critical' }] })],
  ])('%s: %s (%s)', async (name, level, said, changes) => {
    const found = (await check(changes)).filter((one) => one.check === name);
    expect(found).toMatchObject([{ level, found: expect.stringContaining(said), advice: expect.any(String) }]);
  });

  it('with variables, breakers, limits and monitors that are well says so, and nothing of what it has not', async () => {
    mesh.variables.boolean('x');
    const well = tuned({
      breakers: [{ id: 'b', agents: [{ ...open, state: 'closed' }] }],
      limiters: [{ ...limit, refused: 0, demand: 1 }],
      monitors: [{ ...monitor, level: 'ok' }],
    });
    const checks = await check(well);
    expect(levels(checks)).toMatchObject({ variables: 'ok', breakers: 'ok', limits: 'ok', monitors: 'ok' });
    mesh.variables.get('x')?.[Symbol.dispose]();
    const none = (await check({})).map((one) => one.check);
    for (const name of ['variables', 'breakers', 'limits', 'monitors']) expect(none).not.toContain(name);
  });

  it('with more findings than anybody reads tells ten, and how many more', async () => {
    const agents = Array.from({ length: 30 }, (_, index) => ({ ...open, agent: `a${index}` }));
    const found = (await check(tuned({ breakers: [{ id: 'b', agents }] }))).filter((one) => one.check === 'breakers');
    expect(found).toHaveLength(11);
    expect(found.at(-1)?.found).toBe('20 more like these');
  });

  it('tells why it could not join by an address', async () => {
    const refused = new QuorateError('WRONG_MESH', 'That node belongs to mesh lab.');
    const [found] = (await check({}, ['/ip4/127.0.0.1/tcp/1'], refused)).filter((one) => one.check === 'bootstrap');
    expect(found).toMatchObject({ level: 'warn', found: expect.stringContaining('WRONG_MESH') });
  });

  it('finds the failure of an address that was given as host and port', async () => {
    const joinFailures = [{ address: '/ip4/127.0.0.1/tcp/1', code: 'WRONG_MESH', message: 'It is of lab.' }] as const;
    const found = (await check({ joinFailures }, ['127.0.0.1:1'])).find((one) => one.check === 'bootstrap');
    expect(found?.found).toContain('WRONG_MESH');
  });
});
