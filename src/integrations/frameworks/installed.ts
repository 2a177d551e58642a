import { attempt, codeOf } from '../../base/catching.ts';

/**
 * Returns the version of the package that an import from here finds, or undefined where that cannot be told, as in a
 * page. It reads the file, because not every package exports its package.json.
 */
export function installedVersion(name: string): string | undefined {
  const fs = globalThis.process?.getBuiltinModule?.('node:fs');
  const here = import.meta.url;
  // The bundle of an application may contain another version than the one that lies beside it.
  if (fs === undefined || !/^file:.*\/quorate\/dist\/[^/]+$/.test(here)) return undefined;
  for (const folders = here.split('/').slice(0, -1); folders.length > 2; folders.pop()) {
    const file = new URL([...folders, 'node_modules', name, 'package.json'].join('/'));
    // The file may be absent, or the process may have no permission to look.
    const text = attempt(
      () => fs.readFileSync(file, 'utf8'),
      (error) => codeOf(error) !== undefined || (error as Error).name === 'NotCapable',
    );
    if (text !== undefined) return JSON.parse(text).version;
  }
  return undefined;
}
