/**
 * Builds the package when a project installs it from git, where `prepare` is the only script that npm runs. npm also
 * runs it after each `npm ci` in a clone, which needs no build. This is JavaScript, because any Node.js may run it.
 */
import { execSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, realpathSync, rmSync, unlinkSync } from 'node:fs';
import { join, sep } from 'node:path';

const root = realpathSync(join(import.meta.dirname, '..'));
const { INIT_CWD, npm_config_cache: cache, npm_config_global_prefix: prefix } = process.env;
const isIn = (path, folder) =>
  existsSync(folder ?? '') && (realpathSync(path) + sep).startsWith(realpathSync(folder) + sep);

// `npm install --global` passes its mode on to the npm that should install the build tools in its temporary clone.
// That one installs no tools, and links the clone in the place where the package is about to be unpacked.
const modes = /^npm_config_(global|location|prefix)$/i;
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !modes.test(name)));
const run = (command, cwd = root) => execSync(command, { cwd, env, stdio: 'inherit' });
const place = join(prefix ?? '', process.platform === 'win32' ? '' : 'lib', 'node_modules/quorate');

/** The link has replaced the folder into which the first npm had put the dependencies. That npm does not notice. */
function restoreDependencies() {
  rmSync(join(place, 'node_modules'), { recursive: true, force: true });
  const files = ['package.json', 'package-lock.json'];
  for (const file of files) copyFileSync(join(root, file), join(place, file));
  run('npm install --omit=dev --ignore-scripts --prefer-offline --no-audit --no-fund', place);
  for (const file of files) unlinkSync(join(place, file));
}

if (!isIn(INIT_CWD ?? root, root)) {
  const isLinked = isIn(root, cache) && existsSync(place) && realpathSync(place) === root;
  if (isLinked) {
    unlinkSync(place);
    mkdirSync(place);
  }
  // Through the link, the first npm may have put some packages into the clone.
  if (isLinked || !existsSync(join(root, 'node_modules/esbuild'))) {
    run('npm ci --include=dev --include=optional --no-audit');
  }
  run('npm run build');
  if (isLinked) restoreDependencies();
}
