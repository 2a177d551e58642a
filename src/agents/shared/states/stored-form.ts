/**
 * The form in which any store keeps a state, so that code and state can change apart. Pure.
 *
 * A stored state gets the default of each field that it lacks, unless the agent has removed that field. So a state is
 * stored with the paths of the defaults that it lacks. Fields without a default are never touched, which is how old code
 * keeps those of newer code. A state with such paths, or with a later `stateVersion`, is stored in an envelope.
 *
 * Releases up to 0.2.0 stored no such paths, and their programs rely on a removed field staying away. So a
 * supervised kind always stores the list, even an empty one, and a state without it gets no defaults there.
 */

import * as v from 'valibot';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';

const field = 'quorate.version';
const paths = v.array(v.array(v.string()));

interface Versioning {
  readonly name: string;
  readonly stateVersion: number;
  readonly migrate?: ((state: never, from: number) => Value) | undefined;
}

/** The names that lead to a field of a state. */
type Path = readonly string[];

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
  /** The defaults that the agent has removed. */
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
function migrated({ name: kind, stateVersion, migrate }: Versioning, stored: Value): Value {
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
    const own = readVersioned(state).version;
    const others = readVersioned(other).version;
    if (Math.max(own, others) > kind.stateVersion) return own >= others ? state : other;
    return withVersion(kind.stateVersion, merge(migrated(kind, state), migrated(kind, other)));
  };

export interface StateShape extends Versioning {
  readonly initialState: unknown;
  /** The kind comes from `defineAgent`. */
  readonly isDefined: boolean;
}

export interface OpenedState {
  /** With `initialState`, it shares nothing with the arguments. */
  readonly state: Value;
  /** The fields that the agent has removed. Undefined if it lacks defaults, and nobody knows why. */
  readonly removed: readonly Path[] | undefined;
}

type Fields = Record<string, unknown>;

/** Returns a stored state as the code of the kind sees it. Throws `WRONG_VERSION`, and what `migrate` throws. */
export function openState(kind: StateShape, stored: Value): OpenedState {
  const { initialState, isDefined, stateVersion } = kind;
  const found = migrated(kind, stored);
  if (initialState === undefined) return { state: found, removed: undefined };
  const state = copyPayload(found ?? initialState) as Value;
  const { version, removed = isDefined ? [] : undefined } = readVersioned(stored);
  const missing = missingIn(state, initialState);
  // What `migrate` leaves out, it means to leave out.
  if (removed === undefined) return { state, removed: missing.length === 0 || version < stateVersion ? [] : undefined };
  const isRemoved = new Set(removed.map(keyOf));
  for (const path of missing.filter((path) => !isRemoved.has(keyOf(path)))) {
    const property = {
      value: copyPayload(at(initialState, path)),
      enumerable: true,
      writable: true,
      configurable: true,
    };
    Object.defineProperty(at(state, path.slice(0, -1)), path.at(-1) as string, property);
  }
  return { state, removed };
}

/** Returns a state as it is stored. `removed` is that of `openState`: it may name fields that only newer code knows. */
export function storedState(kind: StateShape, state: Value, removed: OpenedState['removed']): Value {
  const { initialState, isDefined, stateVersion } = kind;
  if (initialState === undefined) return withVersion(stateVersion, state);
  const missing = missingIn(state, initialState);
  if (removed === undefined && missing.length > 0) return withVersion(stateVersion, state);
  const paths = [...missing, ...(removed ?? []).filter((path) => lacks(at(state, path.slice(0, -1)), path.at(-1)))];
  const unique = [...new Map(paths.map((path) => [keyOf(path), path])).values()];
  return withVersion(stateVersion, state, isDefined && unique.length === 0 ? undefined : unique);
}

/** Returns the paths of the defaults that a value lacks. Only plain objects have fields: lists and Maps are whole. */
export function missingIn(value: unknown, defaults: unknown, path: Path = []): Path[] {
  if (!isPlainObject(defaults) || !isPlainObject(value)) return [];
  return Object.keys(defaults).flatMap((name) =>
    lacks(value, name) ? [[...path, name]] : missingIn(value[name], defaults[name], [...path, name]),
  );
}

const keyOf = (path: Path): string => JSON.stringify(path);
const lacks = (value: unknown, name = ''): boolean => isPlainObject(value) && !Object.hasOwn(value, name);
const at = (value: unknown, path: Path): unknown =>
  path.reduce((part, name) => (isPlainObject(part) ? (part as Fields)[name] : undefined), value);
