/**
 * With `node --import`, gives `dist` its packages from the bundle (`scripts/bundle-dependencies.ts`). Other code gets
 * the installed ones. This file is JavaScript, because removing types would slow the start of each process.
 */
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';

const dist = new URL('../dist/', import.meta.url).href;
const list = new URL('../node_modules/.cache/bundle/imports.json', import.meta.url);
const files = new Map(Object.entries(JSON.parse(readFileSync(list, 'utf8'))));

registerHooks({
  resolve(specifier, context, next) {
    const file = context.parentURL?.startsWith(dist) ? files.get(specifier) : undefined;
    return file === undefined ? next(specifier, context) : { url: new URL(file, list).href, shortCircuit: true };
  },
});
