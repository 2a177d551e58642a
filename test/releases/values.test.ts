/** Users' values between a node of the released commit and one of this. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import type * as quorate from '../../src/index.ts';
import { addressOf, meet, node, quiet } from '../mesh/mesh-nodes.ts';
import { Answer } from '../values.ts';
import { releasedPackage } from './releases.ts';

let released: typeof quorate;

beforeAll(async () => {
  const entry = pathToFileURL(join(await releasedPackage('bfe389bf'), 'dist/index.js'));
  released = await import(/* @vite-ignore */ entry.href);
}, 900_000);

async function bothVersions(validator: 'old' | 'present') {
  const coordination = { validators: ['self'], durable: false } as const;
  const first = validator === 'present' ? await node({ coordination }) : undefined;
  const joining = first === undefined ? { coordination } : { bootstrap: [addressOf(first)] };
  const old = await released.createMesh({ mode: 'cluster', logger: quiet, ...joining });
  onTestFinished(() => old.stop());
  const present = first ?? (await node({ bootstrap: [addressOf(old)] }));
  await meet(old, present);
  return { old, present };
}

it('what the release cannot read is refused, and other calls go on', async () => {
  const { old, present } = await bothVersions('old');
  const open = Promise.withResolvers<string>();
  let given: unknown;
  await old.registry.register('old', (message) => (message === 'wait' ? open.promise : message));
  await present.registry.register('new', {
    reply: () => given,
    async *items() {
      yield given;
    },
  });
  await expect.poll(() => old.registry.lookup('new') && present.registry.lookup('old')).toBeDefined();
  const waiting = present.call('old', 'wait');
  for (given of ['cut \ud83d', [new Error('e')], JSON.parse('{"__proto__": 1}'), Array(600_000).fill(1)]) {
    await expect(present.call('old', given)).rejects.toThrow('earlier release');
    await expect(Array.fromAsync(present.stream('old', given))).rejects.toThrow('earlier release');
    await expect(old.call('new', 0, { method: 'reply' })).rejects.toThrow('earlier release');
    await expect(Array.fromAsync(old.stream('new', 0, { method: 'items' }))).rejects.toThrow('earlier release');
  }
  expect((await present.call<Answer>('old', new Answer('there and back'))).text).toBe('there and back');
  open.resolve('still connected');
  expect(await waiting).toBe('still connected');
  const set = present.coordination.map('m').set('k', 'cut \ud83d', { timeoutMs: 2_000 });
  await expect(set).rejects.toMatchObject({ code: 'WRONG_VERSION' });
}, 120_000);

it.each(['old', 'present'] as const)(
  'both recognise an input in another order, with the %s validator',
  async (validator) => {
    const { old, present } = await bothVersions(validator);
    for (const [id, meshes] of Object.entries({ a: [old, present], b: [present, old] })) {
      for (const [at, mesh] of meshes.entries()) {
        const input = at === 0 ? { z: 1, y: 2, x: 3 } : { y: 2, z: 1, x: 3 };
        await mesh.coordination.tasks('q').add({ key: id, input });
        await mesh.workflows.start('w', input, { id });
      }
      const other = present.workflows.start('w', { z: 0 }, { id });
      await expect(other).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
    }
  },
  120_000,
);
