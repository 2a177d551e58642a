/** The documents that any site of a hub may read. The validators keep those, because sites see only what they have. */
import { addCount } from '../../../base/collections/maps.ts';
import type { Names } from '../../../crdt/documents/names.ts';
import type { Links } from '../wire/links.ts';
import { readableIn } from '../wire/readable.ts';

const keyOf = ({ start, isExact }: Names): string => `${isExact} ${start}`;

export class GrantedDocuments {
  readonly #links: Pick<Links, 'peer'>;
  readonly #onGranted: (names: Names) => void;
  readonly #bySite = new Map<string, readonly Names[]>();
  /** How many sites may read each set of names. */
  readonly #sites = new Map<string, number>();

  constructor(links: Pick<Links, 'names' | 'peer' | 'onChange'>, onGranted: (names: Names) => void) {
    this.#links = links;
    this.#onGranted = onGranted;
    for (const site of links.names()) this.#update(site);
    links.onChange((site) => this.#update(site));
  }

  has(name: string): boolean {
    if (this.#sites.size === 0) return false;
    for (let length = 0; length <= name.length; length++)
      if (this.#sites.has(keyOf({ start: name.slice(0, length), isExact: false }))) return true;
    return this.#sites.has(keyOf({ start: name, isExact: true }));
  }

  #update(site: string): void {
    const grant = this.#links.peer(site)?.grant;
    const granted = grant === undefined ? [] : readableIn(grant, 'documents');
    const added = granted.filter((names) => addCount(this.#sites, keyOf(names), 1) === 1);
    for (const names of this.#bySite.get(site) ?? []) addCount(this.#sites, keyOf(names), -1);
    if (granted.length > 0) this.#bySite.set(site, granted);
    else this.#bySite.delete(site);
    for (const names of added) this.#onGranted(names);
  }
}
