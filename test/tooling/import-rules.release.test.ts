/** The import rules are worth something only if they fail; each is shown a violation of its own. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, posix } from 'node:path';
import { cruise, type ICruiseResult } from 'dependency-cruiser';
import extractDepcruiseConfig from 'dependency-cruiser/config-utl/extract-depcruise-config';
import { afterAll, describe, expect, it } from 'vitest';

const ruleSets = await Promise.all(
  ['.dependency-cruiser.mjs', '.dependency-cruiser-folders.mjs'].map((name) =>
    extractDepcruiseConfig(join(import.meta.dirname, '../..', name)),
  ),
);

const packages = ['yjs', 'libp2p', 'commander', 'valibot', 'vitest'];
const folders: string[] = [];
afterAll(() => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
});

/** Names of the rules broken by a project made of these files; `name` → what it imports. */
async function brokenRules(files: Record<string, readonly string[]>, keyword = 'import type'): Promise<string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-imports-'));
  folders.push(folder);
  const write = (name: string, text: string): void => {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  };
  write(
    'package.json',
    JSON.stringify({ name: 'planted', dependencies: Object.fromEntries(packages.map((one) => [one, '*'])) }),
  );
  for (const name of packages) {
    write(`node_modules/${name}/package.json`, JSON.stringify({ name, main: 'index.js' }));
    write(`node_modules/${name}/index.js`, 'exports.a = 1;');
  }
  for (const [name, imports] of Object.entries(files)) {
    write(
      name,
      `${imports.map((path, i) => `${keyword} * as i${i} from '${path}';`).join('\n')}\nexport type A = 1;\n`,
    );
  }
  const tops = [...new Set(Object.keys(files).map((name) => name.split('/')[0] as string))];
  const broken = new Set<string>();
  for (const rules of ruleSets) {
    // Only the compiler settings are left out: they name this project's folders.
    const { tsConfig: _, ...options } = rules.options ?? {};
    const { output } = await cruise(tops, { ...options, baseDir: folder, ruleSet: rules, validate: true });
    for (const { rule } of (output as ICruiseResult).summary.violations) broken.add(rule.name);
  }
  return [...broken].sort();
}

describe('import rules', () => {
  it('accept the layers as drawn', async () => {
    const files = {
      'src/base/leaf.ts': [],
      'src/crdt/feed.ts': ['../base/leaf.ts', 'yjs'],
      'src/p2p/network.ts': ['../base/leaf.ts', 'libp2p'],
      'src/protocols/registry/registry.ts': ['../../crdt/feed.ts', '../../p2p/network.ts'],
      'src/node/mesh.ts': ['../protocols/registry/registry.ts'],
      'src/control/server.ts': ['../node/mesh.ts'],
      'src/index.ts': ['./node/mesh.ts', './control/server.ts'],
      'src/cli/main.ts': ['../index.ts', '../control/server.ts', 'commander'],
    };
    expect(await brokenRules(files)).toEqual([]);
  });

  it('refuse a cycle, of types too', async () => {
    const files = { 'src/crdt/a.ts': ['./b.ts'], 'src/crdt/b.ts': ['./a.ts'] };
    expect(await brokenRules(files)).toEqual(['no-cycles']);
  });

  it('refuse folders that need each other', async () => {
    const files = {
      'src/protocols/replication/a/one.ts': ['../b/one.ts'],
      'src/protocols/replication/a/two.ts': [],
      'src/protocols/replication/b/one.ts': [],
      'src/protocols/replication/b/two.ts': ['../a/two.ts'],
    };
    expect(await brokenRules(files)).toEqual(['no-cycles-of-folders']);
  });

  it.each([
    ['leaves-know-nobody', 'src/base/leaf.ts', '../crdt/other.ts', 'src/crdt/other.ts'],
    ['leaves-know-nobody', 'src/base/leaf.ts', '../node/mesh.ts', 'src/node/mesh.ts'],
    ['only-entries-at-the-top', 'src/cli/a.ts', '../loose.ts', 'src/loose.ts'],
    ['storage-keeps-bytes', 'src/storage/a.ts', '../crdt/other.ts', 'src/crdt/other.ts'],
    ['p2p-moves-bytes', 'src/p2p/a.ts', '../storage/other.ts', 'src/storage/other.ts'],
    ['protocols-know-no-faces', 'src/protocols/replication/a.ts', '../../agents/a.ts', 'src/agents/a.ts'],
    ['work-knows-no-agents', 'src/work/a.ts', '../agents/a.ts', 'src/agents/a.ts'],
    ['store-has-one-interface', 'src/work/a.ts', '../protocols/store/x/a.ts', 'src/protocols/store/x/a.ts'],
    [
      'agents-use-public-coordination',
      'src/agents/a.ts',
      '../protocols/coordination/a.ts',
      'src/protocols/coordination/a.ts',
    ],
    ['agents-stand-on-protocols', 'src/agents/a.ts', '../node/a.ts', 'src/node/a.ts'],
    ['migrations-stand-on-agents', 'src/migrate/a.ts', '../node/a.ts', 'src/node/a.ts'],
    ['integrations-know-no-commands', 'src/integrations/a.ts', '../cli/a.ts', 'src/cli/a.ts'],
    ['faces-use-the-public-api', 'src/integrations/a.ts', '../node/a.ts', 'src/node/a.ts'],
    ['crdt-is-pure', 'src/crdt/a.ts', '../p2p/other.ts', 'src/p2p/other.ts'],
    ['p2p-moves-bytes', 'src/p2p/a.ts', '../crdt/other.ts', 'src/crdt/other.ts'],
    ['p2p-moves-bytes', 'src/p2p/a.ts', '../protocols/replication/x.ts', 'src/protocols/replication/x.ts'],
    ['protocols-know-no-faces', 'src/protocols/replication/a.ts', '../../node/mesh.ts', 'src/node/mesh.ts'],
    ['protocols-in-order', 'src/protocols/messaging/a.ts', '../variables/a.ts', 'src/protocols/variables/a.ts'],
    ['protocols-in-order', 'src/protocols/membership/a.ts', '../sharing/a.ts', 'src/protocols/sharing/a.ts'],
    ['pbft-core-is-pure', 'src/protocols/pbft/a.ts', '../../p2p/other.ts', 'src/p2p/other.ts'],
    ['pbft-core-is-pure', 'src/protocols/pbft/a.ts', '../replication/x.ts', 'src/protocols/replication/x.ts'],
    ['run-core-is-pure', 'src/work/workflows/run/core/a.ts', '../jobs.ts', 'src/work/workflows/run/jobs.ts'],
    ['run-core-is-pure', 'src/work/workflows/run/core/a.ts', '../../../../base/runtime/a.ts', 'src/base/runtime/a.ts'],
    ['mesh-knows-no-faces', 'src/node/mesh.ts', '../control/a.ts', 'src/control/a.ts'],
    ['faces-use-the-public-api', 'src/cli/a.ts', '../protocols/replication/x.ts', 'src/protocols/replication/x.ts'],
    ['control-attaches-to-a-mesh', 'src/control/a.ts', '../p2p/a.ts', 'src/p2p/a.ts'],
    ['examples-use-the-package', 'examples/a.ts', '../src/node/mesh.ts', 'src/node/mesh.ts'],
    ['browser-takes-places', 'src/crdt/a.ts', '../browser/a.ts', 'src/browser/a.ts'],
    ['page-shows-the-overview', 'src/page/a.ts', '../control/a.ts', 'src/control/a.ts'],
    ['sources-ship-alone', 'src/a.ts', '../bench/a.ts', 'bench/a.ts'],
  ])('%s: %s may not import %s', async (name, from, to, target) => {
    expect(await brokenRules({ [from]: [to], [target]: [] })).toEqual([name]);
  });

  const brokenBy = (from: string, to: string): Promise<string[]> =>
    brokenRules({ [`src/${from}.ts`]: [`./${posix.relative(dirname(from), to)}.ts`], [`src/${to}.ts`]: [] });

  it.each([
    ['agents', 'shared/a', 'api/a'],
    ['agents', 'durable/a', 'shared/a'],
    ['agents', 'supervised/a', 'shared/a'],
    ['agents', 'teams/a', 'durable/a'],
    ['agents', 'a', 'teams/a'],
    ['agents/shared', 'instance/a', 'states/a'],
    ['agents/durable', 'sleep/a', 'calls/a'],
    ['agents/supervised', 'runs/a', 'specs/a'],
    ['work/workflows', 'worker/a', 'run/a'],
    ['work/workflows', 'run/a', 'journal/rows/a'],
    ['work/workflows', 'run/a', 'failures'],
  ])('in %s, put %s above %s', async (folder, high, low) => {
    expect(await brokenBy(`${folder}/${high}`, `${folder}/${low}`)).toEqual([]);
    expect(await brokenBy(`${folder}/${low}`, `${folder}/${high}`)).toEqual([`${posix.basename(folder)}-in-order`]);
  });

  it.each([
    ...['base', 'protocols/store', 'work', 'agents', 'migrate', 'node', 'control', 'integrations'].map((layer) => [
      'core-knows-no-feature',
      `${layer}/a`,
      'features/any/api/a',
    ]),
    ['faces-use-no-feature-internals', 'cli/a', 'features/any/node/a'],
    ['lists-are-handed-down', 'work/a', 'features/waits'],
    ['features-in-order', 'features/messages/a', 'features/rounds/a'],
    ['features-in-order', 'features/rounds/a', 'features/links/a'],
    ['features-know-no-faces', 'features/any/node/a', 'control/a'],
    ['control-attaches-to-a-mesh', 'features/any/control/a', 'work/a'],
    ['validators-know-no-node', 'features/any/validator/a', 'node/a'],
  ])('%s: %s may not import %s', async (name, from, to) => expect(await brokenBy(from, to)).toEqual([name]));

  it('let the node list a feature that builds on it', async () => {
    const files = {
      'src/node/service.ts': [],
      'src/features/any/service.ts': ['../../node/service.ts'],
      'src/features/services.ts': ['./any/service.ts'],
      'src/node/services.ts': ['../features/services.ts'],
    };
    expect(await brokenRules(files)).toEqual([]);
  });

  it('keep durable and supervised agents apart', async () => {
    expect(await brokenBy('agents/durable/a', 'agents/supervised/a')).toEqual(['agents-in-order']);
    expect(await brokenBy('agents/supervised/a', 'agents/durable/a')).toEqual(['agents-in-order']);
  });

  it.each(['protocols', 'work/workflows', 'agents', 'agents/shared', 'agents/durable', 'agents/supervised'])(
    'refuse a folder that has no place in the order of %s',
    async (folder) => expect(await brokenBy('node/a', `${folder}/new/a`)).toEqual(['parts-are-listed']),
  );

  it('let the client import types of the mesh, and no code', async () => {
    const files = { 'src/client/a.ts': ['../agents/a.ts'], 'src/agents/a.ts': [] };
    expect([await brokenRules(files), await brokenRules(files, 'import')]).toEqual([[], ['client-stays-light']]);
  });

  it.each([
    ['libp2p-only-in-p2p', 'src/protocols/a.ts', 'libp2p'],
    ['yjs-only-in-crdt', 'src/p2p/a.ts', 'yjs'],
    ['arguments-only-in-cli', 'src/node/mesh.ts', 'commander'],
    ['public-types-stand-alone', 'src/protocols/coordination/primitives/proposals/proposals.ts', 'valibot'],
    ['no-tools-at-run-time', 'src/node/mesh.ts', 'vitest'],
    ['everything-resolves', 'src/node/mesh.ts', './nowhere.ts'],
  ])('%s: %s may not import %s', async (name, from, to) => {
    expect(await brokenRules({ [from]: [to] })).toEqual([name]);
  });
});
