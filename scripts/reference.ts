/** `npm run reference` writes docs/reference from the source. With `--check`, it only fails if a page is stale. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { commands } from './reference/commands.ts';
import { errors } from './reference/errors.ts';
import { limits } from './reference/limits.ts';
import { page } from './reference/markdown.ts';
import { metrics } from './reference/metrics.ts';
import { options } from './reference/options.ts';
import { python } from './reference/python.ts';
import { routes } from './reference/routes.ts';
import { root } from './reference/source.ts';

const { check } = parseArgs({ options: { check: { type: 'boolean' } } }).values;
mkdirSync(join(root, 'docs/reference'), { recursive: true });

for (const [name, blocks] of Object.entries({ options, errors, limits, commands, routes, metrics, python })) {
  const path = `docs/reference/${name}.md`;
  const [file, text] = [join(root, path), page(await blocks())];
  if (existsSync(file) && readFileSync(file, 'utf8') === text) continue;
  if (check) {
    console.error(`${path} does not match the source. Run 'npm run reference', and commit the result.`);
    process.exitCode = 1;
  } else {
    writeFileSync(file, text);
    console.log(`Wrote ${path}`);
  }
}
