/** Which documents a device shares with its crew, and which of its own edits it must withhold. */
import { isDeepStrictEqual } from 'node:util';
import type { AccessGrant } from '../../../../base/access/access.ts';
import { reportUnless } from '../../../../base/catching.ts';
import { hubName } from '../../../../base/links/links.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { sharedRun } from '../../../../base/runtime/shared-run.ts';
import { covers, intersection, type Names } from '../../../../crdt/documents/names.ts';
import type { CrewNotes } from '../../../../protocols/documents/copies/notes.ts';
import type { SiteCopies } from '../../../../protocols/documents/hub.ts';
import type { Links } from '../../wire/links.ts';
import { documentsIn } from '../../wire/readable.ts';

/** The documents with withheld edits that health names. */
const maxWithheld = 100;

export const isAmong = (all: readonly Names[], name: string): boolean => all.some((names) => covers(names, name));

export const isOfCrewAlone = ({ ofCrew, ofHub }: Omit<CrewNotes, 'withheld'>, name: string): boolean =>
  isAmong(ofCrew, name) && !isAmong(ofHub, name);

export class Scope {
  /** What the crew's grant lets this site read. */
  readable: readonly Names[] = [];
  /** Of those, what this device keeps. */
  shared: readonly Names[] = [];
  /** Of those, what it may write. */
  written: readonly Names[] = [];
  /** Rises when `shared` or the crew's grant changes. */
  revision = 0;
  readonly #links: Links;
  readonly #copies: SiteCopies;
  readonly #save: () => void;
  readonly #withheld = new Set<string>();
  #grant: AccessGrant | undefined;
  #ofHub: readonly Names[] = [];
  #stored: { notes: CrewNotes | undefined } | undefined;

  constructor({ links, onError }: Pick<Runtime, 'onError'> & { readonly links: Links }, copies: SiteCopies) {
    const save = sharedRun(() => this.#store());
    this.#links = links;
    this.#copies = copies;
    this.#save = () => void save().catch(reportUnless(onError, 'storing what the crew shares', 'STOPPED'));
  }

  /** Call it when a link or the kept prefixes have changed. */
  review(): void {
    const grant = this.#links.crew?.grant;
    const readable = documentsIn(grant, 'read');
    if (readable.length + this.readable.length === 0) return;
    const ofHub = documentsIn(this.#links.grantAt(hubName), 'read');
    const shared = intersection(this.#copies.kept(), readable);
    if (!isDeepStrictEqual([shared, grant], [this.shared, this.#grant])) this.revision += 1;
    if (!isDeepStrictEqual([readable, ofHub], [this.readable, this.#ofHub])) this.#save();
    this.#grant = grant;
    this.#ofHub = ofHub;
    this.readable = readable;
    this.shared = shared;
    this.written = intersection(shared, documentsIn(grant, 'write'));
  }

  shares(name: string): boolean {
    return isAmong(this.shared, name) && this.#copies.mayCross(name);
  }

  writes(name: string): boolean {
    return isAmong(this.written, name) && this.#copies.mayCross(name);
  }

  isOfCrewAlone(name: string): boolean {
    return isOfCrewAlone({ ofCrew: this.readable, ofHub: this.#ofHub }, name);
  }

  /** Takes an edit that was made on this device. */
  onEdit(name: string): void {
    if (!this.#withholds(name) || this.#withheld.has(name) || this.#withheld.size >= maxWithheld) return;
    this.#withheld.add(name);
    this.#save();
  }

  onRemoved(name: string): void {
    if (!this.#copies.held.holds(name) && this.#withheld.delete(name)) this.#save();
  }

  *problems(): Generator<string> {
    for (const name of this.#withheld) {
      if (this.#withholds(name))
        yield `The edits of document '${name}' stay on this device, because the crew's grant lacks 'write' for it. Add that at the hub, or drop this device's copy with documents.forget('${name}').`;
    }
  }

  /** An edit of one of the hub's documents goes to the hub, or is reported as refused there. */
  #withholds(name: string): boolean {
    return this.shares(name) && !this.writes(name) && this.isOfCrewAlone(name);
  }

  async #store(): Promise<void> {
    const { store, held } = this.#copies;
    if (this.#stored === undefined) {
      this.#stored = { notes: await store.readCrewNotes() };
      for (const name of this.#stored.notes?.withheld ?? []) if (held.holds(name)) this.#withheld.add(name);
    }
    const { readable: ofCrew } = this;
    const notes = ofCrew.length === 0 ? undefined : { ofCrew, ofHub: this.#ofHub, withheld: [...this.#withheld] };
    if (!isDeepStrictEqual(notes, this.#stored.notes)) await store.writeCrewNotes(notes);
    this.#stored.notes = notes;
  }
}
