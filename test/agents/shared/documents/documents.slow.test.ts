import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { backupDataDir, restoreDataDir } from '../../../../src/admin.ts';
import { OrderedDocuments } from '../../../../src/agents/shared/documents/ordered-documents.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { createMesh, defineAgent, type Mesh, type OpenDocumentOptions } from '../../../../src/index.ts';
import { simulateMesh } from '../../../../src/testing.ts';
import { seeds } from '../../../simulation/seeds.ts';

afterEach(() => void vi.restoreAllMocks());

const durable = { durable: true };

async function write(mesh: Mesh, name: string, text: string, options?: OpenDocumentOptions): Promise<void> {
  await using doc = await mesh.documents.open(name, options);
  doc.getText().insert(doc.getText().length, text);
}

async function read(mesh: Mesh, name: string): Promise<string> {
  await using doc = await mesh.documents.open(name);
  return doc.getText().toString();
}

const host = (mesh: Mesh) =>
  mesh.agents.host(
    defineAgent({
      name: 'notes',
      idleMs: 1_000,
      // An action would keep the agent's record by itself.
      queries: { write: ({ id }, text: string) => write(mesh, id, text), read: ({ id }) => read(mesh, id) },
      retryQueries: ['read'],
    }),
  );
const namesAt = async (mesh: Mesh) => (await mesh.documents.list()).map(({ name }) => name);
const troubleOf = (mesh: Mesh) => mesh.health().findings.find(({ check }) => check === 'documents');

it('follows an agent whose node crashes, and keeps its record only if somebody wrote', async () => {
  await using sim = await simulateMesh({ nodes: 3 });
  const [a, b] = sim.nodes;
  await host(a).get('ada').write('Friday');
  sim.crash(a);
  const notes = host(b);
  expect([await notes.get('ada').read(), await notes.get('typo').read()]).toEqual(['Friday', '']);
  await sim.advance(5_000);
  expect(await Array.fromAsync(b.agents.all('notes'))).toMatchObject([{ key: 'ada', state: 'asleep' }]);
  expect(await namesAt(b)).toEqual(['notes/ada']);
});

it.each([
  ['agents.delete', 'notes/ada/draft', (mesh: Mesh) => mesh.agents.delete('notes/ada')],
  ['agents.deleteAll', 'notes/ada', (mesh: Mesh) => mesh.agents.deleteAll('notes', { prefix: 'a' })],
  ['documents.delete', 'x'.repeat(256), (mesh: Mesh) => mesh.documents.delete('x'.repeat(256))],
])('%s reaches open copies, and those of a node that was down', async (_, name, remove) => {
  await using sim = await simulateMesh({ nodes: 3 });
  const [a, b, c] = sim.nodes;
  await host(a).get('bob').write('stays');
  await a.agents.start('notes', { id: 'notes/ada' });
  await a.agents.stop('notes/ada');
  await write(c, name, 'secret');
  const open = await b.documents.open(name);
  expect(open.getText().toString()).toBe('secret');
  sim.crash(c);
  await remove(a);
  await sim.advance(5_000);
  await expect(open.saved()).rejects.toMatchObject({ code: 'STOPPED', data: { reason: 'deleted' } });
  await open.close();
  await using fresh = await a.documents.open(name);
  fresh.getText().insert(0, 'new');
  const back = await sim.restart(c);
  await sim.advance(5_000);
  expect([await back.documents.forget(name), await b.documents.forget(name)]).toEqual([false, false]);
  expect([await read(back, name), await read(back, 'notes/bob')]).toEqual(['new', 'stays']);
  expect(await namesAt(back)).toEqual([name, 'notes/bob'].sort());
});

it('spares the document of an agent whose key continues that of the deleted one', async () => {
  await using mesh = await createMesh();
  const notes = host(mesh);
  const keys = ['ada', 'ada/work', 'adam'];
  for (const key of keys) await notes.get(key).write(key);
  for (let page = 0; page < 30; page++) await write(mesh, `notes/ada/pages/${page}`, 'text');
  await mesh.agents.delete('notes/ada');
  const texts = await Promise.all([...keys, 'ada/pages/9'].map((key) => read(mesh, `notes/${key}`)));
  expect(texts).toEqual(['', 'ada/work', 'adam', '']);
});

it('works offline, and hands that in after a restart unless the agent was deleted', async () => {
  await using sim = await simulateMesh({ nodes: 3 });
  const [a, , c] = sim.nodes;
  sim.nodes.forEach(host);
  await write(c, 'notes/ada', 'on');
  sim.partition([c]);
  await sim.advance(20_000);
  const began = sim.now;
  await write(c, 'notes/ada', ' and off');
  await write(c, 'notes/bob', 'secret');
  expect((await c.documents.open('notes/unknown')).isSynced).toBe(false);
  expect(sim.now - began).toBeLessThan(4_000);
  await expect(c.documents.open('notes/ada', durable)).rejects.toMatchObject({ code: 'NO_QUORUM' });
  await a.agents.delete('notes/bob');
  sim.crash(c);
  sim.heal();
  const back = await sim.restart(c);
  await sim.advance(5_000);
  expect(await namesAt(back)).toEqual(['notes/ada']);
  sim.crash(back);
  expect([await read(a, 'notes/ada'), await read(a, 'notes/bob')]).toEqual(['on and off', '']);
});

it('keeps out what never reached the validators, from a node that was away for over a day', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [validator, away] = sim.nodes;
  const names = ['notes/ada/draft', 'notes/bob/draft', 'notes/cy/draft'];
  await host(validator).get('bob').write('known');
  host(away);
  sim.partition([away]);
  await sim.advance(20_000);
  for (const name of names) await write(away, name, 'offline');
  sim.crash(away);
  sim.heal();
  await validator.agents.delete('notes/ada');
  await validator.agents.deleteAll('notes', { prefix: 'b' });
  // A day without nodes costs no time.
  sim.crash(validator);
  await sim.advance(25 * 3_600_000);
  const again = await sim.restart(validator);
  await host(again).get('dee').read();
  await sim.advance(5_000);
  await sim.restart(away);
  await sim.advance(35_000);
  expect(await Promise.all(names.map((name) => read(again, name)))).toEqual(['', '', 'offline']);
});

it('sends the edit and not the document, and stores the document and not its history', async () => {
  await using mesh = await createMesh();
  await write(mesh, 'plan', 'x'.repeat(100_000), durable);
  const appends = vi.spyOn(OrderedDocuments.prototype, 'append');
  const reads = vi.spyOn(OrderedDocuments.prototype, 'read');
  await write(mesh, 'plan', 'y');
  expect(appends.mock.calls.map(([{ update }]) => update.length < 50)).toEqual([true]);
  expect(reads.mock.settledResults.flatMap(({ value }) => value.updates)).toEqual([]);
  const doc = await mesh.documents.open('plan');
  for (let turn = 0; turn < 1_500; turn++) {
    doc.getText().delete(100_000, doc.getText().length - 100_000);
    doc.getText().insert(100_000, String(turn).padEnd(turn < 1_000 ? 10 : 3_000));
    await doc.saved();
  }
  await doc.close();
  expect((await mesh.coordination.storage()).usedBytes).toBeLessThan(450_000);
  await mesh.documents.forget('plan');
  expect((await read(mesh, 'plan')).trim()).toBe(`${'x'.repeat(100_000)}1499`);
});

it('says so when the validators have no room', async () => {
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  await using mesh = await createMesh({ coordination: { quotaBytes: 1 << 20 }, logger });
  await expect(write(mesh, 'plan', 'x'.repeat(2 << 20), durable)).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  expect(troubleOf(mesh)?.advice).toContain("'plan' does not reach the validators");
});

it.each(seeds(3))('keeps all that writers have saved, when all of them are lost: seed %i', async (seed) => {
  await using sim = await simulateMesh({ nodes: 4, validators: 1, seed, loss: 0.02 });
  const [reader, ...writers] = sim.nodes;
  const rng = seededRng(seed);
  const saved: string[] = [];
  const edit = async (mesh: Mesh, index: number) => {
    const doc = await mesh.documents.open('plan', durable);
    const list = doc.getArray<string>();
    for (let turn = 0; turn < 10 * (index + 1); turn++) {
      list.insert(rng.below(list.length + 1), [`${index}.${turn}`]);
      doc.getMap('ballast').set('text', 'x'.repeat(rng.below(12_000)));
      await doc.saved();
      saved.push(`${index}.${turn}`);
      await sim.advance(rng.below(20));
    }
    list.push(['only with peers']);
    await sim.advance(20);
    sim.crash(mesh);
    await Promise.allSettled([doc.close()]);
  };
  await Promise.all(writers.map(edit));
  expect((await reader.documents.open('plan')).getArray().toArray()).toEqual(expect.arrayContaining(saved));
});

it('is in the backup of a validator that has no copy', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-documents-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const start = (name: string) =>
    createMesh({
      mode: 'cluster',
      discover: false,
      dataDir: join(folder, name),
      coordination: { validators: ['self'] },
    });
  const text = 'Friday '.repeat(10_000);
  {
    await using mesh = await start('first');
    await write(mesh, 'plan', text, durable);
    await mesh.documents.forget('plan');
    await backupDataDir(join(folder, 'first'), join(folder, 'backup'));
  }
  await restoreDataDir(join(folder, 'backup'), join(folder, 'second'), { validator: 'alone' });
  await using mesh = await start('second');
  expect(await read(mesh, 'plan')).toBe(text);
  await using joined = await createMesh({ mode: 'cluster', discover: false, bootstrap: mesh.status().addresses });
  await mesh.documents.forget('plan');
  expect(await read(joined, 'plan')).toBe(text);
});
