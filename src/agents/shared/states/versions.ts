/** A state that has a later `stateVersion` or a list of removed fields is stored in an envelope, whichever store keeps it. */
import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';

const field = 'quorate.version';
const paths = v.array(v.array(v.string()));

export interface Versioning {
  readonly name: string;
  readonly stateVersion: number;
  readonly migrate?: ((state: never, from: number) => Value) | undefined;
}

/** The names that lead to a field of a state. */
export type Path = readonly string[];

type Merge = (state: Value, other: Value) => Value;

const versionIn = (stored: Value): Value => (stored as { readonly [field]?: Value } | null | undefined)?.[field];

/** A state that looks like an envelope gets one in any version. */
export const withVersion = (version: number, state: Value, removed?: readonly Path[]): Value =>
  version === 1 && removed === undefined && versionIn(state) === undefined
    ? state
    : { [field]: version, state, ...(removed && { removed }) };

interface Envelope {
  readonly version: number;
  readonly state: Value;
  /** See `defaults.ts`. */
  readonly removed?: readonly Path[];
}

export function readVersioned(stored: Value): Envelope {
  const version = versionIn(stored);
  if (typeof version !== 'number') return { version: 1, state: stored };
  const { state, removed } = stored as { readonly state?: Value; readonly removed?: unknown };
  return { version, state, ...(v.is(paths, removed) && { removed }) };
}

export const isNewerState = (error: unknown): error is QuorateError =>
  isQuorateError(error, 'WRONG_VERSION') && error.data['reason'] === 'newer-state';

/** Returns a stored state in the version of the kind. Throws `WRONG_VERSION` for a newer one. */
export function migrated({ name: kind, stateVersion, migrate }: Versioning, stored: Value): Value {
  const { version, state } = readVersioned(stored);
  if (version > stateVersion) {
    const text = `Its state has version ${version}, and this process defines '${kind}' with stateVersion ${stateVersion}. Run the newer code on a host.`;
    throw new QuorateError('WRONG_VERSION', text, { kind, version, reason: 'newer-state' });
  }
  if (version === stateVersion || state === undefined || migrate === undefined) return state;
  const result = migrate(state as never, version);
  if (result !== undefined && !(result instanceof Promise)) return result;
  throw new TypeError(`migrate of the kind '${kind}' must return the new state, and not undefined or a promise.`);
}

/** Returns a merge of stored states. Code that is too old for either keeps the newer one. */
export const mergeOfStored =
  (kind: Versioning, merge: Merge): Merge =>
  (state, other) => {
    const [own, others] = [readVersioned(state).version, readVersioned(other).version];
    if (Math.max(own, others) > kind.stateVersion) return own >= others ? state : other;
    return withVersion(kind.stateVersion, merge(migrated(kind, state), migrated(kind, other)));
  };
