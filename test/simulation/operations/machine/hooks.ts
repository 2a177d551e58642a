/** Module hooks that run the sources of any commit, unchanged, with substitutes for what touches the machine. */
import { existsSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const scheme = 'substitute:';
const table = Symbol.for('quorate.substitutes');
const substitutes = new Map<string, object>();

/** Where earlier commits have the files that the simulation names. */
const formerNames: readonly (readonly [name: string, former: string])[] = [
  ['src/base/runtime/clock.ts', 'src/clock.ts'],
  ['src/features/allocation/solver/solver.ts', 'src/work/workflows/allocation/solver/solver.ts'],
  ['src/features/links/node/transport.ts', 'src/node/links/transport.ts'],
  ['src/migrate/format-machine.ts', 'src/protocols/coordination/primitives/state-machines/format-machine.ts'],
  ['src/node/neighbours/on-machine.ts', 'src/composition/on-site.ts'],
  ['src/node/neighbours/on-machine.ts', 'src/node/site/on-site.ts'],
  ['src/protocols/store/machine/limits.ts', 'src/protocols/coordination/machine/limits.ts'],
  ['src/storage/file-lock.ts', 'src/file-lock.ts'],
];

/** Sources that import `name`, a built-in module or a file such as `src/storage/file-lock.ts`, get `exports` instead. */
export function substitute(name: string, exports: object): void {
  for (const one of namesOf(name)) substitutes.set(one, exports);
}

/** Returns the name of a file, and those that earlier commits have for it. */
export const namesOf = (file: string): string[] => [
  file,
  ...formerNames.flatMap(([name, former]) => (name === file ? former : [])),
];

/** From now on, imports of this checkout's `src` load the one in `checkout`. Its packages come from this checkout. */
export function loadSourcesFrom(checkout: string): void {
  const own = new URL('../../../../', import.meta.url).href;
  const other = pathToFileURL(join(checkout, '/')).href;
  Object.assign(globalThis, { [table]: substitutes });
  const has = (name: string): boolean => existsSync(join(checkout, name));
  const moved = new Map(formerNames.filter(([name, former]) => !has(name) && has(former)));
  const substituted = (name: string) => ({ url: scheme + name, shortCircuit: true });
  registerHooks({
    resolve(specifier, context, next) {
      const { parentURL = own } = context;
      if (!specifier.startsWith('.')) {
        if (!parentURL.startsWith(`${other}src/`)) return next(specifier, context);
        return substitutes.has(specifier) ? substituted(specifier) : next(specifier, { ...context, parentURL: own });
      }
      const { href } = new URL(specifier, parentURL);
      const root = [own, other].find((one) => href.startsWith(`${one}src/`));
      if (root === undefined) return next(specifier, context);
      const name = href.slice(root.length);
      return substitutes.has(name) ? substituted(name) : { url: other + (moved.get(name) ?? name), shortCircuit: true };
    },
    load(url, context, next) {
      if (!url.startsWith(scheme)) return next(url, context);
      const name = url.slice(scheme.length);
      const names = Object.keys(substitutes.get(name)!).filter((one) => one !== 'default');
      const source = `const all = globalThis[Symbol.for('${table.description}')].get('${name}');
        export const { ${names.join(', ')} } = all;
        export default all;`;
      return { format: 'module', source, shortCircuit: true };
    },
  });
}
