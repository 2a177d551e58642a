/** Compiles decorators as the project's own compiler would. jiti knows only the legacy kind, and fails on fields. */
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { getTsconfig, type TsConfigJson } from 'get-tsconfig';
import type { Jiti, TransformOptions } from 'jiti';
import { demandPackage } from './optional-packages.ts';

/** The declarations of SWC lack its option `decoratorVersion`. */
interface Swc {
  transformSync(source: string, options: object): { readonly code: string };
}

const require = createRequire(import.meta.url);

/** What jiti assumes. */
const withoutTsconfig: TsConfigJson.CompilerOptions = { experimentalDecorators: true, emitDecoratorMetadata: true };

/** Saves most files a second parse. It skips addresses, package names and the tags of comments. */
const decorator = /(?<![\w'"`]|\* )@(?!link\b|ts-)[\p{ID_Start}_$(]/u;

/** The part of a parsed file that a plugin of Babel needs here. */
interface Parsed {
  readonly path: { traverse(visitor: object): void };
}

/** Asks jiti's parser, so that an `@` in a text needs no SWC. That parser fails on some standard decorators. */
function hasDecorators(file: TransformOptions, jiti: Jiti): boolean {
  if (!decorator.test(file.source)) return false;
  let isPlain = false;
  const pre = ({ path }: Parsed): void => {
    isPlain = true;
    path.traverse({
      Decorator() {
        isPlain = false;
      },
    });
  };
  jiti.transform({ ...file, babel: { plugins: [{ pre }] } });
  return !isPlain;
}

/** Returns a TypeScript file with decorators as JavaScript, and any other file as it is. */
export function withoutDecorators(file: TransformOptions, jiti: Jiti): TransformOptions {
  const { source, filename = '', ts } = file;
  if (!ts || !hasDecorators(file, jiti)) return file;
  demandPackage('@swc/wasm', `Compiling the decorators of ${filename}`);
  // `getTsconfig` also fills in what other settings imply, such as `useDefineForClassFields` from `target`.
  const found = getTsconfig(dirname(filename));
  const settings = found === null ? withoutTsconfig : (found.config.compilerOptions ?? {});
  const transform = settings.experimentalDecorators
    ? {
        legacyDecorator: true,
        decoratorMetadata: settings.emitDecoratorMetadata ?? false,
        useDefineForClassFields: settings.useDefineForClassFields ?? false,
      }
    : { decoratorVersion: '2023-11', useDefineForClassFields: true };
  // It is large, and jiti cannot wait for an `import()`.
  const swc: Swc = require('@swc/wasm');
  const { code } = swc.transformSync(source, {
    filename,
    swcrc: false,
    jsc: {
      target: 'esnext',
      parser: { syntax: 'typescript', tsx: filename.endsWith('x'), decorators: true },
      transform: { ...transform, react: { runtime: 'preserve' } },
    },
  });
  return { ...file, source: code, ts: false };
}
