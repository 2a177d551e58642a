/** Imports the application's modules that `--load` names. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { QuorateError } from '../base/errors.ts';
import type { Mesh, MeshOptions } from '../index.ts';

/** A module given with `--load`. */
export interface Loaded {
  readonly default?: (mesh: Mesh) => unknown;
  /** The application's state machines. They are needed because this process may run the validator of its host. */
  readonly machines?: NonNullable<MeshOptions['coordination']>['machines'];
}

export async function load(path: string): Promise<Loaded> {
  const file = resolve(path);
  if (!existsSync(file)) throw new QuorateError('INVALID_ARGUMENT', `--load: there is no file ${file}.`, { path });
  const loaded = (await import(pathToFileURL(file).href)) as Loaded;
  if (typeof loaded.default === 'function' || (loaded.default === undefined && loaded.machines !== undefined)) {
    return loaded;
  }
  throw new QuorateError(
    'INVALID_ARGUMENT',
    `${path} registers nothing. It needs: export default async (mesh) => { await mesh.registry.register(…) }, or: export const machines = [defineStateMachine(…)]`,
    { path },
  );
}
