/**
 * `npm run build` writes dist/ for publishing. The JavaScript is bundled with its npm dependencies, in chunks that are
 * loaded on demand (see decision record 27). The compiler emits the types, one file for each source file.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { basename, delimiter, join, relative, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { build, type Metafile, type Plugin } from 'esbuild';
import manifest from '../package.json' with { type: 'json' };
import { billOfMaterials } from './supply-chain.ts';

const root = join(import.meta.dirname, '..');

/** Commander and ws are CommonJS modules. They load Node.js modules with `require`, which ES modules lack. */
const builtinsOfCommonJs: Plugin = {
  name: 'builtins-of-commonjs',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^[\w:/]+$/ }, ({ kind, path }) =>
      kind === 'require-call' && isBuiltin(path) ? { path, namespace: 'builtin' } : undefined,
    );
    onLoad({ filter: /.*/, namespace: 'builtin' }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule('${path}')`,
    }));
  },
};

/**
 * Yjs warns when a process loads it twice, because the documents of two copies are incompatible. Only Quorate sees
 * the documents of the bundled copy. So this plugin renames its marker, and an application can load its own Yjs.
 */
const ownYjs: Plugin = {
  name: 'own-yjs',
  setup({ onLoad }) {
    onLoad({ filter: /\/yjs\/dist\/yjs\.mjs$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      const contents = source.replace("'__ $YJS$ __'", "'__ $YJS$ of quorate __'");
      if (contents === source) throw new Error('Yjs has changed how it detects a second copy. Update this plugin.');
      return { contents };
    });
  },
};

/**
 * A mesh must load the application's copy of the OpenTelemetry API (`src/node/telemetry/load-api.ts`).
 * `quorate up --metrics` uses a bundled copy.
 */
const apiOfApplication: Plugin = {
  name: 'api-of-application',
  setup({ onResolve }) {
    onResolve({ filter: /^@opentelemetry\/api$/ }, ({ kind, path }) =>
      kind === 'dynamic-import' ? { path, external: true } : undefined,
    );
  },
};

const source = join(root, 'src');
const forBrowsers = join(source, 'browser');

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

/** Leaves out code that libp2p loads and Quorate never uses: Prometheus metrics and secp256k1 keys. */
const withoutUnused: Plugin = {
  name: 'without-unused',
  setup({ onLoad }) {
    onLoad({ filter: /gossipsub\/dist\/src\/metrics\.js$/ }, ({ path }) => {
      const [names, metrics] = readFileSync(path, 'utf8').split('export function getMetrics(');
      if (metrics === undefined) throw new Error('Gossipsub has changed how it creates metrics. Update this plugin.');
      return { contents: `${names}export const getMetrics = undefined;` };
    });
    onLoad({ filter: /@noble\/curves\/secp256k1\.js$/ }, () => ({ contents: 'export const secp256k1 = undefined;' }));
  },
};

const pageEntries = { index: 'src/browser/index.ts', certificates: 'src/certificates.ts' };

/** Writes the browser bundle to `folder`. Returns its size in bytes, compressed as a web server would send it. */
export async function buildForBrowsers(
  folder: string,
  entryPoints: Record<string, string> = pageEntries,
): Promise<number> {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints,
    outdir: folder,
    bundle: true,
    splitting: true,
    minify: true,
    format: 'esm',
    platform: 'browser',
    target: 'es2024',
    inject: ['src/browser/builtins/globals.ts'],
    // Some browsers lack the symbols that `using` needs. Any file may be the first to run, so each defines them.
    banner: {
      js: `Symbol.dispose??=Symbol.for('Symbol.dispose');Symbol.asyncDispose??=Symbol.for('Symbol.asyncDispose');`,
    },
    legalComments: 'none',
    plugins: [filesForBrowsers, withoutUnused, ownYjs],
    metafile: true,
    logLevel: 'warning',
  });
  writeFileSync(join(folder, 'LICENSES.txt'), licences(metafile));
  const files = Object.keys(metafile.outputs);
  return files.reduce((sum, file) => sum + gzipSync(readFileSync(join(root, file))).length, 0);
}

/** Writes the bundle and the licences of its packages to `folder`, which then needs no node_modules. */
export async function buildPrograms(folder: string): Promise<void> {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: {
      index: 'src/index.ts',
      admin: 'src/admin.ts',
      certificates: 'src/certificates.ts',
      conformance: 'src/conformance.ts',
      testing: 'src/testing.ts',
      'cli/main': 'src/cli/main.ts',
      indexer: 'src/cli/demo/indexer.ts', // A separate process. Its parent expects it in the same folder.
    },
    outdir: folder,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: `node${manifest.engines.node.replace('>=', '')}`,
    sourcemap: true,
    sourcesContent: false, // src/ is published too.
    legalComments: 'none', // The licences are in a file of their own.
    plugins: [builtinsOfCommonJs, ownYjs, apiOfApplication],
    metafile: true,
    logLevel: 'warning',
  });
  // With a single non-ASCII character, even in a comment, V8 stores the file as UTF-16 and loads it a fifth slower.
  for (const file of Object.keys(metafile.outputs).filter((name) => name.endsWith('.js'))) {
    const source = readFileSync(join(root, file), 'utf8');
    const escaped = (letter: string): string => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`;
    writeFileSync(join(root, file), source.replace(/[^\0-\x7f]/g, escaped));
  }
  writeFileSync(join(folder, 'LICENSES.txt'), licences(metafile));
}

/** Builds the dashboard (`--dashboard`), and returns its files by name. */
export async function buildPage(): Promise<Readonly<Record<string, string>>> {
  const { metafile, outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: ['src/page/main.tsx', 'src/page/style.css'],
    outdir: 'page',
    bundle: true,
    minify: true,
    format: 'esm',
    platform: 'browser',
    target: ['es2024', 'chrome123', 'firefox121', 'safari17.5'],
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
    'LICENSES.txt': licences(metafile),
  };
}

/** The folders of all packages that this process has bundled. */
const bundled = new Set<string>();

/** Returns the licence texts of all bundled packages with their authors, as the licences require. */
function licences({ outputs }: Metafile): string {
  const files = Object.values(outputs).flatMap(({ inputs }) => Object.keys(inputs));
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []));
  for (const folder of folders) bundled.add(folder);
  const entries = [...folders].sort().map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'));
    const texts = readdirSync(join(root, folder))
      .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
      .map((file) => readFileSync(join(root, folder, file), 'utf8').trim());
    // Some packages name their licence and leave its text out.
    if (texts.length === 0 && !license.includes('Apache-2.0')) throw new Error(`${name} has no licence file.`);
    return [`${name} ${version} (${license})`, ...(texts.length === 0 ? ['See ../LICENSE.'] : texts)].join('\n\n');
  });
  return `The files in this folder contain these packages:\n\n${entries.join(`\n\n${'-'.repeat(80)}\n\n`)}\n`;
}

if (import.meta.main) {
  const dist = join(root, 'dist');
  rmSync(dist, { recursive: true, force: true });
  mkdirSync(dist);
  await buildPrograms(dist);
  await buildForBrowsers(join(dist, 'browser'));
  mkdirSync(join(dist, 'page'));
  for (const [name, content] of Object.entries(await buildPage())) writeFileSync(join(dist, 'page', name), content);
  writeFileSync(join(dist, 'sbom.cdx.json'), billOfMaterials(bundled));
  const PATH = `${join(root, 'node_modules/.bin')}${delimiter}${process.env['PATH'] ?? ''}`;
  execFileSync('tsc', ['-p', 'tsconfig.build.json'], { cwd: root, env: { ...process.env, PATH }, stdio: 'inherit' });
}
