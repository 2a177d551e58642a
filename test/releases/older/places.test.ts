/** What bfe389bf has put into folders that are chosen differently today. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { QuorateProcess } from '../../process/quorate-process.ts';
import { cli } from '../../programs.ts';
import { temporaryFolder } from '../folders.ts';
import { releasedPackage } from '../releases.ts';
import { root } from '../sources.ts';

test('meshes and zones open whole, whatever their names', { timeout: 600_000 }, async () => {
  const old = join(await releasedPackage('bfe389bf'), 'dist/index.js');
  using temporary = temporaryFolder();
  const names = [['Shop'], ['CON.'], ['..'], ['.'], ['..', 'Office'], ['shop', '..']];
  const count = async (library: string) => {
    const program = `const { createMesh } = await import(${JSON.stringify(pathToFileURL(library))});
      const seen = await Array.fromAsync(${JSON.stringify(names)}, async ([name, zone]) => {
        const mesh = await createMesh({ mode: zone ? 'hybrid' : 'cluster', mesh: name, zone, logLevel: 'error' });
        const counter = mesh.coordination.counter('n', zone && { scope: 'zone' });
        await counter.add(1);
        const found = { id: mesh.id, count: await counter.get() };
        await mesh.stop();
        return found;
      });
      console.log(JSON.stringify(seen));`;
    const env = { ...process.env, QUORATE_STATE_DIR: join(temporary.folder, 'state') };
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { env });
    return JSON.parse(stdout) as { id: string }[];
  };
  const before = await count(old);
  expect(existsSync(join(temporary.folder, 'node-1', 'node.key'))).toBe(true);
  expect(await count(join(root, 'src/index.ts'))).toEqual(before.map(({ id }) => ({ id, count: 2 })));
});

test.each(['node', 'command line'])('with TMPDIR, and the %s of bfe389bf', { timeout: 600_000 }, async (released) => {
  const old = join(await releasedPackage('bfe389bf'), 'dist/cli/main.js');
  const [server, client] = released === 'node' ? [old, cli] : [cli, old];
  using temporary = temporaryFolder();
  const env = { TMPDIR: temporary.folder, XDG_RUNTIME_DIR: undefined };
  const node = new QuorateProcess(['up', '--json'], '', env, server);
  onTestFinished(() => node.destroy());
  const { node: id } = await node.json({ event: 'ready' });
  const ask = async (program: string, more = {}) =>
    (await new QuorateProcess(['status', '--json', '--node', `${node.pid}`], '', { ...env, ...more }, program).ended)
      .out;
  expect(await ask(client)).toContain(id);
  if (server === cli) {
    // It is found once although it has two names, and also as a host of MCP servers would start the command.
    for (const more of [{}, { TMPDIR: undefined }]) expect(await ask(cli, more)).toContain(id);
  }
  node.kill('SIGINT');
  await node.ended;
  const left = readdirSync(temporary.folder, { recursive: true, encoding: 'utf8' });
  expect(left.filter((name) => name.endsWith('.sock'))).toEqual([]);
});
