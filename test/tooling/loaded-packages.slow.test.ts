/** Parts load on demand. One static import in a shared chunk of the build would load its package for everybody. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { buildPackageIn, packagesByName } from '../../scripts/build.ts';
import { createMesh } from '../../src/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-loaded-'));
const cli = join(folder, 'dist/cli/main.js');
const env = { ...process.env, QUORATE_STATE_DIR: '', QUORATE_RUNTIME_DIR: join(folder, 'run') };
const recorder = `const urls = [];
require('node:module').registerHooks({ load: (url, context, next) => (urls.push(url), next(url, context)) });
process.on('exit', () => require('node:fs').writeFileSync('loaded.json', JSON.stringify(urls)));`;

beforeAll(async () => {
  await buildPackageIn(folder);
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest));
  mkdirSync(env.QUORATE_RUNTIME_DIR, { mode: 0o700 });
  writeFileSync(join(folder, 'recorder.cjs'), recorder);
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const loadedUrls = (): string[] => JSON.parse(readFileSync(join(folder, 'loaded.json'), 'utf8'));

async function packagesOf(...args: string[]): Promise<string[]> {
  await promisify(execFile)(process.execPath, ['--require', './recorder.cjs', ...args], { cwd: folder, env });
  const urls = loadedUrls();
  return [...new Set(urls.flatMap((url) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(url)?.[1] ?? []))].sort();
}

const program = (entry: string, body: string): string[] => [
  ...['--input-type=module', '--eval'],
  `import * as quorate from './dist/${entry}.js'; ${body}`,
];
const onlyOnDemand =
  /libp2p|^@(modelcontextprotocol|opentelemetry|peculiar|a2a-js|langchain|openai)|^(ai|ws|zod|croner|it-pipe|y-protocols)$/;

it('a mesh of one process loads no libp2p, and nothing of other features that it does not use', async () => {
  const body = `const mesh = await quorate.createMesh();
    await mesh.registry.register('echo', (text) => text);
    await mesh.call('echo', 'hello');
    await mesh.coordination.counter('calls').add(1);
    await mesh.stop();`;
  const packages = await packagesOf(...program('index', body));
  expect(packages).toContain('valibot');
  expect(packages).not.toContain('@multiformats/multiaddr');
  // Each file costs about a millisecond at every start.
  expect(loadedUrls().filter((url) => url.startsWith('file:')).length).toBeLessThan(60);
  expect(packages.filter((name) => onlyOnDemand.test(name))).toEqual([]);
});

it.each(['admin', 'certificates', 'testing'])('quorate/%s loads none of that either', async (entry) => {
  expect((await packagesOf(...program(entry, ''))).filter((name) => onlyOnDemand.test(name))).toEqual([]);
});

it('a node of a cluster loads libp2p, and neither MCP nor OpenTelemetry', async () => {
  const body = `await (await quorate.createMesh({ mode: 'cluster', listen: ['/ip4/127.0.0.1/tcp/0'] })).stop();`;
  const packages = await packagesOf(...program('index', body));
  expect(packages).toContain('libp2p');
  expect(packages.filter((name) => /^@modelcontextprotocol|^@opentelemetry|^zod$/.test(name))).toEqual([]);
});

it('the only device of a linked site loads Noise, and neither gossip nor TLS', async () => {
  await using hub = await createMesh({
    mode: 'cluster',
    discover: false,
    coordination: { validators: ['self'] },
    dataDir: join(folder, 'hub'),
    acceptLinks: ['127.0.0.1:0'],
  });
  const options = { link: await hub.links.invite('shop', { grant: {} }), dataDir: join(folder, 'shop') };
  const body = `const mesh = await quorate.createMesh(${JSON.stringify(options)});
    await mesh.links.key();
    await mesh.stop();`;
  const packages = await packagesOf(...program('index', body));
  expect(packages).toContain('@libp2p/noise');
  expect(packages.filter((name) => /^libp2p$|gossipsub|tls|websockets/.test(name))).toEqual([]);
});

it('TLS is not loaded with the network, but soon after the start, although no peer has come', async () => {
  const start = `const mesh = await quorate.createMesh({ mode: 'cluster', listen: ['/ip4/127.0.0.1/tcp/0'] });`;
  const network = `import { Libp2pNetwork } from '${new URL('../../src/p2p/libp2p/network.ts', import.meta.url)}';`;
  const idle = `await new Promise((resolve) => setTimeout(resolve, 1_500)); await mesh.stop();`;
  expect(await packagesOf(...program('index', `${start} ${idle}`))).toContain('@libp2p/tls');
  expect(await packagesOf('--input-type=module', '--eval', network)).not.toContain('@libp2p/tls');
});

it("under Yarn's Plug'n'Play, which cannot load TLS, two nodes connect without it", async () => {
  const body = `process.versions.pnp = '3';
    const options = { mode: 'cluster', discover: false, listen: ['/ip4/127.0.0.1/tcp/0'] };
    await using first = await quorate.createMesh(options);
    await using second = await quorate.createMesh(options);
    await second.libp2p.dial(first.libp2p.getMultiaddrs());`;
  const packages = await packagesOf(...program('index', body));
  expect(packages).toContain('@libp2p/noise');
  expect(packages).not.toContain('@libp2p/tls');
});

async function printedByCommonJs(source: string): Promise<string> {
  const args = ['--input-type=commonjs', '--eval', source];
  return (await promisify(execFile)(process.execPath, args, { cwd: folder, env })).stdout;
}

it('`require` gets the same copy as `import`, through a file that tsx does not compile', async () => {
  const entries = Object.keys(manifest.exports)
    .filter((entry) => !entry.endsWith('.json'))
    .map((entry) => entry.replace('.', 'quorate'));
  const source = `const { extname } = require('node:path');
    const compiled = ${JSON.stringify(entries)}.filter((entry) => extname(require.resolve(entry)) !== '');
    const { createMesh } = require('quorate');
    import('quorate').then((imported) => console.log(compiled, imported.createMesh === createMesh));`;
  expect(await printedByCommonJs(source)).toBe('[] true\n');
});

it('a document takes the updates and the types of a Yjs that the application has required', async () => {
  const source = `const Y = require('yjs');
    require('quorate').createMesh().then(async (mesh) => {
      const own = new Y.Doc();
      own.getText('title').insert(0, 'Plan');
      const first = await mesh.documents.open('plan', { durable: true });
      Y.applyUpdate(first, Y.encodeStateAsUpdate(own));
      first.getMap('parts').set('goal', new Y.Text('Ship'));
      await first.saved();
      const second = await mesh.documents.open('plan', { durable: true });
      console.log(String(second.getText('title')), second.getMap('parts').get('goal') instanceof Y.Text);
      await mesh.stop();
    });`;
  expect(await printedByCommonJs(source)).toBe('Plan true\n');
});

it('commands that only ask a node load three packages', async () => {
  const node = spawn(process.execPath, [cli, 'up', '--listen', '127.0.0.1:0'], { env, stdio: 'ignore' });
  const ended = once(node, 'exit');
  onTestFinished(async () => {
    node.kill('SIGKILL');
    await ended;
  });
  const few = ['commander', 'multiformats', 'valibot'];
  expect(await packagesOf(cli, '--help')).toEqual(few);
  // `status` fails until the node is there.
  const status = () => packagesOf(cli, 'status').catch((error) => (node.exitCode === null ? undefined : error));
  await expect.poll(status, { interval: 500 }).toBeDefined();
  for (const command of ['status', 'agents']) expect(await packagesOf(cli, command)).toEqual(few);
});

it('`quorate up` changes a flag of V8, and the start of its mesh does not', async () => {
  // The tag is a hash of the flags.
  const module = `import { cachedDataVersionTag as tag } from 'node:v8';
    const first = tag();
    export default () => {
      console.error(tag() === first);
      setImmediate(() => (console.error(tag() === first), process.exit()));
    };`;
  writeFileSync(join(folder, 'flags.js'), module);
  const args = [cli, 'up', '--listen', '127.0.0.1:0', '--no-control', '--load', 'flags.js'];
  expect((await promisify(execFile)(process.execPath, args, { cwd: folder, env })).stderr).toBe('true\nfalse\n');
});

it('the build refuses a package that users would not have', async () => {
  const importing = (name: string) =>
    build({
      stdin: { contents: `import '${name}';` },
      bundle: true,
      write: false,
      plugins: [packagesByName],
      logLevel: 'silent',
    });
  await importing('@noble/hashes/sha2.js');
  for (const name of ['fast-check', 'yjs-of-others']) {
    await expect(importing(name)).rejects.toThrow(`Users would not have ${name}.`);
  }
});
