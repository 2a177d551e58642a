/** Decides whether a site can read one of the hub's maps or variables, and waits for its first copy. */
import { allows } from '../../../../base/access/grant.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import type { MirrorAge } from '../../../../base/links/mirror-age.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { covers, type Sort } from '../patterns.ts';
import { isMirrorable } from '../rows/names.ts';
import { neverMirrored } from './age.ts';
import { itemKey } from './catalog.ts';
import type { SiteParts } from './parts.ts';

const wording = {
  maps: { noun: 'map', scope: 'home' },
  variables: { noun: 'variable', scope: 'zone' },
} as const;

export class Reading {
  readonly #parts: SiteParts;
  readonly #sort: Sort;
  readonly #name: string;

  constructor(parts: SiteParts, sort: Sort, name: string) {
    this.#parts = parts;
    this.#sort = sort;
    this.#name = name;
  }

  get state(): 'readable' | 'awaited' | 'refused' {
    const { catalog, links } = this.#parts;
    if (this.#sort === 'maps' && !isMirrorable(this.#name)) return 'refused';
    const patterns = catalog.get('rules');
    if (patterns?.some((pattern) => covers(pattern, this.#sort, this.#name))) {
      return catalog.get(itemKey(this.#sort, this.#name))?.isReadable === false ? 'awaited' : 'readable';
    }
    const grant = links.grantAt(hubName);
    if (grant === undefined) return patterns === undefined ? 'awaited' : 'refused';
    return allows(grant, { verb: 'read', resource: this.#sort, name: this.#name }) ? 'awaited' : 'refused';
  }

  get age(): MirrorAge {
    return this.state === 'readable' ? this.#parts.age.read() : neverMirrored;
  }

  /** Waits for the first copy, and then acts like `check`. */
  async ready(options: OrderingOptions | undefined): Promise<void> {
    const { home, catalog } = this.#parts;
    if (this.state === 'awaited') {
      const { clock, timeoutMs } = home.store;
      using deadline = new Deadline(clock, options?.timeoutMs ?? timeoutMs, () => this.#notYet());
      await catalog.until(() => this.state !== 'awaited', firstOf(deadline.signal, options?.signal));
    }
    this.check();
  }

  /** Throws `NOT_PERMITTED` without a grant, and `NO_VALIDATORS` before the first copy. */
  check(): void {
    const { state } = this;
    if (state === 'awaited') throw this.#notYet();
    if (state === 'refused') {
      throw this.#refusal('not-granted', `this site may not read it. Add it to the ${this.#sort} of the site's grant`);
    }
  }

  readOnly(): QuorateError {
    return this.#refusal('across-link', 'a site cannot change it. Send a message to an agent at the hub');
  }

  #refusal(reason: string, why: string): QuorateError {
    const { noun, scope } = wording[this.#sort];
    const text = `The ${noun} '${this.#name}' is the hub's, and ${why}, or use scope: '${scope}' for a ${noun} of this site.`;
    return new QuorateError('NOT_PERMITTED', text, { reason, link: hubName, name: this.#name });
  }

  #notYet(): QuorateError {
    const text = `The ${wording[this.#sort].noun} '${this.#name}' is the hub's, and this site has no complete copy of it yet. Try again when the link has been up; 'quorate doctor' says what is in the way.`;
    return new QuorateError('NO_VALIDATORS', text, { reason: 'not-mirrored', name: this.#name });
  }
}
