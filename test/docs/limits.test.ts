/** The sizes of docs/reference/limits.md are those at which a mesh refuses. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createMesh, type Mesh } from '../../src/index.ts';

const page = readFileSync(join(import.meta.dirname, '../../docs/reference/limits.md'), 'utf8');
type Store = (mesh: Mesh, value: string, key: string) => Promise<unknown>;

function sizeOf(row: string): string {
  const line = page.split('\n').find((one) => one.startsWith('- ') && one.toLowerCase().includes(row));
  if (line === undefined) throw new Error(`docs/reference/limits.md has no row '${row}'.`);
  return line.split('**')[1] ?? '';
}

const addTask: Store = (mesh, input) => mesh.coordination.tasks('jobs').add({ input });
const startRun: Store = (mesh, input) => mesh.workflows.start('job', input);
const setEntry: Store = (mesh, value, key) => mesh.coordination.map('m').set(key, value);

const values: Record<string, Store> = {
  'the input or result of a task': addTask,
  'the input of a run': startRun,
  'a map entry': setEntry,
  'a proposal': async (mesh, proposal) => {
    await mesh.registry.register('ada', () => undefined);
    return mesh.coordination.propose({ participants: ['ada'], proposal, rule: 'majority' });
  },
  'the state of an agent': (mesh, state) =>
    new Promise((resolve, reject) => {
      mesh.agents.define(
        'keeper',
        ({ save }) =>
          () =>
            save(state).then(resolve, reject),
      );
      mesh.agents
        .start('keeper', { id: 'ada' })
        .then(() => mesh.cast('ada', null))
        .catch(reject);
    }),
  'the input of an agent': (mesh, input) => mesh.agents.start('keeper', { input }),
  "a task's note": (mesh, answer) => mesh.coordination.tasks('jobs').answer('key', answer),
  'the value of a leader': (mesh, value) => mesh.coordination.election('e').campaign({ value }),
};

test.each(Object.entries(values))('the size of %s', async (row, store) => {
  const [size, unit] = sizeOf(row).split(' ');
  const limit = Number(size) * (unit === 'MiB' ? 1024 * 1024 : 1024);
  await using mesh = await createMesh();
  await expect(store(mesh, 'x'.repeat(limit), 'key')).rejects.toMatchObject({
    code: 'PAYLOAD_TOO_LARGE',
    data: { limit },
  });
});
