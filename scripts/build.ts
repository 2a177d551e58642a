/**
 * `npm run build` writes dist/ for publishing (see decision record 27). Our own code is bundled, in chunks that are
 * loaded on demand, and imports its packages by name. Only the dashboard, the solver and the ready-made files for pages
 * contain packages. The compiler emits the types, one file for each source file that the types of an entry point reach.
 */

import { execSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, delimiter, isAbsolute, join, relative, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild';
import manifest from '../package.json' with { type: 'json' };
import { currentCommit } from '../src/base/commit.ts';
import { oldestNode } from '../src/base/runtimes.ts';
import { highsFiles } from '../src/features/allocation/solver/highs-files.ts';
import { checkedFrameworks } from './checked-frameworks.ts';
import { unreachedDeclarations } from './declarations.ts';
import { noticesOf, packageOf } from './notices.ts';
import { billOfMaterials } from './supply-chain.ts';

const root = join(import.meta.dirname, '..');

/** All files that this process has put into a bundle. */
const bundled = new Set<string>();

/** Notes the files in a bundle, and returns them. Each bundle that is published must pass through here. */
function noteBundled({ outputs }: Metafile): string[] {
  const files = Object.values(outputs).flatMap(({ inputs }) => Object.keys(inputs));
  for (const file of files) bundled.add(file);
  return files;
}

/** Leaves each import of a package as it is. The application must have the package, so package.json must ask for it. */
export const packagesByName: Plugin = {
  name: 'packages-by-name',
  setup({ onResolve }) {
    const declared = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
    onResolve({ filter: /^[^./]/ }, ({ kind, path }) => {
      if (kind === 'entry-point' || isAbsolute(path)) return undefined;
      if (isBuiltin(path) || declared.some((name) => `${path}/`.startsWith(`${name}/`)))
        return { path, external: true };
      return { errors: [{ text: `Users would not have ${path}. Add its package to "dependencies" in package.json.` }] };
    });
  },
};

const source = join(root, 'src');
const forBrowsers = join(source, 'browser');

/** Puts the commit into the build, which may then run anywhere. */
const fixedCommit: Plugin = {
  name: 'fixed-commit',
  setup({ onLoad }) {
    onLoad({ filter: /src[\\/]base[\\/]commit\.ts$/ }, () => ({
      contents: `export const currentCommit = () => ${JSON.stringify(currentCommit())};`,
    }));
  },
};

/** Puts the dashboard's page into the code, so that it is also in a server that its application has bundled. */
const builtPage: Plugin = {
  name: 'built-page',
  setup({ onLoad }) {
    onLoad({ filter: /dashboard[\\/]page-files\.ts$/ }, async () => ({
      contents: `export const pageFiles = async () => (${JSON.stringify(await buildPage())});`,
    }));
  },
};

/** Puts the solver into the code for the same reason: an application's bundler would leave its WebAssembly behind. */
export const builtSolver: Plugin = {
  name: 'built-solver',
  setup({ onLoad }) {
    onLoad({ filter: /solver[\\/]highs-files\.ts$/ }, () => {
      const { loader, wasm } = highsFiles();
      const files = ['highs.js', 'highs.wasm'].map((name) => `node_modules/highs/build/${name}`);
      for (const file of files) bundled.add(file);
      // A comment of this kind stays with the code in an application's own bundle.
      const contents = `/*! ${noticesOf(files).replaceAll('*/', '* /')} */
        import { gunzipSync } from 'node:zlib';
        export const highsFiles = () => ({
          loader: ${JSON.stringify(loader)},
          wasm: gunzipSync(Buffer.from('${gzipSync(wasm).toString('base64')}', 'base64')),
        });`;
      return { contents };
    });
  },
};

/** Replaces files of src with those at the same path in src/browser, and `node:os` with src/browser/builtins/os.ts. */
const filesForBrowsers: Plugin = {
  name: 'files-for-browsers',
  setup({ onResolve }) {
    onResolve({ filter: /^node:/ }, ({ path }) => {
      const file = join(forBrowsers, `${path.replace('node:', 'builtins/')}.ts`);
      if (existsSync(file)) return { path: file };
      return {
        errors: [
          {
            text: `${path} is not available in browsers. Write ${relative(root, file)}, or replace the importing file in src/browser.`,
          },
        ],
      };
    });
    onResolve({ filter: /^\..*\.ts$/ }, ({ path, resolveDir, importer }) => {
      const file = join(forBrowsers, relative(source, resolve(resolveDir, path)));
      return existsSync(file) && file !== importer ? { path: file } : undefined;
    });
  },
};

/** Makes the ready-made files smaller by code that is loaded and never used: Prometheus metrics, secp256k1 keys, lib0's schemas. */
const withoutUnused: Plugin = {
  name: 'without-unused',
  setup({ onLoad }) {
    onLoad({ filter: /gossipsub[\\/]dist[\\/]src[\\/]metrics\.js$/ }, ({ path }) => {
      const [names, metrics] = readFileSync(path, 'utf8').split('export function getMetrics(');
      if (metrics === undefined) throw new Error('Gossipsub has changed how it creates metrics. Update this plugin.');
      return { contents: `${names}export const getMetrics = undefined;` };
    });
    onLoad({ filter: /lib0[\\/]schema\.js$/ }, () => ({ contents: 'export const $custom = () => undefined;' }));
    onLoad({ filter: /@noble[\\/]curves[\\/]secp256k1\.js$/ }, () => ({
      contents: 'export const secp256k1 = undefined;',
    }));
  },
};

interface Targets {
  readonly 'quorate-source': string;
  readonly browser?: string;
  readonly default: string;
}

/** The source files of the `exports` in package.json that have this condition, by the name of their output. */
function entriesFor(condition: 'default' | 'browser'): Record<string, string> {
  const entries: Record<string, string> = {};
  for (const targets of Object.values<string | Targets>(manifest.exports)) {
    if (typeof targets === 'string' || targets[condition] === undefined) continue;
    const file = join(root, targets['quorate-source']);
    const inPages = join(forBrowsers, relative(source, file));
    entries[basename(targets[condition], '.js')] = condition === 'browser' && existsSync(inPages) ? inPages : file;
  }
  return entries;
}

/** The first with `Map.getOrInsertComputed`. That Safari lacks `using`, so esbuild rewrites it. */
const browsers = ['chrome145', 'firefox144', 'safari26.2'];

const browserOptions = {
  absWorkingDir: root,
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'browser',
  target: browsers,
  inject: [join(forBrowsers, 'builtins/globals.ts')],
  // Some browsers lack the symbols that `using` needs. Any file may be the first to run, so each defines them.
  banner: {
    js: `Symbol.dispose??=Symbol.for('Symbol.dispose');Symbol.asyncDispose??=Symbol.for('Symbol.asyncDispose');`,
  },
  logLevel: 'warning',
} satisfies BuildOptions;

/**
 * Writes the ready-made files for pages without a bundler to `folder`. Its `yjs.js` is the Yjs of the others. Returns
 * their size in bytes, compressed as a web server would send them.
 */
export async function buildForBrowsers(
  folder: string,
  entryPoints: Record<string, string> = { ...entriesFor('browser'), yjs: 'yjs' },
): Promise<number> {
  const { metafile } = await build({
    ...browserOptions,
    entryPoints,
    outdir: folder,
    minify: true,
    legalComments: 'none', // The licences are in a file of their own.
    plugins: [fixedCommit, filesForBrowsers, withoutUnused],
    metafile: true,
  });
  writeFileSync(join(folder, 'LICENSES.txt'), noticesOf(noteBundled(metafile)));
  const files = Object.keys(metafile.outputs);
  return files.reduce((sum, file) => sum + gzipSync(readFileSync(resolve(root, file))).length, 0);
}

/** Writes what the `browser` condition gives to the bundler of an application, which adds one copy of each package. */
export async function buildForBundlers(folder: string): Promise<void> {
  const plugins = [fixedCommit, filesForBrowsers, packagesByName];
  const entryPoints = entriesFor('browser');
  noteBundled((await build({ ...browserOptions, entryPoints, outdir: folder, plugins, metafile: true })).metafile);
}

/**
 * Bundles the page `entry` into `outdir` as an application would, but with `quorate` built from the sources.
 */
export async function bundleApplication(entry: string, outdir: string): Promise<void> {
  const library = mkdtempSync(join(tmpdir(), 'quorate-for-bundlers-'));
  try {
    await buildForBundlers(library);
    const alias = {
      quorate: join(library, 'index.js'),
      'quorate/client': join(source, 'client.ts'),
      'quorate/client-documents': join(source, 'client-documents.ts'),
    };
    const nodePaths = [join(root, 'node_modules')];
    await build({ entryPoints: [entry], outdir, bundle: true, format: 'esm', alias, nodePaths, logLevel: 'warning' });
  } finally {
    rmSync(library, { recursive: true });
  }
}

/** Returns `quorate/client` as one ready-made file. Nothing stands in for Node.js, so an import of that fails. */
export async function buildClient(): Promise<string> {
  const entryPoints = [join(source, 'client.ts')];
  const { metafile, outputFiles } = await build({
    absWorkingDir: root,
    entryPoints,
    bundle: true,
    minify: true,
    format: 'esm',
    target: browsers,
    metafile: true,
    write: false,
  });
  const foreign = noteBundled(metafile).find(packageOf);
  if (foreign) throw new Error(`The client contains ${foreign}, but is served without notices. Remove that import.`);
  return outputFiles.map(({ text }) => text).join('');
}

/**
 * esbuild makes a chunk for each set of entry points that share a file, and Node.js pays for each chunk and each import
 * between them. So what runs only beside the code of a mesh imports all of that code, which then stays in one piece.
 */
const meshInOnePiece: Plugin = {
  name: 'mesh-in-one-piece',
  setup({ onResolve, onLoad }) {
    const namespace = 'beside-mesh';
    const inMesh =
      /^(node|migrate|agents|protocols|p2p|storage|features[\\/](bulk|links|transfer)|control[\\/]operations)[\\/]|^(admin|testing|conformance|control[\\/]namesakes|features[\\/]operations)\.ts$/;
    onResolve({ filter: /\.ts$/ }, ({ kind, path, resolveDir }) => {
      const file = relative(source, resolve(resolveDir, path));
      return kind !== 'import-statement' && inMesh.test(file) ? { path: file, namespace } : undefined;
    });
    onLoad({ filter: /./, namespace }, ({ path }) => ({
      contents: `import './index.ts'; export * from ${JSON.stringify(`./${path}`)};`,
      resolveDir: source,
    }));
  },
};

/**
 * V8 needs five times a file's size to parse it, and the allocator never returns that memory. So the mesh's piece is
 * split in two. This file counts as an entry point only for that, and its own output is deleted.
 */
const splitPoint = { 'split/features': 'src/features/services.ts' };

/** Each process of the demo runs this. Their parent expects it in its own folder. */
const demoHost = 'src/cli/demo/story/host.ts';

/**
 * Writes the files that `require` gets. tsx compiles a required `.js` or `.mjs` file to CommonJS, but not what that file
 * imports on demand, so a mesh would run on two copies of the shared chunks. It leaves a file without an extension to
 * Node.js, which loads it as an ES module.
 */
function writeRequiredEntries(folder: string): void {
  mkdirSync(join(folder, 'required'), { recursive: true });
  for (const name of Object.keys(entriesFor('default'))) {
    writeFileSync(join(folder, 'required', name), `export * from '../${name}.js';\n`);
  }
}

/** Writes the code for Node.js to `folder`. */
export async function buildPrograms(folder: string): Promise<void> {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: {
      ...entriesFor('default'),
      'cli/main': 'src/cli/main.ts',
      'demo-host': demoHost,
      ...splitPoint,
    },
    outdir: folder,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: `node${oldestNode}`,
    plugins: [fixedCommit, builtPage, builtSolver, meshInOnePiece, checkedFrameworks, packagesByName],
    logOverride: { 'ignored-bare-import': 'silent' }, // Those of `meshInOnePiece` only group the files.
    metafile: true,
    logLevel: 'warning',
  });
  // With a single non-ASCII character, even in a comment, V8 stores the file as UTF-16 and loads it a fifth slower.
  for (const file of Object.keys(metafile.outputs).filter((name) => name.endsWith('.js'))) {
    const source = readFileSync(resolve(root, file), 'utf8');
    const escaped = (letter: string): string => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`;
    writeFileSync(resolve(root, file), source.replace(/[^\0-\x7f]/g, escaped));
  }
  rmSync(join(folder, 'split'), { recursive: true });
  writeRequiredEntries(folder);
  noteBundled(metafile);
  writeFileSync(join(folder, 'LICENSES.txt'), noticesOf(bundled));
}

/** Makes `folder` a package that has the code for Node.js in `dist`, and the packages of this repository. */
export async function buildPackageIn(folder: string): Promise<void> {
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ type: 'module', browser: manifest.browser }));
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'), 'junction');
  await buildPrograms(join(folder, 'dist'));
}

/** Writes the program of the demo's processes as one file, with its packages. Only a clone runs that. */
export async function buildForDemo(outfile: string): Promise<void> {
  await build({
    entryPoints: [join(root, demoHost)],
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: `node${oldestNode}`,
    external: ['*/s3-store.ts'], // It has no archive, and that SDK is large.
    banner: { js: `const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);` },
    plugins: [fixedCommit, builtSolver],
    logLevel: 'warning',
  });
}

/** Builds the dashboard, and returns its files by name. */
export async function buildPage(): Promise<Readonly<Record<string, string>>> {
  const { metafile, outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: ['src/page/main.tsx', 'src/page/style.css'],
    outdir: 'page',
    bundle: true,
    minify: true,
    format: 'esm',
    platform: 'browser',
    target: browsers,
    jsx: 'automatic',
    jsxImportSource: 'preact',
    legalComments: 'none',
    plugins: [filesForBrowsers],
    metafile: true,
    write: false,
    logLevel: 'warning',
  });
  const asTheyAre = ['index.html', 'icon.svg'].map((name) => [name, readFileSync(join(source, 'page', name), 'utf8')]);
  return {
    ...Object.fromEntries(asTheyAre),
    ...Object.fromEntries(outputFiles.map(({ path, text }) => [basename(path), text])),
    'LICENSES.txt': noticesOf(noteBundled(metafile)),
  };
}

if (import.meta.main) {
  const dist = join(root, 'dist');
  rmSync(dist, { recursive: true, force: true });
  mkdirSync(dist);
  await buildForBrowsers(join(dist, 'browser'));
  writeFileSync(join(dist, 'browser/client.js'), await buildClient());
  await buildForBundlers(join(dist, 'for-bundlers'));
  await buildPrograms(dist); // Last, so that its notices cover all of dist.
  const packages = new Set([...bundled].flatMap((file) => packageOf(file) ?? []));
  writeFileSync(join(dist, 'sbom.cdx.json'), billOfMaterials(packages));
  const PATH = `${join(root, 'node_modules/.bin')}${delimiter}${process.env['PATH'] ?? ''}`;
  // In a shell, because on Windows it is tsc.cmd. Checking would take as long again, and is left to `npm test`.
  execSync('tsc -p tsconfig.build.json --noCheck', { cwd: root, env: { ...process.env, PATH }, stdio: 'inherit' });
  for (const file of unreachedDeclarations(root)) rmSync(file);
}
