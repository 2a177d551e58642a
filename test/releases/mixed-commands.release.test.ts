/** The command line of one release answers questions through a node of the other, as during an upgrade. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { cli } from '../programs.ts';
import { lastRelease, releasedPackage } from './releases.ts';

const application = `export default async (mesh) => {
  await mesh.workflows.define('agent', async (flow) => {
    await flow.approve('tool', 'read');
    return (await flow.approve('tool', 'drop')).by;
  }).start(undefined, { id: 'r' });
  await mesh.workflows.start('nobodys', undefined, { id: 'lost' });
  const todo = mesh.coordination.tasks('todo');
  await todo.add({ key: 'a', input: 1 });
  void todo.work((task) => task.askHuman('Go on?'));
}`;

test.each(['node', 'command line'])('with the %s of the last release', { timeout: 600_000 }, async (released) => {
  const old = join(await releasedPackage(lastRelease), 'dist/cli/main.js');
  const [server, client] = released === 'node' ? [old, cli] : [cli, old];
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-'));
  const options = { cwd, env: { ...process.env, NO_COLOR: '1', QUORATE_RUNTIME_DIR: join(cwd, 'run') } };
  writeFileSync(join(cwd, 'app.mjs'), application);
  const up = 'up --data-dir data --validators self --load ./app.mjs'.split(' ');
  const node = spawn(process.execPath, [server, ...up], { ...options, stdio: ['ignore', 'ignore', 'inherit'] });
  const ended = once(node, 'close');
  onTestFinished(async () => {
    node.kill('SIGKILL');
    await ended;
    rmSync(cwd, { recursive: true, force: true });
  });
  const quorate = (line: string): string => {
    const { stdout, stderr } = spawnSync(process.execPath, [client, ...line.split(' ')], {
      ...options,
      encoding: 'utf8',
    });
    return stdout + stderr;
  };
  const says = (line: string, text: string) => expect.poll(() => quorate(line), { timeout: 60_000 }).toContain(text);
  const approval = (text: string): string => /quorate (workflows approve r [\w-]+)/.exec(text)?.[1] ?? 'none';

  await says('tasks questions', 'Go on?');
  await says('workflows show r', 'tool: "read"');
  const views = ['top', 'doctor', 'workflows', 'workflows show lost', 'tasks', 'tasks list todo'];
  for (const text of views.map(quorate)) {
    expect(text).toMatch(/lost|todo|Go on/);
    expect(text).not.toMatch(/undefined|NaN/);
  }
  expect(quorate('tasks answer todo a yes')).toBe('answered\n');
  expect(quorate('tasks add todo 2 --key b')).toBe('b\n');
  quorate('workflows approve r tool');
  await says('workflows show r', 'tool: "drop"');
  // The node refuses the name, and offers a command that the other command line understands.
  const told = quorate('workflows approve r tool');
  quorate(`${approval(told)} --by ada`);
  await says('workflows show r', 'done "ada"');
});
