/**
 * The documents of a site that look shared and are not: kept but not granted, or granted but not kept. Its crew's grant
 * counts too. A document that is neither is the site's own. The log says that once, because others may use the same name.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Logger } from '../../../base/reporting/log.ts';
import { covers, type Names } from '../../../crdt/documents/names.ts';
import type { SiteCopies } from '../../../protocols/documents/hub.ts';

export class Strays {
  readonly #copies: SiteCopies;
  readonly #logger: Logger;
  readonly #names = new Set<string>();
  /** Undefined until the site has a grant. */
  #granted: readonly Names[] | undefined;
  #hasLogged = false;

  constructor(copies: SiteCopies, { logger }: { readonly logger: Logger }) {
    this.#copies = copies;
    this.#logger = logger;
  }

  setGranted(granted: readonly Names[] | undefined): void {
    if (isDeepStrictEqual(granted, this.#granted)) return;
    this.#granted = granted;
    this.checkAll();
  }

  checkAll(): void {
    for (const name of [...this.#names, ...this.#copies.held.names()]) this.check(name);
  }

  check(name: string): void {
    const { held, keeps, mayCross } = this.#copies;
    const isGranted = this.#isGranted(name);
    const notes = held.notesOf(name);
    const hasUnsent = notes !== undefined && notes.position === undefined;
    const isStray = keeps(name) ? isGranted === false && hasUnsent : isGranted === true && held.holds(name);
    if (isStray && mayCross(name)) this.#names.add(name);
    else this.#names.delete(name);
  }

  /** A document that is not kept is being opened. */
  onOpened(name: string): void {
    const { keeps, mayCross } = this.#copies;
    if (keeps(name) || !mayCross(name)) return;
    if (this.#isGranted(name)) this.#names.add(name);
    else if (!this.#hasLogged) {
      this.#hasLogged = true;
      const text = `Document '${name}' stays at this site, so the hub and other sites have their own of that name. To share one, name it in the grant's documents, and call documents.keep here.`;
      this.#logger.warn(text, { name });
    }
  }

  *problems(): Generator<string> {
    for (const name of this.#names) {
      yield this.#copies.keeps(name)
        ? `Document '${name}' is kept here, but the grant of this site does not name it, so its edits do not reach the hub. Add it to the grant's documents at the hub, or keep a longer prefix.`
        : `The hub grants document '${name}', but this device has a copy of its own. To merge the two, call documents.keep({ prefix: '${name}' }) at each start. To drop this one, call documents.forget.`;
    }
  }

  #isGranted(name: string): boolean | undefined {
    return this.#granted?.some((names) => covers(names, name));
  }
}
