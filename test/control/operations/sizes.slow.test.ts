/** The command line with large values, long lists and a full storage. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { exitCodes } from '../../../src/cli/exit-codes.ts';
import { size } from '../../../src/control/field.ts';
import { collect } from '../../../src/control/operations/listing.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { run } from '../../cli/ran.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { fill, quotaBytes } from '../../node/health/filling.ts';

let runtime: RuntimeFolder;
beforeEach(() => {
  runtime = runtimeFolder('quorate-sizes-');
});
afterEach(() => runtime.remove());

async function served(coordination = {}): Promise<Mesh> {
  const mesh = await createMesh({ name: 'here', logger: quiet, coordination });
  await serveControl(mesh);
  return mesh;
}
const quorate = (line: string) => run(...line.split(' '));
const json = async (line: string) => JSON.parse((await quorate(`${line} --json`)).out);

it('doctor, status and storage say how full the storage is, and what to do', async () => {
  await using mesh = await served({ quotaBytes });
  expect((await quorate('doctor')).out).toMatch(/✓ storage +0 bytes of 1 MiB \(0 %\)[\s\S]*All is well/);
  await expect(fill(mesh, 1)).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  const doctor = await quorate('doctor');
  expect(doctor.out).toMatch(
    /✗ storage +the storage is full.* map 'pages'.*\n +→ Delete entries: quorate map delete pages/,
  );
  expect(doctor.code).toBe(exitCodes.failure);
  expect((await quorate('status')).out).toMatch(/health +ready\n +the storage is full[\s\S]*storage +\d+ KiB of 1 MiB/);
  expect((await quorate('storage')).out).toMatch(
    /full, new work is refused[\s\S]*map +pages +\d+ KiB[\s\S]*here +\d+ KiB/,
  );
});

describe('tasks delete', () => {
  it('deletes ended tasks by key or by state, and never an open one', async () => {
    await using mesh = await served();
    const tasks = mesh.coordination.tasks('q');
    await tasks.add(['a', 'b', 'c', 'd', 'open'].map((key) => ({ key, input: 0 })));
    await (await tasks.take())?.finish();
    await Promise.all(['b', 'c', 'd'].map((key) => tasks.cancel(key)));
    for (const wrong of ['tasks delete q', 'tasks delete q a --ended']) {
      expect((await quorate(wrong)).code).toBe(exitCodes.usage);
    }
    expect((await quorate('tasks delete q b')).out).toBe('1 task deleted\n');
    expect((await quorate('tasks delete q open')).code).toBe(exitCodes.noMatch);
    expect(await json('tasks delete q --state done')).toEqual({ deleted: 1 });
    expect(await json('tasks delete q --ended')).toEqual({ deleted: 2 });
    expect(await json('tasks list q')).toMatchObject({ key: 'open' });
  });
});

describe('workflows', () => {
  it('delete takes all ended runs of one workflow, and leaves open ones and the children that they need', async () => {
    await using mesh = await served();
    const quick = mesh.workflows.define('quick', async () => null);
    const other = mesh.workflows.define('other', async () => null);
    const parent = mesh.workflows.define('parent', async (flow) => {
      await flow.child('quick', null);
      await flow.event('never');
    });
    await Promise.all(Array.from({ length: 250 }, async () => (await quick.start(null)).result()));
    await (await other.start(null, { id: 'one' })).result();
    const open = await parent.start(null, { id: 'open' });
    await expect.poll(async () => (await open.status()).waitsFor).toMatchObject([{ name: 'never' }]);
    for (const wrong of ['', ' one --ended', ' one --workflow other']) {
      expect((await quorate(`workflows delete${wrong}`)).code).toBe(exitCodes.usage);
    }
    const { deleted, kept } = await json('workflows delete --ended --workflow quick');
    expect([deleted, kept]).toEqual([250, 1]);
    await (await other.start(null, { id: 'two' })).result();
    expect((await quorate('workflows delete two open')).err).toMatch(/has not ended.*Deleted 1 run before it/s);
    expect((await quorate('workflows delete one')).out).toBe('1 run deleted\n');
  });

  it('show has the last events with the sizes of large values, and result has the whole value', async () => {
    await using mesh = await served();
    const long = mesh.workflows.define('long', async (flow) => {
      for (let at = 0; at < 20; at++) await flow.step(`small ${at}`, () => at);
      const page = await flow.step('large', () => 'x'.repeat(1e6));
      await flow.event('go');
      return page;
    });
    const started = await long.start(null, { id: 'r' });
    await expect.poll(async () => (await started.status()).waitsFor).toMatchObject([{ name: 'go' }]);
    expect((await json('workflows show r --last 3')).history).toHaveLength(3);
    expect((await quorate('workflows show r --last 3')).out).toContain('large (977 KiB)');
    await quorate('workflows signal r go');
    expect((await quorate('workflows result r')).out).toHaveLength(1e6 + 1);
  });
});

it('storage names each kind of user, and agents saved and delete free a state', async () => {
  await using mesh = await served();
  await mesh.coordination.map('m').set('k', 'x'.repeat(400_000));
  await mesh.coordination.tasks('q').add({ input: 'x'.repeat(300_000) });
  await mesh.workflows.start('w', 'x'.repeat(200_000));
  mesh.agents.define('chat', ({ save }) => ({ remember: () => save('x'.repeat(100_000)) }), {
    consistency: 'eventual',
  });
  await (await mesh.agents.start<{ remember(): void }>('chat', { id: 'ada' })).remember();
  const users = async () => (await mesh.coordination.storage()).largest.map(({ kind, name }) => `${kind} ${name}`);
  expect(await users()).toEqual(['map m', 'queue q', 'workflow w', 'agents chat']);
  expect((await quorate('agents saved')).out).toMatch(/ada +chat +97.7 KiB/);
  expect((await quorate('agents delete ada')).out).toBe('deleted\n');
  expect((await quorate('agents saved')).out).toContain('No saved state');
  expect((await quorate('agents delete ada')).code).toBe(exitCodes.noMatch);
});

describe('a list', () => {
  async function* items(count: number, value: unknown): AsyncGenerator<{ value: unknown; omittedBytes?: number }> {
    for (let at = 0; at < count; at++) yield { value };
  }
  const bounds = { limit: undefined, values: ['value'], narrowing: '--prefix' } as const;

  it('is whole or refused, unless it has a limit', async () => {
    expect(await collect(items(100_000, 0), bounds)).toHaveLength(100_000);
    await expect(collect(items(Number.POSITIVE_INFINITY, 0), bounds)).rejects.toThrow('--limit');
    expect(await collect(items(Number.POSITIVE_INFINITY, 0), { ...bounds, limit: 3 })).toHaveLength(3);
  });

  it('has the sizes of the values that it has no room for', async () => {
    const found = await collect(items(3, new Uint8Array(12 << 20)), bounds);
    expect(found.map(({ value, omittedBytes }) => [value === undefined, omittedBytes])).toEqual([
      [false, undefined],
      [false, undefined],
      [true, (12 << 20) + 5],
    ]);
  });
});

describe.each([
  { name: 'of 1 MB', bytes: 1e6, tags: [] },
  { name: 'of nearly 64 MiB', bytes: (64 << 20) - 10, tags: ['large'] },
])('a value $name', ({ bytes, tags }) => {
  it('is written and read whole, and lists show its size', { tags }, async () => {
    await using _ = await served({ quotaBytes: 2 ** 30 });
    const [file, value] = [join(runtime.path, 'value'), 'page '.repeat(bytes / 5)];
    writeFileSync(file, value);
    await quorate(`map set m k ${file} --from-file`);
    await quorate(`tasks add q ${file} --key k --from-file`);
    expect((await json('map get m k')).value === value).toBe(true);
    expect((await json('tasks get q k')).input === value).toBe(true);
    for (const list of ['map list m', 'tasks list q']) {
      expect(await json(list)).toMatchObject({ key: 'k', omittedBytes: value.length + 5 });
      expect((await quorate(list)).out).toMatch(/\((977 KiB|64 MiB)\)\n$/);
    }
  });
});

it('--from-file reads a value, and says what is wrong with a file', async () => {
  await using mesh = await served();
  const file = join(runtime.path, 'value');
  writeFileSync(file, '{"lines": "one\\ntwo"}');
  await quorate(`map set m k ${file} --from-file`);
  expect((await mesh.coordination.map('m').get('k'))?.value).toEqual({ lines: 'one\ntwo' });
  for (const content of [new Uint8Array([0xff]), `{${'x'.repeat(1e6)}`]) {
    writeFileSync(file, content);
    const { code, err } = await quorate(`map set m k ${file} --from-file`);
    expect([code, err.length < 2_000]).toEqual([exitCodes.usage, true]);
  }
  expect((await quorate(`tasks add q ${file}-gone --from-file`)).err).toContain('ENOENT');
});

it('a size has decimal or binary units', () => {
  const typed = ['50GB', '50g', '1.5 MiB', '2TiB', '1048576', '-1GB', '5 apples', 'GB'];
  expect(typed.map((one) => size.parse(one))).toEqual([50e9, 50e9, 1.5 * 2 ** 20, 2 ** 41, 2 ** 20, ...typed.slice(5)]);
});
