/** Loads the modules of an application that is normally built by a compiler or bundler. */
import { resolve } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { isQuorateError, messageOf, QuorateError } from '../base/errors.ts';
import { realClock } from '../base/runtime/clock.ts';
import { Deadline, firstOf, untilAborted } from '../base/runtime/waiting.ts';

/** Time for the imports, which may load a model. A guess. */
export const importMs = 120_000;

/** Resolves with the exports of a module. Its path aliases and its kind of decorators come from `tsconfig.json`. */
export async function compileAndImport(file: string): Promise<Record<string, unknown>> {
  const { createJiti } = await import('jiti');
  const { withoutDecorators } = await import('./decorators.ts');
  const plain = createJiti(file, { fsCache: false });
  const jiti = createJiti(file, {
    // What Node.js can load by itself runs exactly as it does in production.
    tryNative: true,
    tsconfigPaths: true,
    jsx: { runtime: 'automatic' },
    extensions: ['.ts', '.tsx', '.mts', '.cts', '.js', '.jsx', '.mjs', '.cjs'],
    transform: (options) => ({ code: plain.transform(withoutDecorators(options, plain)) }),
    fsCache: false,
    // A second copy of the library would not know that its code is in a dry run.
    nativeModules: ['quorate'],
    // Bundlers replace this marker, which throws anywhere else.
    virtualModules: { 'server-only': {} },
  });
  const module = await jiti.import<Record<string, unknown>>(file);
  // The exports of CommonJS arrive as the default.
  // jiti gives a module without a default export itself as that.
  const main = 'default' in module || typeof module === 'function' ? module['default'] : undefined;
  return { ...(main as object), ...module, default: main };
}

/** Like `compileAndImport`, for a module that must start nothing. */
export async function importFromProject(path: string, interrupted: AbortSignal): Promise<Record<string, unknown>> {
  using late = new Deadline(realClock, importMs, () => new Error('Its import does not end.'));
  // Node.js would advise to change the `type` of the package, which is wrong for a project that is compiled.
  const printers = process.listeners('warning');
  process.removeAllListeners('warning');
  try {
    return await untilAborted(compileAndImport(resolve(path)), firstOf(interrupted, late.signal));
  } catch (cause) {
    interrupted.throwIfAborted();
    if (isQuorateError(cause) && 'package' in cause.data) throw cause;
    const text = `${path} cannot be loaded: ${messageOf(cause)}\nName a module that only defines agents and workflows, and starts nothing. Variables come from .env in the current folder.`;
    throw new QuorateError('INVALID_ARGUMENT', text, { path }, { cause });
  } finally {
    await setImmediate(); // Warnings are emitted a tick later.
    for (const printer of printers) process.on('warning', printer);
  }
}
