/**
 * The state of a draft: a copy of the committed one, which is compared with that when the call ends. Its parts are plain
 * data, because programs pass them to `structuredClone`, which refuses the proxies that could track their changes.
 */

import { freezeOne } from '../../../base/collections/frozen.ts';
import { type Fields, noteOf, withNote } from '../../../base/encoding/extensions.ts';
import { copyFields } from '../../../base/encoding/field-names.ts';
import { readOnly, thawed } from '../../../base/encoding/snapshot.ts';
import type { AgentId } from '../../../base/value.ts';
import { snapshotToStore } from '../../shared/states/state-store.ts';

export class DraftState {
  /** A field that the code has not read yet is still the frozen one of the committed state, and so costs nothing. */
  fields: Fields;
  readonly #agent: AgentId;
  readonly #base: Fields;
  /** The objects that were copied. The code may add others, which stay its own. */
  readonly #copies: object[];

  /** `base` is a snapshot whose dates are frozen. */
  constructor(agent: AgentId, base: object) {
    this.#agent = agent;
    this.#base = base as Fields;
    this.fields = withNote(copyFields(base), noteOf(base)) as Fields;
    this.#copies = [this.fields];
  }

  /** Call it before the code gets this field. */
  thaw(name: string): void {
    const field = this.fields[name];
    if (typeof field === 'object' && field === this.#base[name] && Object.hasOwn(this.fields, name))
      Reflect.set(this.fields, name, thawed(field, this.#copies));
  }

  /** Returns the base itself if nothing has changed. Throws `UNSUPPORTED_VALUE` and `PAYLOAD_TOO_LARGE`. */
  snapshot(): object {
    return snapshotToStore(this.#agent, this.fields, this.#base, true) as object;
  }

  /** Returns the fields for code that only reads them, once the call has returned. */
  forReaders(): object {
    return forReaders(this.fields, this.#base);
  }

  /** Makes a later change throw, since it would be lost. */
  close(): void {
    for (const copy of this.#copies.splice(0)) freezeOne(copy);
  }
}

/** Returns a frozen state through which no code can change the snapshot `base`, whose fields it may share. */
export function forReaders(state: object, base = state as Fields): object {
  const fields = copyFields(state) as Fields;
  for (const name in fields) if (fields[name] === base[name]) fields[name] = readOnly(fields[name]);
  return Object.freeze(withNote(fields, noteOf(state)));
}
