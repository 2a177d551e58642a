/** Each deprecated name does what it did in the release that had it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../src/cli/program.ts';
import { currentLine } from '../../src/deprecated/command-line.ts';
import * as quorate from '../../src/index.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';
import { quiet } from '../mesh/mesh-nodes.ts';

const mesh = await quorate.createMesh({ logger: quiet });
afterAll(() => mesh.stop());
const { coordination, infrastructure } = mesh;

const first = async <T>(items: AsyncIterable<T>): Promise<T | undefined> => {
  for await (const item of items) return item;
  return undefined;
};

function folder(): string {
  const made = mkdtempSync(join(tmpdir(), 'quorate-'));
  onTestFinished(() => rmSync(made, { recursive: true, force: true }));
  return made;
}

describe('options', () => {
  test('calls.maxConcurrent is the concurrency', () => {
    expect(resolveOptions({ calls: { maxConcurrent: 3 } }).calls.concurrency).toBe(3);
    expect(resolveOptions({ calls: { maxConcurrent: 3, concurrency: 3 } }).calls.concurrency).toBe(3);
  });

  test('maxConcurrent and mailbox bound an agent', async () => {
    const gate = Promise.withResolvers<string>();
    mesh.setAgentLimits('narrow', { maxConcurrent: 1, mailbox: 1 });
    await mesh.registry.register('narrow', () => gate.promise);
    const accepted = [mesh.call('narrow', 1), mesh.call('narrow', 2)];
    await expect(mesh.call('narrow', 3)).rejects.toMatchObject({ data: { reason: 'mailbox-full' } });
    gate.resolve('done');
    expect(await Promise.all(accepted)).toEqual(['done', 'done']);
  });

  test('a limit with agents protects their calls', async () => {
    await using alone = await quorate.createMesh({ logger: quiet });
    await alone.registry.register('costly', () => 'done');
    alone.infrastructure.rateLimiter({ id: 'l', requestsPerSecond: 0.001, burst: 1, scope: 'node', agents: 'costly' });
    await alone.call('costly', 1);
    await expect(alone.call('costly', 2)).rejects.toMatchObject({ data: { reason: 'rate-limited' } });
  });

  test('maxWaitMs is the time to wait, and 0 does not wait', async () => {
    using limiter = infrastructure.rateLimiter({ id: 'slow', requestsPerSecond: 0.1, burst: 1, scope: 'node' });
    await limiter.acquire({ maxWaitMs: 0 });
    await expect(limiter.acquire({ maxWaitMs: 0 })).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    // The default of 5 s would be refused at once, because the next token takes 10 s.
    const abort = new AbortController();
    const waiting = limiter.acquire({ maxWaitMs: 600_000, signal: abort.signal });
    await expect.poll(() => limiter.status().waiting).toBe(1);
    abort.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
  });

  test('a breaker takes and gives ms', async () => {
    await mesh.registry.register('guarded', () => 'done');
    const calls: { ms: number; durationMs: number }[] = [];
    using breaker = infrastructure.circuitBreaker({
      agent: 'guarded',
      classify: (_, call) => (calls.push(call) > 0 ? 'success' : 'ignore'),
    });
    await mesh.call('guarded', 1);
    expect(calls.map(({ ms }) => ms)).toEqual([calls[0]?.durationMs ?? 'one call']);
    breaker.trip({ ms: 1 });
    await expect.poll(() => breaker.state()).not.toBe('open');
  });

  test("coordinate takes consistency 'strong' and no other", async () => {
    using size = mesh.variables.float('size', { min: 0, max: 9, default: 1 });
    await size.coordinate({ consistency: 'strong', value: 4 });
    expect(size.value).toBe(4);
    await expect(size.coordinate({ consistency: 'weak' as never })).rejects.toThrow("no option 'consistency'");
  });

  test('waitMs is the time to wait for a decision, and 0 does not wait', async () => {
    await mesh.registry.register('judge', () => undefined);
    const proposing = coordination.propose({ id: 'open', proposal: 1, participants: ['judge'], deadlineMs: 600_000 });
    await expect.poll(() => coordination.openProposals()).toHaveLength(1);
    for (const waitMs of [0, 1])
      await expect(coordination.decision('open', { waitMs })).rejects.toMatchObject({ code: 'NOT_SETTLED' });
    const waiting = coordination.decision('open', { waitMs: 600_000 });
    await coordination.vote('open', { as: 'judge', accept: true });
    expect([(await waiting).accepted, (await proposing).accepted]).toEqual([true, true]);
  });

  test('a barrier takes its signal in a second argument', async () => {
    const signal = AbortSignal.abort(new Error('enough'));
    await expect(coordination.barrier({ id: 'b', participants: 1 }, { signal })).rejects.toThrow('enough');
  });

  const [terms, limit] = [
    { id: 'b', participants: 1 },
    { id: 'both', requestsPerSecond: 1, scope: 'node' },
  ] as const;
  test.each<[old: string, now: string, call: () => unknown]>([
    ['maxConcurrent', 'concurrency', () => quorate.createMesh({ calls: { maxConcurrent: 1, concurrency: 2 } })],
    ['mailbox', 'mailboxSize', () => mesh.setAgentLimits('a', { mailbox: 1, mailboxSize: 2 })],
    ['agents', 'agent', () => infrastructure.rateLimiter({ ...limit, agents: { id: 'a' }, agent: { id: 'b' } })],
    ['maxWaitMs', 'wait', () => infrastructure.rateLimiter(limit).acquire({ maxWaitMs: 5, wait: false })],
    ['ms', 'durationMs', () => infrastructure.circuitBreaker({ agent: 'a' }).trip({ ms: 1, durationMs: 2 })],
    ['waitMs', 'timeoutMs', () => coordination.decision('d', { waitMs: 1, timeoutMs: 2 })],
    ['second argument', 'timeoutMs', () => coordination.barrier({ ...terms, timeoutMs: 1 }, { timeoutMs: 2 })],
    [
      'options.bootstrap',
      'bootstrap',
      () => quorate.serveControl(mesh, { bootstrap: ['a'], options: { bootstrap: [] } }),
    ],
  ])('%s must not contradict %s', async (old, now, call) => {
    await expect(async () => call()).rejects.toMatchObject({
      code: old === 'maxConcurrent' ? 'INVALID_OPTIONS' : 'INVALID_ARGUMENT',
      message: expect.stringContaining(`both ${now} and the deprecated ${old}`),
    });
  });

  test('equal criteria under both names are no contradiction', () => {
    using limiter = infrastructure.rateLimiter({ ...limit, id: 'same', agents: { id: 'a' }, agent: { id: 'a' } });
    expect(limiter.id).toBe('same');
  });
});

describe('methods', () => {
  test('counter.value reads the sum', async () => {
    await coordination.counter('c').add(7);
    expect(await coordination.counter('c').value()).toBe(7);
  });

  test('election.observe yields the leader', async () => {
    await using _ = await coordination.election('e').campaign({ value: 'me' });
    expect(await first(coordination.election('e').observe())).toMatchObject({ value: 'me' });
  });

  test('membership has self, on and heardFrom', () => {
    expect(mesh.membership.self).toBe(mesh.id);
    mesh.membership.on('change', () => undefined)();
    mesh.membership.heardFrom(mesh.id);
  });
});

describe('a map', async () => {
  const map = coordination.map<number>('m');
  for (const key of ['a', 'ab', 'b']) await map.set(key, key.length);
  const keys = (entries: readonly { key: string }[]) => entries.map(({ key }) => key);

  test('gives pages', async () => {
    const page = await map.entries({ limit: 2 });
    expect([keys(page.entries), page.next]).toEqual([['a', 'ab'], 'ab']);
    expect(await map.entries({ after: page.next })).toEqual({
      entries: [{ key: 'b', ...(await map.get('b')) }],
      next: undefined,
    });
    expect(await map.entries({ prefix: 'a' }).then(({ entries }) => keys(entries))).toEqual(['a', 'ab']);
    await expect(map.entries({ limit: 0 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  test('still gives an iterable, also through a promise or as the result of a handler', async () => {
    const later = async (): Promise<AsyncIterable<{ key: string }>> => map.entries();
    await mesh.registry.register('lister', later);
    for (const entries of [map.entries(), await later(), mesh.stream<{ key: string }>('lister', 1)])
      expect(keys(await Array.fromAsync(entries))).toEqual(['a', 'ab', 'b']);
  });

  test('keeps to the range of a page when it is iterated', async () => {
    const ranges = [
      { limit: 2 },
      { after: 'a' },
      { after: 'aa', limit: 1 },
      { prefix: 'b', after: 'a' },
      { prefix: 'a', after: 'b' },
    ];
    const read = await Promise.all(ranges.map(async (range) => keys(await Array.fromAsync(map.entries(range)))));
    expect(read).toEqual([['a', 'ab'], ['ab', 'b'], ['ab'], ['b'], []]);
    await expect(async () => first(map.entries({ limit: 0 }))).rejects.toThrow('limit must be');
  });

  test('watches a key, and takes the signal in a second argument', async () => {
    expect(await first(map.watch('b'))).toMatchObject({ key: 'b' });
    expect(await Array.fromAsync(map.watch({ prefix: 'a' }, { signal: AbortSignal.abort() }))).toEqual([]);
    const watching = map.watch('a')[Symbol.asyncIterator]();
    await watching.next();
    await map.set('a', 5);
    expect((await watching.next()).value).toMatchObject({ key: 'a', value: 5 });
    await watching.return?.();
  });
});

describe('exports of quorate', () => {
  test('serve the control socket and make keys', async () => {
    const dataDir = folder();
    await using control = await quorate.serveControl(mesh, {
      directory: folder(),
      options: { dataDir, bootstrap: [] },
    });
    expect(control.refused).toBe(0);
    expect(await quorate.ensureNodeKey(dataDir)).toSatisfy(quorate.isNodeId);
  });

  test('verify a certificate against the name of a mesh', async () => {
    const validators = { validators: ['self'], durable: false } as const;
    await using node = await quorate.createMesh({
      mode: 'cluster',
      mesh: 'lab',
      coordination: validators,
      logger: quiet,
    });
    await node.registry.register('judge', () => undefined);
    node.coordination.voter('judge', () => ({ accept: true }));
    const decision = await node.coordination.propose({ proposal: 'go', participants: ['judge'] });
    const certificate = quorate.decodeCertificate(quorate.encodeCertificate(await decision.certificate()));
    const trust = { name: 'lab', validators: [node.id], f: 0 };
    expect(quorate.verifyDecision(certificate, trust).value).toBe('go');
    expect(quorate.verifyCertificate(certificate, trust).signers).toEqual([node.id]);
    expect(() => quorate.verifyCertificate(certificate, { ...trust, name: 'other' })).toThrow('other than the trusted');
  });
});

describe('command lines', () => {
  test.each([
    ['query zone=a --limit 1', 'agents zone=a --limit 1'],
    ['lock inspect x --json', 'lock show x --json'],
    ['propose go --timeout 5 --deadline 5', 'propose go --deadline 5 --deadline 5'],
    ['breakers trip b --ms=5', 'breakers trip b --for=5'],
    ['verify f --name lab', 'verify f --mesh lab'],
    ['up --allow a b c --listen 1 2', 'up --allow a,b,c --listen 1 2'],
  ])('%s is %s', (old, now) => expect(currentLine(old.split(' '))).toEqual({ args: now.split(' ') }));

  test.each(['lock inspect -- ls', 'propose -- --timeout', 'lock x --timeout 5 -- ls', 'up --name a', 'call query'])(
    '%s keeps its meaning',
    (line) => expect(currentLine(line.split(' '))).toEqual({ args: line.split(' ') }),
  );

  test('a flag must not contradict its replacement', async () => {
    let printed = '';
    const print = (text: string): void => {
      printed += text;
    };
    const line = 'propose go --timeout 5 --deadline=6'.split(' ');
    expect(
      await runCli(line, { out: print, err: print, isTty: false, columns: 120 }, new AbortController().signal),
    ).toBe(2);
    expect(printed.replace(/\s+/g, ' ')).toContain('both --deadline and the deprecated --timeout');
  });
});
