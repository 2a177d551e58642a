/**
 * Bundles the packages that `dist` imports, for the processes that tests start. Most of a node's start is the loading
 * of their many small files. `dist` itself stays as it is published, and `test/use-bundle.mjs` redirects its imports.
 */
// The packages are loaded in any order, and `@peculiar/x509` throws unless this has come before it.
import 'reflect-metadata';
import { globSync, rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import manifest from '../package.json' with { type: 'json' };

const root = join(import.meta.dirname, '..');

/** Packages that stay in their own files, also where another package imports them. */
const external = [
  // A program and Quorate must have the same copy of each.
  ...Object.keys(manifest.peerDependencies),
  // Yjs and the frameworks load these anyway.
  ...['lib0', 'zod'],
  // It reads files beside its own.
  'jiti',
  // Its UMD wrapper hides its calls of `require`.
  'jsonc-parser',
];

const isExternal = (path: string): boolean => external.some((name) => `${path}/`.startsWith(`${name}/`));

async function importsOf(dist: string): Promise<string[]> {
  const { metafile } = await build({
    entryPoints: globSync(['*.js', 'cli/*.js'], { cwd: dist }),
    absWorkingDir: dist,
    outdir: 'unused',
    bundle: true,
    external: ['*'],
    format: 'esm',
    metafile: true,
    write: false,
    logLevel: 'error',
  });
  const imports = Object.values(metafile.outputs).flatMap((output) => output.imports.map(({ path }) => path));
  return [...new Set(imports)].filter((path) => !path.startsWith('.') && !isBuiltin(path) && !isExternal(path));
}

/** An entry point in CommonJS would have only a default export. So each lists the names that Node.js finds. */
const namedExports: Plugin = {
  name: 'named-exports',
  setup({ onResolve, onLoad }) {
    const namespace = 'package';
    onResolve({ filter: /./ }, ({ kind, path }) => (kind === 'entry-point' ? { path, namespace } : undefined));
    onLoad({ filter: /./, namespace }, async ({ path }) => {
      const names = Object.keys(await import(path)).filter((name) => name !== 'module.exports');
      return { contents: `export { ${names.join()} } from '${path}';`, resolveDir: root };
    });
  },
};

/** Writes the bundle for the build in `dist` to `folder`, with `imports.json`, which names the file for each import. */
export async function bundleDependencies(dist: string, folder: string): Promise<void> {
  const entryPoints = (await importsOf(dist)).map((path) => ({ in: path, out: path.replaceAll('/', '+') }));
  rmSync(folder, { recursive: true, force: true });
  await build({
    entryPoints,
    absWorkingDir: root,
    outdir: folder,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    // These choose the same files as Node.js.
    conditions: ['module-sync'],
    mainFields: ['main'],
    external,
    banner: { js: `const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);` },
    plugins: [namedExports],
    logLevel: 'warning',
  });
  const files = Object.fromEntries(entryPoints.map((entry) => [entry.in, `${entry.out}.mjs`]));
  // Esbuild cannot follow every `require`, and says nothing. A package that fails here belongs in `external`.
  for (const file of Object.values(files)) await import(pathToFileURL(join(folder, file)).href);
  writeFileSync(join(folder, 'imports.json'), JSON.stringify(files));
}

if (import.meta.main) await bundleDependencies(join(root, 'dist'), join(root, 'node_modules/.cache/bundle'));
