/**
 * Builds and packs the package, and checks it as users get it. publint checks the manifest, and arethetypeswrong the
 * types. Then npm installs the tarball in an application, with the versions that it would choose for a user. Programs
 * there import and require every entry point, compile against the types, and are bundled into one file. On an older
 * Node.js they get a clear error. Last, npm installs the package from git, into a project and globally. `--brief`
 * leaves out the slowest steps: the installs from git, arethetypeswrong, and the install of all frameworks.
 */

import { execFileSync, execSync, spawnSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import manifest from '../package.json' with { type: 'json' };
import { currentCommit } from '../src/base/commit.ts';
import { oldestNode } from '../src/base/runtimes.ts';
import { describeVersion, formats } from '../src/base/version.ts';
import { optionalPackages } from '../src/cli/optional-packages.ts';
import { withoutSlowness } from '../test/slowness.ts';
import { unreachedDeclarations } from './declarations.ts';

const root = join(import.meta.dirname, '..');
const isBrief = process.argv.includes('--brief');
const PATH = `${join(root, 'node_modules/.bin')}${delimiter}${process.env['PATH'] ?? ''}`;
const env = { ...process.env, PATH, QUORATE_STATE_DIR: '' };
const run = (program: string, args: readonly string[], cwd = root): string =>
  execFileSync(program, args, { cwd, env, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] });

/** Runs a step; what the program printed is shown only when it failed. */
function step(what: string, act: () => void): void {
  try {
    act();
    console.log(`  ✓ ${what}`);
  } catch (error) {
    const printed = error instanceof Error && 'stdout' in error ? String(error.stdout) : '';
    console.error(`  ✗ ${what}\n${printed}\n${error instanceof Error ? error.message : error}`);
    process.exit(1);
  }
}

function expectVersion(printed: string, commit: string | undefined): void {
  const expected = describeVersion({ version: manifest.version, commit, formats });
  if (printed.trim() !== expected) throw new Error(`quorate --version says ${printed.trim()}, not ${expected}`);
}

const folder = mkdtempSync(join(tmpdir(), 'quorate-package-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
let tarball = '';

// Under `npm run test:all` the build exists, and other checks are using it.
if (process.env['QUORATE_TEST_BUILD'] !== '1') step('builds', () => void run('node', ['scripts/build.ts']));
/** Returns the path of a tarball of the package in `from`. */
function pack(from: string): string {
  const packed = run('npm', ['pack', '--ignore-scripts', '--json', '--pack-destination', folder], from);
  const [{ filename }] = JSON.parse(packed) as [{ filename: string }];
  return join(folder, filename);
}
step('packs', () => {
  tarball = pack(root);
});
step('publint', () => void run('publint', ['--strict', tarball]));
if (!isBrief) step('arethetypeswrong', () => void run('attw', [tarball, '--profile', 'esm-only', '--no-emoji']));

/** Returns a tarball of libp2p with a change, such as a fix that a user cannot wait for. */
function patchedLibp2p(): string {
  const copy = join(folder, 'patched');
  cpSync(join(root, 'node_modules/libp2p'), copy, { recursive: true });
  appendFileSync(join(copy, 'dist/src/index.js'), '\nglobalThis.isPatched = true;\n');
  return pack(copy);
}

const optionalPeers = Object.keys(manifest.peerDependenciesMeta);
const frameworks = optionalPeers.filter((name) => !(name in optionalPackages));
/** The packages that Quorate shares with the application, each in the lowest version that it accepts. */
const shared = Object.entries(manifest.peerDependencies)
  .filter(([name]) => !optionalPeers.includes(name))
  .map(([name, range]) => [name, range.slice(1)] as const);
const quorate = ['--no', '--', 'quorate'];

step('installs in an application without a conflict, and its command answers', () => {
  const { '@types/node': types } = manifest.devDependencies;
  const dependencies = { quorate: `file:${tarball}`, '@types/node': types, ...Object.fromEntries(shared) };
  const overrides = { libp2p: `file:${patchedLibp2p()}` };
  const application = { name: 'application', version: '9.9.9', dependencies, overrides };
  writeFileSync(join(folder, 'package.json'), JSON.stringify(application));
  run(
    'npm',
    ['install', '--strict-peer-deps', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'],
    folder,
  );
  expectVersion(run('npx', [...quorate, '--version'], folder), currentCommit());
});

const installed = join(folder, 'node_modules', 'quorate');
/** The files of the package, without the packages that npm has put inside it. */
const filesOf = (path: string): string[] =>
  readdirSync(path, { recursive: true, encoding: 'utf8' }).filter((file) => !file.startsWith('node_modules'));

step('`npm ls` shows the packages, as does the lock file that `npm audit` reads, and dist has no copy of them', () => {
  const listed = JSON.parse(run('npm', ['ls', '--all', '--json'], folder)).dependencies.quorate.dependencies;
  const locked = Object.keys(JSON.parse(readFileSync(join(folder, 'package-lock.json'), 'utf8')).packages);
  for (const name of ['libp2p', '@libp2p/gossipsub', 'yjs', ...Object.keys(manifest.dependencies)]) {
    const isLocked = locked.some((path) => path.endsWith(`node_modules/${name}`));
    if (listed[name]?.version === undefined || !isLocked) throw new Error(`${name} is missing`);
  }
  // esbuild begins the code of each source file with a comment that names it.
  const sources = filesOf(installed)
    .filter((file) => /^dist\/(for-bundlers\/)?[^/]+\.js$/.test(file))
    .flatMap((file) => readFileSync(join(installed, file), 'utf8').match(/^\/\/ \S+\.[cm]?[jt]s$/gm) ?? []);
  const copied = sources.find((source) => source.includes('node_modules'));
  if (sources.length === 0 || copied !== undefined) throw new Error(`The build names ${copied ?? 'no sources'}`);
});

const maxInstalledMB = 85;

/** Checks what npm has installed for Quorate in `home`. The types of Node.js belong to the application. */
function expectLean(home: string): void {
  const modules = join(home, 'node_modules');
  const paths = readdirSync(modules, { recursive: true, encoding: 'utf8' }).filter(
    (path) => !/^(@types\/node|undici-types)(\/|$)/.test(path),
  );
  const packages = paths.flatMap((path) => /(?:^|node_modules\/)((?:@[^/]+\/)?[^/@.][^/]*)$/.exec(path)?.[1] ?? []);
  const unwanted = [
    ...packages.filter((name) => name === 'zod' || optionalPeers.includes(name)),
    ...filesOf(join(modules, 'quorate')).filter((file) => file === 'src' || file.endsWith('.map')),
  ];
  if (unwanted.length > 0) throw new Error(`No device needs ${unwanted.join(', ')}`);
  const entries = paths.map((path) => lstatSync(join(modules, path)));
  const files = entries.filter((entry) => entry.isFile());
  const megabytes = files.reduce((sum, { size }) => sum + size, 0) / 1e6;
  const onDisk = entries.reduce((sum, { blocks }) => sum + blocks * 512, 0) / 1e6;
  console.log(
    `    ${packages.length} packages, ${files.length} files, ${megabytes.toFixed(1)} MB (${onDisk.toFixed(1)} MB on disk)`,
  );
  if (megabytes > maxInstalledMB) throw new Error(`That is more than ${maxInstalledMB} MB.`);
}
step(`takes at most ${maxInstalledMB} MB, and has no sources, source maps or optional peers`, () => expectLean(folder));

step('carries a notice for each bundled package, and for the parts of the solver', () => {
  const read = (file: string): string => readFileSync(join(folder, 'node_modules/quorate/dist', file), 'utf8');
  const { components } = JSON.parse(read('sbom.cdx.json')) as { components: { name: string; version: string }[] };
  const wanted = {
    'LICENSES.txt': [...components.map(({ name, version }) => `${name} ${version} (`), 'preact ', 'cuPDLP-C (MIT)'],
    'browser/LICENSES.txt': ['libp2p ', 'yjs ', '// Copyright (c) 2018 base-x contributors'],
  };
  for (const [file, lines] of Object.entries(wanted)) {
    const missing = lines.filter((line) => !read(file).includes(`\n${line}`));
    if (missing.length > 0) throw new Error(`dist/${file} lacks: ${missing.join(', ')}`);
  }
});

step('has only the declarations that an entry point reaches', () => {
  const [unreached] = unreachedDeclarations(installed);
  if (unreached !== undefined) throw new Error(`No entry point reaches ${unreached}`);
});

/** These files export schemas beside their public types. */
const withSchemas = ['dist/integrations/http/options.d.ts', 'dist/storage/encryption/keys.d.ts'];
step('no further declaration imports valibot', () => {
  for (const file of filesOf(installed).filter((name) => name.endsWith('.d.ts') && !withSchemas.includes(name))) {
    if (/['"]valibot['"]/.test(readFileSync(join(installed, file), 'utf8')))
      throw new Error(`${file} imports valibot. Find the public type that leads there with \`tsc --explainFiles\`.`);
  }
});

/** Runs a program in an application. Warnings are a fault too: a user can do nothing about them. */
function expectOutput(expected: string | undefined, args: readonly string[], home = folder): void {
  const how = { cwd: home, env: { ...env, QUORATE_STATE_DIR: join(home, 'state') }, timeout: 120_000 };
  const { status, stdout, stderr } = spawnSync('node', args, { ...how, encoding: 'utf8' });
  if (status !== 0 || withoutSlowness(stderr) !== '' || stdout !== (expected ?? stdout))
    throw new Error(`It ended with ${status}, and printed: ${stdout}${stderr}`);
}
const withMesh = (body: string): string[] => [
  ...['--input-type=module', '--eval'],
  `import { createMesh } from 'quorate';
  const mesh = await createMesh({ mode: 'cluster', mesh: 'check', dataDir: 'data' });
  ${body}
  await mesh.stop();`,
];

step('an entry in `overrides` replaces the libp2p that a mesh runs', () => {
  expectOutput('true\n', withMesh('console.log(globalThis.isPatched);'));
});

step(`uses the application's ${shared.map((one) => one.join(' ')).join(' and ')}`, () => {
  for (const [name, version] of shared) {
    const found = JSON.parse(run('npm', ['query', `#quorate > [name="${name}"]`], folder));
    if (found.length !== 1 || found[0].version !== version) throw new Error(`It has ${name} ${found[0]?.version}`);
  }
  const isShared = `(await mesh.documents.open('plan')) instanceof (await import('yjs')).Doc`;
  expectOutput('true\n', withMesh(`console.log(${isShared});`));
  const metrics = `const { spawn } = require('node:child_process');
  const flags = ['--listen', '127.0.0.1:0', '--metrics', '127.0.0.1:0'];
  const node = spawn('node', ['node_modules/.bin/quorate', 'up', '--mesh', 'metrics', ...flags]);
  require('node:readline').createInterface(node.stdout).on('line', async (line) => {
    const [url] = /http:\\S+\\/metrics/.exec(line) ?? [];
    if (url === undefined) return;
    console.log((await (await fetch(url)).text()).includes('quorate_members'));
    node.kill();
  });`;
  expectOutput('true\n', ['--eval', metrics]);
});

/** Runs a command that lacks a package, and then the line that its error gives. */
function addPackageFor(program: string, args: readonly string[], cwd: string, more: NodeJS.ProcessEnv = {}): void {
  const { status, stderr } = spawnSync(program, args, { cwd, env, input: '', encoding: 'utf8' });
  const [line] = /npm install .*/.exec(stderr) ?? [];
  if (status === 0 || line === undefined) throw new Error(`It ended with ${status}, and said: ${stderr}`);
  execSync(`${line} --prefer-offline --no-audit --no-fund`, { cwd, env: { ...env, ...more }, stdio: 'pipe' });
}

function expectTools(program: string, cwd: string, more: NodeJS.ProcessEnv = {}): void {
  addPackageFor(program, ['mcp'], cwd, more);
  const clientInfo = { name: 'check', version: '1' };
  const asked = [
    { id: 0, method: 'initialize', params: { protocolVersion: '2025-11-25', capabilities: {}, clientInfo } },
    { id: 1, method: 'tools/list' },
  ];
  const input = asked.map((one) => `${JSON.stringify({ jsonrpc: '2.0', ...one })}\n`).join('');
  const told = execFileSync(program, ['mcp'], { cwd, env, input, encoding: 'utf8' });
  if (!told.includes('claim_files')) throw new Error(`It told: ${told}`);
}

const command = join(folder, 'node_modules/.bin/quorate');
step('`quorate mcp` names the package to add, and then tells a coding agent its tools', () => {
  expectTools(command, folder);
});

step('`--load` asks for a compiler only if the module has decorators', () => {
  // Each ends the command before it starts a node. Node.js cannot run an enum.
  const end = 'enum Code { Loaded = 7 }\nprocess.exit(Code.Loaded);';
  writeFileSync(join(folder, 'plain.mts'), `const text = 'Ask @ada';\n${end}`);
  writeFileSync(join(folder, 'decorated.mts'), `const mark = () => {};\n@mark class Team {}\n${end}`);
  const expectLoaded = (file: string): void => {
    const { status, stderr } = spawnSync(command, ['up', '--load', file], { cwd: folder, env, encoding: 'utf8' });
    if (status !== 7) throw new Error(`${file} ended with ${status}: ${stderr}`);
  };
  expectLoaded('plain.mts');
  addPackageFor(command, ['up', '--load', 'decorated.mts'], folder);
  expectLoaded('decorated.mts');
});

step('the documents in it link only to files in it, and to the sources of the repository', () => {
  for (const document of filesOf(installed).filter((file) => file.endsWith('.md') || file === 'llms.txt')) {
    const text = readFileSync(join(installed, document), 'utf8');
    for (const [, target = ''] of text.matchAll(/\]\((?!https?:)([^)#\s]+)/g)) {
      const path = join(dirname(document), target);
      if (!existsSync(join(path.startsWith('src/') ? root : installed, path)))
        throw new Error(`${document} links to ${target}`);
    }
  }
});

const allEntries = Object.keys(manifest.exports).filter((entry) => !entry.endsWith('.json'));
/** The entry points that need a framework say so in their first comment. */
const frameworkOf = (entry: string): string | undefined =>
  /Needs[\s*]+the[\s*]+packages?[\s*]+`([^`]+)`/.exec(
    readFileSync(join(root, `src/${entry.slice(2) || 'index'}.ts`), 'utf8'),
  )?.[1];
const entries = allEntries.filter((entry) => frameworkOf(entry) === undefined);
const integrations = allEntries.filter((entry) => !entries.includes(entry)).map((entry) => entry.slice(2));
const linesOf = (line: (name: string, entry: string) => string): string =>
  entries.map((entry, i) => `${line(`e${i}`, `quorate${entry.slice(1)}`)}\n`).join('');
const check = `for (const e of [${entries.map((_, i) => `e${i}`)}]) if (Object.keys(e).length === 0) process.exit(1);\n`;
const imports = linesOf((name, entry) => `import * as ${name} from '${entry}';`) + check;
/** `require` and `import` must give the same classes. */
const requires = `${linesOf((name, entry) => `const ${name} = require('${entry}');`)}${check}
import('quorate').then(({ QuorateError }) => process.exit(QuorateError === e0.QuorateError ? 0 : 2));
`;

step('every entry point can be imported and required', () => {
  writeFileSync(join(folder, 'use.mjs'), imports);
  writeFileSync(join(folder, 'use.cjs'), requires);
  for (const program of ['use.mjs', 'use.cjs']) run('node', [program], folder);
});

/** Runs the program of README.md twice. The second time, it must find its stored result. */
function runReadme(home: string): void {
  const [, program = ''] = /```js agent\.mjs\n(.*?)```/s.exec(readFileSync(join(root, 'README.md'), 'utf8')) ?? [];
  writeFileSync(join(home, 'agent.mjs'), program);
  for (const steps of ['planning tides\nwriting on tides\n', ''])
    expectOutput(`${steps}accepted\n`, ['agent.mjs'], home);
}
step('the program of README.md runs in that application', () => runReadme(folder));

/** Runs tsc, and allows errors only in other packages: libp2p and Yjs name types of both the DOM and Node.js. */
function compileOurs(args: readonly string[]): void {
  const { status, stdout } = spawnSync('tsc', args, { cwd: folder, env, encoding: 'utf8' });
  const errors = stdout.split('\n').filter((line) => /^\S/.test(line));
  const isOfOthers = errors.length > 0 && errors.every((line) => /^node_modules\/(?!quorate\/dist)/.test(line));
  if (status !== 0 && !isOfOthers) throw new Error(`tsc ended with ${status}: ${stdout}`);
}

step('a program in TypeScript compiles, declarations checked', () => {
  writeFileSync(join(folder, 'use.mts'), imports);
  const settings = ['--noEmit', '--strict', '--skipLibCheck', 'false', '--types', 'node', '--module', 'nodenext'];
  const using = (lib: string): string[] => [...settings, '--target', 'es2024', '--lib', lib, 'use.mts'];
  run('tsc', using('es2024,esnext.disposable,dom'), folder);
  compileOurs(using('es2024,esnext.disposable'));
});

/** Imports only `quorate`, although some of the inferred types are exported by other entry points. */
const library = `import { createMesh } from 'quorate';
export const mesh = await createMesh();
export const { registry, membership, coordination, agents, workflows, variables, infrastructure } = mesh;
export const status = mesh.status();
export const { peers, feeds, coordination: { zone, replica } } = status;
export const { findings } = mesh.health();
export const members = membership.members();
export const checkups = await membership.checkups();
export const strong = registry.lookup('ada')?.strong;
export const lock = await mesh.coordination.lock('deploy');
export const holders = (await mesh.coordination.inspect('deploy'))?.holders;
export const criteria = (await mesh.coordination.tasks('builds').get('one'))?.for;
export const auction = await mesh.coordination.joinAuction('gpu');
export const { terms } = auction;
export const certificate = await auction.certificate();
export const ada = await agents.start('researcher');
export const plan = agents.plan('researcher');
export const history = await workflows.get('release').history();
export const explanation = variables.boolean('on').explain();
export const document = await mesh.documents.open('plan');
export const { libp2p } = mesh;
export const answers = mesh.callAll({}, null);
`;

step('a library can emit declarations for what it gets from a mesh', () => {
  writeFileSync(join(folder, 'library.mts'), library);
  const settings = [
    '--strict',
    '--skipLibCheck',
    '--declaration',
    '--emitDeclarationOnly',
    '--lib',
    'es2024,esnext.disposable',
  ];
  run('tsc', ['--target', 'es2024', '--module', 'nodenext', '--types', 'node', ...settings, 'library.mts'], folder);
});

/** A member that keeps its identity, and so locks its data directory, and listens in all ways. Prints the version that it says it has. */
const member = `import { createMesh } from 'quorate';
const listen = ['/ip4/127.0.0.1/tcp/0', '/ip4/127.0.0.1/tcp/0/ws'];
createMesh({ mode: 'cluster', dataDir: process.argv[2], listen, networkKey: false }).then(async (mesh) => {
  console.log(mesh.status().version);
  await mesh.stop();
});
`;
function runMember(file: string): void {
  const { stdout, stderr } = spawnSync('node', [file, mkdtempSync(join(folder, 'data-'))], {
    cwd: folder,
    env,
    encoding: 'utf8',
  });
  if (stdout.trim() !== manifest.version || withoutSlowness(stderr) !== '')
    throw new Error(`${file} printed: ${stdout}${stderr}`);
}
writeFileSync(join(folder, 'member.mjs'), member);

/** What esbuild needs to put a CommonJS package, such as ws, into an ES module. */
const [, requireInModules = ''] =
  /--banner:js="(.*)"/.exec(readFileSync(join(root, 'docs/contributing/dependencies.md'), 'utf8')) ?? [];

step('runs as one bundled file, and knows its own version there', () => {
  for (const [format, suffix] of [
    ['esm', 'mjs'],
    ['cjs', 'cjs'],
  ] as const) {
    const outfile = join(folder, 'bundle', `app.${suffix}`);
    const banner = { js: format === 'esm' ? requireInModules : '' };
    buildSync({ entryPoints: [join(folder, 'member.mjs')], bundle: true, platform: 'node', format, outfile, banner });
    runMember(outfile);
  }
});

step('is bundled for a page, with nothing of Node.js, and with the Yjs of the page', () => {
  const entry = join(folder, 'page.ts');
  writeFileSync(entry, "import { createMesh } from 'quorate';\ncreateMesh({ mode: 'cluster' });\n");
  const outfile = join(folder, 'bundle', 'page.js');
  const { metafile } = buildSync({
    entryPoints: [entry],
    bundle: true,
    format: 'esm',
    outfile,
    metafile: true,
    absWorkingDir: folder,
  });
  const copies = Object.keys(metafile.inputs).filter((file) => /\/yjs\/|quorate\/dist\/browser/.test(file));
  if (copies.join() !== 'node_modules/yjs/dist/yjs.mjs') throw new Error(`Its Yjs is in ${copies.join(', ')}`);
  const settings = ['--strict', '--skipLibCheck', 'false', '--types', '', '--lib', 'es2024,esnext.disposable,dom'];
  compileOurs(['--noEmit', '--module', 'esnext', '--moduleResolution', 'bundler', ...settings, entry]);
});

/** The program `node` of that version, by npm; undefined when it cannot be fetched. */
function nodeOf(version: string): string | undefined {
  const home = join(root, 'node_modules', '.cache', `node-${version}`);
  const program = join(home, 'node_modules', '.bin', 'node');
  if (!existsSync(program)) {
    mkdirSync(home, { recursive: true });
    writeFileSync(join(home, 'package.json'), '{ "allowScripts": { "node": true } }');
    spawnSync('npm', ['install', '--no-audit', '--no-fund', '--prefer-offline', `node@${version}`], { cwd: home, env });
  }
  if (existsSync(program)) return program;
  console.log(`  – not tried on Node.js ${version}: npm could not fetch it`);
  return undefined;
}

/** The first cannot even parse `using`. The second can load the library. */
const tooOld = ['22.24.0', '24.21.0'] as const;
for (const version of tooOld) {
  const node = nodeOf(version);
  if (node === undefined) continue;
  step(`says on Node.js ${version} what it needs`, () => {
    const expected = `Quorate needs Node.js ${oldestNode} or newer, but ${realpathSync(node)} is ${version}.`;
    for (const program of version === tooOld[0] ? [command] : [command, 'member.mjs']) {
      const { status, stderr } = spawnSync(node, [program], { cwd: folder, encoding: 'utf8' });
      if (status !== 1 || !stderr.includes(expected)) throw new Error(`${program} said: ${stderr}`);
    }
  });
}
const oldNode = nodeOf(tooOld[0]);

step('no framework is installed, and an entry point that needs one names it', () => {
  for (const name of integrations) {
    const { stderr } = spawnSync('node', ['--eval', `import('quorate/${name}')`], {
      cwd: folder,
      env,
      encoding: 'utf8',
    });
    const [, missing = ''] = /Cannot find package '([^']+)'/.exec(stderr) ?? [];
    if (!frameworks.includes(missing)) throw new Error(`quorate/${name} said: ${stderr}`);
  }
});

step("with React alone, quorate/react is bundled for a page, has types, and begins with 'use client'", () => {
  const packages = (['react', '@types/react'] as const).map((name) => `${name}@${manifest.devDependencies[name]}`);
  run('npm', ['install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund', ...packages], folder);
  const entry = join(folder, 'hooks.ts');
  writeFileSync(entry, "export * from 'quorate/react';\n");
  buildSync({ entryPoints: [entry], bundle: true, format: 'esm', write: false });
  const settings = ['--strict', '--skipLibCheck', 'false', '--types', '', '--lib', 'es2024,esnext.disposable,dom'];
  compileOurs(['--noEmit', '--module', 'esnext', '--moduleResolution', 'bundler', ...settings, entry]);
  if (!readFileSync(join(installed, 'dist/react.js'), 'utf8').startsWith('"use client"'))
    throw new Error('The build has dropped the directive.');
});

step('installs beside an old framework, whose adapter names the versions that it needs', () => {
  const flags = ['--strict-peer-deps', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'];
  run('npm', ['install', ...flags, 'ai@6'], folder);
  const { stderr } = spawnSync('node', ['--eval', "import('quorate/ai-sdk')"], { cwd: folder, env, encoding: 'utf8' });
  if (!/QuorateError: quorate\/ai-sdk needs ai >=.* The installed 6\./.test(stderr))
    throw new Error(`It said: ${stderr}`);
});

if (isBrief) process.exit(0);

step('with the frameworks, these entry points can be imported and required, and have types', () => {
  const tested: Readonly<Record<string, string>> = manifest.devDependencies;
  const packages = frameworks.map((name) => `${name}@${tested[name]}`);
  run('npm', ['install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund', ...packages], folder);
  const program = integrations.map((name, i) => `export * as e${i} from 'quorate/${name}';\n`).join('');
  writeFileSync(join(folder, 'frameworks.mts'), program);
  run('node', ['frameworks.mts'], folder);
  run('node', ['--eval', integrations.map((name) => `require('quorate/${name}');`).join('')], folder);
  const settings = ['--noEmit', '--strict', '--skipLibCheck', 'false', '--types', 'node', '--module', 'nodenext'];
  compileOurs([...settings, '--target', 'es2024', '--lib', 'es2024,esnext.disposable,dom', 'frameworks.mts']);
});

const repository = join(folder, 'quorate.git');
function commitFrom(tree: string, path: string): void {
  const git = ['--git-dir', repository, '--work-tree', tree, '-c', 'user.name=check', '-c', 'user.email=check@invalid'];
  run('git', [...git, 'add', path], tree);
  run('git', [...git, 'commit', '--quiet', '--no-verify', '--no-gpg-sign', '--message', `Add ${path}`], tree);
}
step('the working tree is committed to a repository of its own', () => {
  run('git', ['init', '--quiet', '--bare', repository]);
  commitFrom(root, '.');
});

/** Installs from git, on a machine that has this `node` and none of the project's tools. Returns the new folder. */
function installFromGit(node: string, ...how: readonly string[]): string {
  const home = mkdtempSync(join(tmpdir(), 'quorate-git-'));
  process.on('exit', () => rmSync(home, { recursive: true, force: true }));
  writeFileSync(join(home, 'package.json'), '{}');
  const others = (process.env['PATH'] ?? '').split(delimiter).filter((path) => !path.startsWith(root));
  const url = `git+${pathToFileURL(repository)}`;
  execFileSync('npm', ['install', '--prefix', home, '--prefer-offline', '--no-audit', '--no-fund', ...how, url], {
    cwd: home,
    env: { ...env, PATH: [dirname(realpathSync(node)), ...others].join(delimiter) },
    stdio: 'pipe',
  });
  return home;
}

function expectAsPacked(fromGit: string, program: string): void {
  // The two builds name different commits, so the hashes in the names of their chunks differ.
  const byName = (of: string) => Map.groupBy(filesOf(of), (file) => file.replace(/-[A-Z0-9]{8}\.js/, '-*.js'));
  const found = byName(fromGit);
  for (const [name, { length }] of byName(installed)) {
    const count = found.get(name)?.length ?? 0;
    if (count !== length) throw new Error(`The tarball has ${length} of ${name}, and the package from git ${count}.`);
  }
  expectVersion(
    run(program, ['--version'], folder),
    run('git', ['--git-dir', repository, 'rev-parse', 'HEAD']).slice(0, 8),
  );
}

step('installs from git with the files of the tarball, and import, command and the program of README.md work', () => {
  const home = installFromGit(process.execPath);
  expectAsPacked(join(home, 'node_modules', 'quorate'), join(home, 'node_modules', '.bin', 'quorate'));
  expectLean(home);
  writeFileSync(join(home, 'use.mjs'), imports);
  run('node', ['use.mjs'], home);
  runReadme(home);
});

// The step above has installed all tools, which takes minutes. The next one is about where npm puts the package.
step('the tools that the build does not need are removed from that repository', () => {
  const { esbuild, highs, node, preact, typescript, '@types/node': types } = manifest.devDependencies;
  const devDependencies = { esbuild, highs, node, preact, typescript, '@types/node': types };
  const tree = mkdtempSync(join(folder, 'tree-'));
  writeFileSync(join(tree, 'package.json'), JSON.stringify({ ...manifest, devDependencies }));
  commitFrom(tree, 'package.json');
});

step(`installs from git globally${oldNode === undefined ? '' : `, also if npm runs on Node.js ${tooOld[0]}`}`, () => {
  const home = installFromGit(oldNode ?? process.execPath, '--global');
  expectAsPacked(join(home, 'lib', 'node_modules', 'quorate'), join(home, 'bin', 'quorate'));
  run('npm', ['ls', '--global', '--all', '--prefix', home], home); // Fails if a package is missing.
  runReadme(join(home, 'lib'));
  expectTools(join(home, 'bin', 'quorate'), folder, { npm_config_prefix: home });
});
