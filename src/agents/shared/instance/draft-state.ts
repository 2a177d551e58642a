/**
 * The state of a draft: a copy of the committed one, which is compared with that when the call ends. Its parts are plain
 * data, because programs pass them to `structuredClone`, which refuses the proxies that could track their changes.
 */

import { freezeOne } from '../../../base/collections/frozen.ts';
import { type Fields, noteOf, withNote } from '../../../base/encoding/extensions.ts';
import { copyFields } from '../../../base/encoding/field-names.ts';
import { readOnly, thawed } from '../../../base/encoding/snapshot.ts';
import type { AgentId } from '../../../base/value.ts';
import { snapshotToStore } from '../states/state-store.ts';

export class DraftState {
  /** A field that the code has not read yet is still the frozen one of the committed state, and so costs nothing. */
  fields: Fields;
  readonly #agent: AgentId;
  readonly #base: Fields;
  readonly #isStrict: boolean;
  /** The objects that were copied. The code may add others, which stay its own. */
  readonly #copies: object[];

  /** `base` is a snapshot. Its dates are frozen only if the kind `isStrict`, so other kinds share none of it. */
  constructor(agent: AgentId, base: object, isStrict: boolean) {
    this.#agent = agent;
    this.#base = base as Fields;
    this.#isStrict = isStrict;
    this.fields = (isStrict ? withNote(copyFields(base), noteOf(base)) : thawed(this.#base, [])) as Fields;
    this.#copies = isStrict ? [this.fields] : [];
  }

  /** Call it before the code gets this field. */
  thaw(name: string): void {
    const field = this.fields[name];
    if (typeof field === 'object' && field === this.#base[name] && Object.hasOwn(this.fields, name))
      Reflect.set(this.fields, name, thawed(field, this.#copies));
  }

  /** Returns the base itself if nothing has changed. Throws `UNSUPPORTED_VALUE` and `PAYLOAD_TOO_LARGE`. */
  snapshot(): object {
    return snapshotToStore(this.#agent, this.fields, this.#base, this.#isStrict) as object;
  }

  /** Returns the fields for code that only reads them, once the call has returned. */
  forReaders(): object {
    return this.#isStrict ? forReaders(this.fields, true, this.#base) : this.fields;
  }

  /** Makes a later change throw, since it would be lost. */
  close(): void {
    for (const copy of this.#copies.splice(0)) freezeOne(copy);
  }
}

/** Returns a frozen state through which no code can change the snapshot `base`, whose fields it may share. */
export function forReaders(state: object, isStrict: boolean, base = state as Fields): object {
  const fields = copyFields(state) as Fields;
  for (const name in fields) if (fields[name] === base[name]) fields[name] = readOnly(fields[name], isStrict);
  return Object.freeze(withNote(fields, noteOf(state)));
}

/**
 * Returns an object that has the fields of whatever `current` returns, which is told the field that is being read. A
 * factory captures `state` once, while the object behind it changes with each commit and differs in a draft.
 */
export function viewOf(current: (read?: string | symbol) => object, assertWritable: () => void): object {
  const writable = (): object => {
    assertWritable();
    return current();
  };
  // `console.log` looks past the traps of a proxy.
  const target = { [Symbol.for('nodejs.util.inspect.custom')]: () => current() };
  return new Proxy(target, {
    get: (_, name) => Reflect.get(current(name), name),
    has: (_, name) => Reflect.has(current(), name),
    ownKeys: () => Reflect.ownKeys(current()),
    getOwnPropertyDescriptor(_, name) {
      const found = Reflect.getOwnPropertyDescriptor(current(name), name);
      return found && { ...found, configurable: true };
    },
    set: (_, name, value) => Reflect.set(writable(), name, value),
    defineProperty: (_, name, descriptor) => Reflect.defineProperty(writable(), name, descriptor),
    deleteProperty: (_, name) => Reflect.deleteProperty(writable(), name),
    preventExtensions: () => false,
  });
}
