/**
 * What was done to the documents, and what a copy may and must therefore contain. It knows nothing of the protocol.
 *
 * A document is a list of *markers*, each of which is inserted once. A *realm* is the hub with its members, or a site.
 */
export const hub = 'hub';

export type Verb = 'read' | 'write' | 'manage';
/** What a site may do, by prefix. In a crew's, `{site}` stands for the site. */
export type Rights = Readonly<Record<string, readonly Verb[]>>;

export const markersIn = (text: string): string[] => text.match(/«[^«»]{1,60}»/g) ?? [];

export interface Edit {
  readonly kind: 'insertion' | 'removal';
  readonly marker: string;
  readonly name: string;
  readonly realm: string;
  /** How many deletions of the name had been tried. */
  readonly era: number;
  /** Whether the device had heard of all those. */
  readonly isInformed: boolean;
  /** The realms to which the grants have allowed it to travel, at any time since it was made. */
  readonly mayReach: Set<string>;
  isSaved: boolean;
}

const allows = (rights: Rights, site: string, verb: Verb, name: string): boolean =>
  Object.entries(rights).some(
    ([prefix, verbs]) => name.startsWith(prefix.replace('{site}', site)) && verbs.includes(verb),
  );

export class History {
  readonly edits: Edit[] = [];
  /** For each site, the grants that the hub may have now. There are several after a change with an unknown outcome. */
  readonly #grants = new Map<string, readonly Rights[]>();
  readonly #insertions = new Map<string, Edit>();
  readonly #eras = new Map<string, number>();
  /** The era that the last confirmed deletion of a name has begun. */
  readonly #confirmed = new Map<string, number>();
  readonly #crew: Rights;

  constructor(crew: Rights = {}) {
    this.#crew = crew;
  }

  grantsOf(site: string): readonly Rights[] {
    return this.#grants.get(site) ?? [];
  }

  setGrants(site: string, grants: readonly Rights[]): void {
    this.#grants.set(site, grants);
    for (const edit of this.edits) this.#spread(edit);
  }

  may(realm: string, verb: Verb, name: string): boolean {
    return realm === hub || this.grantsOf(realm).some((rights) => allows(rights, realm, verb, name));
  }

  mayInCrew(realm: string, verb: Verb, name: string): boolean {
    return realm !== hub && allows(this.#crew, realm, verb, name);
  }

  /** Returns the realms that the grants let a document get to from some, if it passes only through those `among`. */
  reach(name: string, from: Iterable<string>, among: readonly string[] = [hub, ...this.#grants.keys()]): Set<string> {
    const passes = (one: string, other: string): boolean =>
      one === hub || other === hub
        ? this.may(one, 'write', name) && this.may(other, 'read', name)
        : this.mayInCrew(one, 'write', name) && this.mayInCrew(other, 'read', name);
    const reached = new Set(from);
    for (const one of reached) for (const other of among) if (passes(one, other)) reached.add(other);
    return reached;
  }

  eraOf(name: string): number {
    return this.#eras.get(name) ?? 0;
  }

  deleted(name: string, outcome: 'confirmed' | 'unknown'): void {
    this.#eras.set(name, this.eraOf(name) + 1);
    if (outcome === 'confirmed') this.#confirmed.set(name, this.eraOf(name));
  }

  /** `heard` is the era that the device knew of when it opened the document. */
  add(made: Pick<Edit, 'kind' | 'marker' | 'name' | 'realm'>, heard: number): Edit {
    const era = this.eraOf(made.name);
    const edit = { ...made, era, isInformed: heard === era, mayReach: new Set([made.realm]), isSaved: false };
    this.edits.push(edit);
    if (edit.kind === 'insertion') this.#insertions.set(edit.marker, edit);
    this.#spread(edit);
    return edit;
  }

  mayReach(marker: string, realm: string): boolean {
    return this.#insertions.get(marker)?.mayReach.has(realm) === true;
  }

  /** Whether a copy with this marker must belong to the present era. */
  isOfPresent(marker: string): boolean {
    const edit = this.#insertions.get(marker);
    return edit !== undefined && this.#isSafe(edit);
  }

  /** Returns what a copy must not contain at any time. Its device has dropped the eras before `clean`. */
  faultsOf(name: string, markers: readonly string[], realm: string, clean: number): string[] {
    const confirmed = this.#confirmed.get(name) ?? 0;
    return markers.flatMap((marker, at) => {
      const edit = this.#insertions.get(marker);
      if (edit?.name !== name || markers.indexOf(marker) !== at) return [`has a stray ${marker}`];
      if (!edit.mayReach.has(realm)) return [`has ${marker}, which has left its grant`];
      return edit.era < confirmed && confirmed <= clean ? [`has ${marker}, which was deleted`] : [];
    });
  }

  /** Returns the saved edits that a copy lacks, of those that `isDue` expects there. */
  lossesOf(name: string, markers: readonly string[], realm: string, isDue: (edit: Edit) => boolean): string[] {
    const edits = this.edits.filter((edit) => edit.name === name);
    const removed = edits.filter(({ kind, mayReach }) => kind === 'removal' && mayReach.has(realm));
    return edits.flatMap((edit) => {
      const { kind, marker } = edit;
      if (!edit.isSaved || !this.#isSafe(edit) || !isDue(edit)) return [];
      if (kind === 'removal') return markers.includes(marker) ? [`has lost the removal of ${marker}`] : [];
      return markers.includes(marker) || removed.some((one) => one.marker === marker) ? [] : [`has lost ${marker}`];
    });
  }

  /** No deletion may take such an edit away. */
  #isSafe({ name, era, isInformed }: Edit): boolean {
    return isInformed && era === this.eraOf(name);
  }

  #spread({ name, mayReach }: Edit): void {
    for (const realm of this.reach(name, mayReach)) mayReach.add(realm);
  }
}
