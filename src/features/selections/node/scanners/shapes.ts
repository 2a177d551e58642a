/** Terms speak of a state as the code of its kind sees it: migrated, and with the defaults of newer fields. Pure. */

import type { DescribedShape } from '../../../../agents/shared/kinds/metadata.ts';
import { openState, readVersioned, type StateShape } from '../../../../agents/shared/states/stored-form.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { unmigrated } from '../../../../base/forwarding.ts';
import { type Path, readPath } from '../../../../base/selection/criteria.ts';
import type { Value } from '../../../../base/value.ts';

export interface KnownShapes {
  /** That of this node's code, if it hosts the kind. */
  readonly own?: StateShape | undefined;
  /** That of the host which has defined the kind last. */
  readonly described: DescribedShape | undefined;
}

/** Throws `CONFLICT` if only other code can tell what the state has at these paths, and what `migrate` throws. */
export function stateForTerms(kind: string, shapes: KnownShapes, stored: Value, paths: readonly Path[]): Value {
  const { own, described } = shapes;
  const { version, state } = readVersioned(stored);
  const shape = own ?? (described && { name: kind, initialState: undefined, ...described });
  if (shape === undefined) return state;
  const refusal = (why: string): Error => new QuorateError('CONFLICT', why, { kind, version });
  const mend = `Select on a node that hosts the newest '${kind}' in TypeScript, or let the agent save its state.`;
  const other = `Its state has version ${version} and is not migrated to stateVersion ${shape.stateVersion}. ${mend}`;
  const isReadable = version === shape.stateVersion || (version < shape.stateVersion && own !== undefined);
  if (state !== undefined && !isReadable) throw refusal(other);
  const opened = openState(shape, stored).state;
  if (readPath({ opened }, ['opened', unmigrated]) !== undefined) throw refusal(other);
  const isLacking = (path: Path): boolean => readPath({ state: opened }, path) === undefined;
  if (own === undefined && described?.lacksDefaults && paths.some(isLacking))
    throw refusal(`Its state lacks a field that may have a default. ${mend}`);
  return opened;
}
