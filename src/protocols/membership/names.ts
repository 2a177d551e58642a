/** Display names of nodes. The end of the id is appended to a name that is not unique. */

import { addCount } from '../../base/collections/maps.ts';
import { endOfId } from '../../base/identity/node-id.ts';

/**
 * The names that members chose. If a malicious node copies a name, both are shown with the ends of their ids, which are
 * hard to choose.
 */
export class NodeNames {
  readonly #names = new Map<string, string>();
  readonly #holders = new Map<string, number>();

  set(id: string, name: string): void {
    if (this.#names.get(id) === name) return;
    this.delete(id);
    this.#names.set(id, name);
    addCount(this.#holders, name, 1);
  }

  delete(id: string): void {
    const name = this.#names.get(id);
    if (name === undefined) return;
    this.#names.delete(id);
    addCount(this.#holders, name, -1);
  }

  textOf(id: string): string {
    const name = this.#names.get(id);
    if (name === undefined) return endOfId(id);
    return this.#holders.get(name) === 1 ? name : `${name}${endOfId(id)}`;
  }
}
