/**
 * Builds the package when a project installs it from git, where `prepare` is the only script that npm runs. npm also
 * runs it after each `npm ci` in a clone, which needs no build. This is JavaScript, because any Node.js may run it.
 */
import { execSync } from 'node:child_process';
import { existsSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join, sep } from 'node:path';

const root = realpathSync(join(import.meta.dirname, '..'));
const { INIT_CWD, npm_config_cache: cache, npm_config_global_prefix: prefix } = process.env;
const isIn = (path, folder) =>
  existsSync(folder ?? '') && (realpathSync(path) + sep).startsWith(realpathSync(folder) + sep);

// `npm install --global` passes its mode on to the npm that should install the build tools in its temporary clone.
// That one installs no tools, and links the clone in the place where the package is about to be unpacked.
// The place must still be empty. That is why package.json bundles a dependency, which has only types: npm unpacks
// such a package before its dependencies, and any other at the same time.
const modes = /^npm_config_(global|location|prefix)$/i;
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !modes.test(name)));
const run = (command) => execSync(command, { cwd: root, env, stdio: 'inherit' });
const place = join(prefix ?? '', process.platform === 'win32' ? '' : 'lib', 'node_modules/quorate');

// npm runs this twice in its temporary clone.
const isBuilt = isIn(root, cache) && existsSync(join(root, 'dist'));

if (!isIn(INIT_CWD ?? root, root) && !isBuilt) {
  const isLinked = isIn(root, cache) && existsSync(place) && realpathSync(place) === root;
  if (isLinked) {
    unlinkSync(place);
    mkdirSync(place);
  }
  if (!existsSync(join(root, 'node_modules/esbuild'))) run('npm ci --include=dev --include=optional --no-audit');
  run('npm run build');
}
