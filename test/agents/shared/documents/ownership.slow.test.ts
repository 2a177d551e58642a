/** Which documents go with a deleted agent. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createMesh, defineAgent, type Mesh } from '../../../../src/index.ts';
import { documentsIn } from '../../../../src/node/files/document-file.ts';

async function write(mesh: Mesh, ...names: string[]): Promise<void> {
  for (const name of names) {
    await using doc = await mesh.documents.open(name);
    doc.getText().insert(0, 'text');
  }
}

/** Returns those of the documents that have content. */
async function left(mesh: Mesh, ...names: string[]): Promise<string[]> {
  const found: string[] = [];
  for (const name of names) {
    await using doc = await mesh.documents.open(name);
    if (doc.getText().length > 0) found.push(name);
  }
  return found;
}

const host = (mesh: Mesh) => mesh.agents.host(defineAgent({ name: 'project', queries: { ping() {} } }));

it('leaves documents whose names only look like those of an agent', async () => {
  await using mesh = await createMesh();
  await host(mesh).start({ id: 'project/ada' });
  await mesh.agents.stop('project/ada');
  const others = ['notes', 'notes/monday', 'project/template'];
  await write(mesh, 'project/ada/plan', ...others);
  for (const id of ['notes', 'notes/monday', 'project']) expect(await mesh.agents.delete(id)).toBe(false);
  expect([await mesh.agents.deleteAll('notes'), await mesh.agents.deleteAll('project')]).toEqual([0, 1]);
  expect(await left(mesh, 'project/ada/plan', ...others)).toEqual(others);
});

it('takes those of a stopped agent with any id, and the unsent edits of an awake one', async () => {
  await using mesh = await createMesh();
  await mesh.agents.define('poet', () => ({ ping() {} })).start({ id: 'ada' });
  await write(mesh, 'ada/poem');
  await mesh.agents.stop('ada');
  await mesh.agents.delete('ada');
  await host(mesh).get('bob').ping();
  (await mesh.documents.open('project/bob')).getText().insert(0, 'text');
  await mesh.agents.deleteAll('project');
  expect(await left(mesh, 'ada/poem', 'project/bob')).toEqual([]);
});

it('leaves all with keepDocuments', async () => {
  await using mesh = await createMesh();
  const [projects, ids, keep] = [host(mesh), ['project/ada', 'project/bob'], { keepDocuments: true }];
  for (const id of ids) await projects.start({ id });
  await write(mesh, ...ids);
  expect([await mesh.agents.delete('project/ada', keep), await mesh.agents.deleteAll('project', keep)]).toEqual([
    true,
    1,
  ]);
  expect(await left(mesh, ...ids)).toEqual(ids);
});

it('never adopts a document that an earlier release has stored', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-documents-'));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  const start = () => createMesh({ mode: 'cluster', discover: false, dataDir, coordination: { validators: ['self'] } });
  const [old, fresh] = ['project/ada/old', 'project/ada/fresh'];
  {
    await using mesh = await start();
    await write(mesh, old, fresh);
  }
  // Earlier releases wrote the format, one part, and that part with its length.
  const name = Buffer.from(JSON.stringify(old));
  const store = await documentsIn(dataDir, console)!(false);
  const key = store.names('n/', 2).find((one) => Buffer.from(store.get(one)!).includes(name));
  store.put(key!, Uint8Array.of(1, 1, name.length, ...name));
  await store.flush();
  await store.close();

  await using mesh = await start();
  await host(mesh).start({ id: 'project/ada' });
  await write(mesh, old, fresh);
  await mesh.agents.delete('project/ada');
  expect(await left(mesh, old, fresh)).toEqual([old]);
  await mesh.documents.forget(old);
  expect(await left(mesh, old), 'The validators have no copy.').toEqual([]);
});
