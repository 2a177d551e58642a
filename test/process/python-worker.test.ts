/** examples/python/worker.py against `quorate up --http`, beside a worker in TypeScript. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { httpHandler } from '../../src/http.ts';
import { createMesh, type Mesh, type TaskInfo } from '../../src/index.ts';
import { quiet } from '../mesh/mesh-nodes.ts';
import { QuorateProcess } from './quorate-process.ts';

const program = join(import.meta.dirname, '../../examples/python/worker.py');
const hasPython = spawnSync('python3', ['--version']).status === 0;
const token = 'a-token-for-this-test';

it('has under 40 lines', () => {
  expect(readFileSync(program, 'utf8').trimEnd().split('\n').length).toBeLessThan(40);
});

describe.skipIf(!hasPython)('the worker in Python (skipped if python3 is not on the PATH)', () => {
  const workers: ChildProcess[] = [];
  let folder: string;
  let node: QuorateProcess;
  let url: string;
  let mesh: Mesh;

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-python-'));
    const name = `python-${process.pid}`;
    const coordination = { validators: ['self'], durable: false } as const;
    mesh = await createMesh({ mode: 'cluster', mesh: name, discover: false, coordination, logger: quiet });
    const joining = ['--ephemeral', '--mesh', name, '--bootstrap', mesh.status().addresses[0] as string];
    node = new QuorateProcess(['up', '--json', '--http', '0', ...joining], folder, { QUORATE_HTTP_TOKEN: token });
    url = (await node.json({ event: 'ready' }))['http'] as unknown as string;
  });
  afterEach(() => {
    for (const worker of workers.splice(0)) worker.kill('SIGKILL');
  });
  afterAll(async () => {
    await node.destroy();
    await mesh.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const counts = () => mesh.coordination.tasks<unknown, string>('counts');

  function python(source = [program]): ChildProcess {
    // -I and -S leave only the standard library. With no_proxy, urllib ignores the system's proxies too.
    const { PATH, HOME } = process.env;
    const env = { PATH, HOME, no_proxy: '*', QUORATE_URL: url, QUORATE_HTTP_TOKEN: token, LEASE_MS: '3000' };
    const worker = spawn('python3', ['-I', '-S', ...source], { env, stdio: ['ignore', 'ignore', 'pipe'] });
    worker.stderr.resume();
    workers.push(worker);
    return worker;
  }

  async function until(key: string, holds: (task: TaskInfo<unknown, string>) => boolean): Promise<void> {
    for await (const task of counts().watch()) if (task.key === key && holds(task)) return;
  }

  it('loses nothing when it is killed while it holds a task', async () => {
    const keys = await counts().add([1, 1].map((input) => ({ input, attempts: 1 })));
    keys.push(await counts().add({ key: 'long', input: 100_000, attempts: 1 }));
    const worker = python();
    await until('long', ({ note }) => Number(note) >= 2);

    const began: { key: string; note: unknown }[] = [];
    const over = new AbortController();
    const working = counts().work(
      ({ key, note }) => {
        began.push({ key, note });
        return 'TypeScript';
      },
      { signal: over.signal },
    );
    const beside = await counts().add([1, 2, 3].map((input) => ({ input, attempts: 1 })));
    await Promise.all(beside.map((key) => counts().result(key)));
    expect(await counts().get('long')).toMatchObject({ state: 'running' });

    worker.kill('SIGKILL');
    await once(worker, 'exit');
    const results = await Promise.all(keys.map((key) => counts().result(key)));
    over.abort();
    await working;

    expect(results).toEqual(['Python counted to 1', 'Python counted to 1', 'TypeScript']);
    expect(began.map(({ key }) => key)).toEqual([...beside, 'long']);
    const all = await Array.fromAsync(counts().list());
    expect(all.map(({ state, failures }) => [state, failures])).toEqual(Array(6).fill(['done', 0]));
    expect(began.at(-1)?.note).toBe(all.at(-1)?.note);
    expect(began.at(-1)?.note).toBeGreaterThanOrEqual(2);
  });

  it('continues from a note, and goes on after a failure, a cancellation and the loss of a lease', async () => {
    await counts().add({ key: 'resumed', input: 100_000, backoffMs: 0 });
    await (await counts().take())?.giveBack(99_999);
    await counts().add([
      { key: 'wrong', input: 'no number', attempts: 1 },
      { key: 'cancelled', input: 100_000 },
      { key: 'paused', input: 100_000 },
    ]);
    const worker = python();
    expect(await counts().result('resumed')).toBe('Python counted to 100000');
    await expect(counts().result('wrong')).rejects.toThrow('TypeError');
    await until('cancelled', ({ note }) => note !== undefined);
    await counts().cancel('cancelled');

    await until('paused', ({ note }) => note !== undefined);
    worker.kill('SIGSTOP');
    const taken = await counts().take({ timeoutMs: 60_000 });
    worker.kill('SIGCONT');
    expect(await counts().result(await counts().add({ input: 1 }))).toBe('Python counted to 1');
    await taken?.finish('TypeScript');
    expect(await counts().get('paused')).toMatchObject({ result: 'TypeScript', failures: 0 });
  });

  it('keeps a task through a step that is longer than its lease', async () => {
    const source = readFileSync(program, 'utf8');
    expect(source).toContain('sleep(0.1)');
    python(['-c', source.replace('sleep(0.1)', 'sleep(4)')]);
    expect(await counts().result(await counts().add({ input: 1, maxLosses: 1 }))).toBe('Python counted to 1');
  });

  // Last, because it kills the node.
  it('is told by another node that its lease is lost when its own node is killed', async () => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const post = (route: string, fields: object): Request =>
      new Request(`${url}/${route}`, { method: 'POST', headers, body: JSON.stringify(fields) });
    const others = mesh.coordination.tasks('others');
    await others.add({ key: 'a', input: 1 });
    const taken = await fetch(post('tasks/take', { queue: 'others', leaseMs: 60_000 }));
    const { lease } = (await taken.json()) as { lease: string };
    const atOther = httpHandler(mesh, { token });
    expect((await atOther(post('tasks/progress', { lease, note: 'half' }))).status).toBe(200);

    await node.destroy();
    const renew = async () => (await atOther(post('leases/renew', { lease }))).json();
    await expect.poll(renew, { timeout: 60_000 }).toMatchObject({ code: 'GRANT_LOST', data: { reason: 'node-lost' } });
    const next = await others.take({ timeoutMs: 90_000 });
    expect(next).toMatchObject({ note: 'half', failures: 0 });
    await next?.finish();
  });
});
