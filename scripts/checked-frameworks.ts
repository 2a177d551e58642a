/**
 * An import of a name that an old framework lacks fails before any code runs, and so before an adapter can say which
 * versions it needs. This plugin reads such names from the namespace instead, and checks them.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Plugin } from 'esbuild';
import { frameworks } from '../src/integrations/frameworks/versions.ts';

const helper = (file: string): string =>
  JSON.stringify(join(import.meta.dirname, '../src/integrations/frameworks', file));
const imports = new RegExp(`^import \\{([^}]*)\\} from '((${Object.keys(frameworks).join('|')})(?:/[^']+)?)';`, 'gm');

function rewritten(_statement: string, list: string, path: string, name: string, offset: number): string {
  const values = list
    .split(',')
    .map((entry) => entry.trim())
    .filter((entry) => entry !== '' && !entry.startsWith('type '))
    .map((entry) => entry.split(' as '));
  const [all, check, find] = ['framework', 'check', 'find'].map((word) => word + offset);
  // React runs in pages, and tells its version itself.
  const isReact = name === 'react';
  const version = isReact ? `${all}.version` : `${find}('${name}')`;
  // Each name is read by itself, so that bundlers can still drop the rest of the framework.
  const read = values.map(([exported]) => `${exported}: ${all}.${exported}`);
  return [
    `import * as ${all} from '${path}';`,
    `import { checkedImports as ${check} } from ${helper('versions.ts')};`,
    isReact ? '' : `import { installedVersion as ${find} } from ${helper('installed.ts')};`,
    `const { ${values.map((names) => names.join(': '))} } = ${check}('${name}', ${version}, { ${read} });`,
  ].join('');
}

export const checkedFrameworks: Plugin = {
  name: 'checked-frameworks',
  setup({ onLoad }) {
    onLoad({ filter: /src[\\/](integrations|react)[\\/].*\.ts$/, namespace: 'file' }, async ({ path }) => ({
      contents: (await readFile(path, 'utf8')).replace(imports, rewritten),
      loader: 'ts',
    }));
  },
};
