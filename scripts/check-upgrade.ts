/**
 * `npm run check:upgrade -- OLD NEW`: installs OLD in an empty project and fills a data directory. Then it installs NEW
 * and checks that it continues with that data. A version is anything that `npm install` accepts, such as
 * `quorate@latest` or the path of a tarball.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const versions = process.argv.slice(2).map((given) => (existsSync(given) ? resolve(given) : given));
if (versions.length !== 2) {
  console.error('Name two versions: npm run check:upgrade -- quorate@latest quorate-1.1.0.tgz');
  process.exit(2);
}

const program = `import assert from 'node:assert/strict';
import { createMesh } from 'quorate';

const mesh = await createMesh({ mode: 'cluster' });
const isOld = process.argv[2] === '0';
const { coordination } = mesh;
const [counter, map, tasks] = [coordination.counter('c'), coordination.map('m'), coordination.tasks('t')];
mesh.agents.define('keeper', ({ state, save }) => ({ get: () => state, set: (value) => save(value) }));
const workflow = mesh.workflows.define('w', async (flow) => {
  const by = await flow.step('first', () => (isOld ? 'old' : 'new'));
  await flow.approve('continue', null);
  return by;
});
const keeper = await mesh.agents.start('keeper', { id: 'keeper' });
const run = await workflow.start(null, { id: 'run' });
const barrier = await coordination.barrier({ id: 'b', participants: ['keeper', 'guest'], leaseMs: 600_000 });
const { token } = await coordination.lock('l');
if (isOld) {
  await map.set('node', { id: mesh.id, token });
  await tasks.add({ key: 'open', input: 7 });
  await keeper.set('saved');
  for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
  // The process ends while this waits.
  barrier.arrive({ as: 'guest', timeoutMs: 600_000 }).catch(() => undefined);
  // Enough for a checkpoint, and for commands after it.
  for (let count = 0; count < 1_000; count++) await counter.add(1);
} else {
  const { value: before } = await map.get('node');
  assert.equal(mesh.id, before.id);
  assert.ok(token > before.token);
  assert.equal(await counter.add(1), 1_001);
  assert.equal((await tasks.take()).input, 7);
  assert.equal(await keeper.get(), 'saved');
  assert.equal((await barrier.arrive({ as: 'keeper' })).arrived, 2);
  await run.approve('continue', { approved: true, by: 'ada' });
  assert.equal(await run.result(), 'old');
}
await mesh.stop();
`;

const cwd = mkdtempSync(join(tmpdir(), 'quorate-upgrade-'));
const env = { ...process.env, QUORATE_STATE_DIR: join(cwd, 'state') };
try {
  writeFileSync(join(cwd, 'package.json'), '{}');
  writeFileSync(join(cwd, 'program.mjs'), program);
  for (const [index, version] of versions.entries()) {
    execFileSync('npm', ['install', '--no-audit', '--no-fund', version], { cwd, stdio: 'inherit' });
    execFileSync(process.execPath, ['program.mjs', `${index}`], { cwd, env, stdio: 'inherit' });
  }
  console.log(
    'The new version has the identity, counter, map, tokens, task, barrier, agent state and workflow of the old one.',
  );
} finally {
  rmSync(cwd, { recursive: true, force: true });
}
