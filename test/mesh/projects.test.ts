/** An unnamed mesh belongs to one project. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { MeshOptions } from '../../src/index.ts';
import { checkProject } from '../../src/node/check-project.ts';
import { findProject } from '../../src/storage/project.ts';
import { directory, node } from './mesh-nodes.ts';

let home: string;
beforeEach(async () => {
  home = await directory();
  vi.stubEnv('QUORATE_STATE_DIR', undefined);
  for (const variable of ['XDG_STATE_HOME', 'LOCALAPPDATA']) vi.stubEnv(variable, join(home, 'state'));
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

/** Makes this process one of the project in that folder. */
function enter(folder: string, name?: string): string {
  const path = join(home, folder);
  mkdirSync(path, { recursive: true });
  if (name !== undefined) writeFileSync(join(path, 'package.json'), JSON.stringify({ name }));
  vi.spyOn(process, 'cwd').mockReturnValue(path);
  return path;
}

async function count(options: MeshOptions = {}): Promise<number> {
  await using mesh = await node(options);
  return await mesh.coordination.counter('starts').add(1);
}

it('opens for its project through an upgrade, a deploy and a new name, and refuses another', async () => {
  enter('releases/1', 'shop');
  expect(await count()).toBe(1);
  rmSync(join(home, 'state/quorate/default/project')); // As earlier releases leave it.
  expect(await count()).toBe(2);
  enter('game', '@ada/game');
  await expect(count()).rejects.toThrow(/project in .*releases.1\. Add mesh: 'ada-game'/);
  expect(await count({ mesh: 'default' })).toBe(3);
  expect(await count({ dataDir: join(home, 'game/data') })).toBe(1);
  enter('releases/2', 'shop');
  expect(await count()).toBe(4);
  enter('releases/2', 'store');
  expect(await count()).toBe(5);
});

it('knows a project without a name by its folder, also after a move', async () => {
  const first = enter('shop');
  expect(await count()).toBe(1);
  enter('game');
  await expect(count()).rejects.toThrow("Add mesh: 'game'");
  renameSync(first, enter('moved'));
  expect(await count()).toBe(2);
});

it('keeps another project from joining its running nodes in any way', async () => {
  enter('shop', 'shop');
  const shop = await node();
  await checkProject();
  const dataDir = join(enter('game', 'game'), 'data');
  const ways: MeshOptions[] = [{}, { dataDir }, { mode: 'hybrid' }];
  for (const options of ways) await expect(node(options)).rejects.toThrow('needs a name');
  await expect(checkProject()).rejects.toThrow('needs a name');
  expect(shop.status().peers).toEqual([]);
});

it('finds the project of the program, or for a tool that of the current folder', () => {
  const [service, current] = [enter('service', 'service'), enter('python')];
  writeFileSync(join(current, 'pyproject.toml'), '[tool.x]\nname = "x"\n\n[project]\nversion = "1"\nname = "chat"\n');
  const tool = join(enter('service/node_modules/next', 'next'), 'cli.js');
  for (const file of [join(service, 'app.js'), tool]) writeFileSync(file, '');
  enter('python/tests');
  expect([findProject(join(service, 'app.js'))?.name, findProject(tool)?.name]).toEqual(['service', 'chat']);
});
