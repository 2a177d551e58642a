import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ensureNodeKey } from '../../src/admin.ts';
import { createMesh } from '../../src/index.ts';
import { freePort } from '../ports.ts';
import { cliSource } from '../programs.ts';
import { QuorateProcess } from './quorate-process.ts';

let folder: string;
let processes: QuorateProcess[];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-upgrade-'));
  processes = [];
});
afterEach(async () => {
  await Promise.all(processes.map((one) => one.destroy()));
  rmSync(folder, { recursive: true, force: true });
});

const later = { NODE_OPTIONS: `--import ${join(import.meta.dirname, 'later-version-process.ts')}` };

function up(args: readonly string[], env: NodeJS.ProcessEnv = {}): QuorateProcess {
  // The later version is made by patching the sources.
  const node = new QuorateProcess(['up', '--json', '--mesh', 'upgrade', ...args], join(folder, 'run'), env, cliSource);
  processes.push(node);
  return node;
}

test('no command fails while three validators are upgraded one after the other', async () => {
  const directories = [1, 2, 3].map((number) => join(folder, `node-${number}`));
  const ids = await Promise.all(directories.map((directory) => ensureNodeKey(directory)));
  const ports = await Promise.all(directories.map(freePort));
  const bootstrap = ports.map((port) => `127.0.0.1:${port}`);
  const start = async (index: number, env?: NodeJS.ProcessEnv): Promise<QuorateProcess> => {
    const own = ['--data-dir', directories[index] as string, '--listen', bootstrap[index] as string];
    const group = ['--validators', ids.join(), '--f', '0', '--health', '0', '--bootstrap', ...bootstrap];
    const agent = ['--echo', `echo-${index}`];
    const node = up([...own, ...agent, ...group], env);
    const { web } = await node.json({ event: 'ready' });
    const [address] = web as unknown as [string];
    await expect.poll(async () => (await fetch(`${address}/readyz`)).status, { timeout: 120_000 }).toBe(200);
    return node;
  };
  const validators = await Promise.all(directories.map((_, index) => start(index)));

  await using client = await createMesh({
    mode: 'cluster',
    mesh: 'upgrade',
    discover: false,
    bootstrap: ports.map((port) => `/ip4/127.0.0.1/tcp/${port}`),
  });
  const counter = client.coordination.counter('orders');
  let isOver = false;
  let acknowledged = 0;
  const working = (async () => {
    while (!isOver) {
      acknowledged += 1;
      expect(await counter.add(1, { timeoutMs: 120_000 })).toBe(acknowledged);
    }
  })();

  for (const [index, old] of validators.entries()) {
    const before = acknowledged;
    await expect.poll(() => acknowledged, { timeout: 120_000 }).toBeGreaterThan(before);
    old.kill('SIGTERM');
    expect(await old.ended).toMatchObject({ code: 0, err: '' });
    await start(index, later);
  }
  const done = acknowledged;
  await expect.poll(() => acknowledged, { timeout: 120_000 }).toBeGreaterThan(done);
  isOver = true;
  await working;
  expect(await client.call('echo-0', 'an old version asks a new one')).toBe('an old version asks a new one');
  const versions = ids.map((id) => client.membership.get(id)?.version);
  expect(versions).toEqual(['9.0.0', '9.0.0', '9.0.0']);
});

test('a version that speaks no wire version of the mesh is refused, and is told why', async () => {
  const port = await freePort();
  const old = up(['--ephemeral', '--listen', String(port)]);
  await old.json({ event: 'ready' });
  const env = { ...later, TEST_WIRE_VERSIONS: '{ min: 3, max: 3 }' };
  const { code, err } = await up(['--ephemeral', '--bootstrap', String(port)], env).ended;
  expect(code).toBe(1);
  expect(JSON.parse(err).error).toMatchObject({
    code: 'WRONG_VERSION',
    message: expect.stringMatching(/quorate 9\.0\.0.*quorate 0\.\d+\.\d|quorate 0\.\d+\.\d.*quorate 9\.0\.0/),
  });
});
