/**
 * Which nodes hold which documents. A node has one shared entry for each document that it holds. Its value is a
 * *stamp*: 0 while the document is only stored there, and a new random number each time that it is opened there.
 *
 * One further entry has the prefixes that the node keeps. It stands for all closed copies below them, so that other
 * nodes never have to read their names. Only a copy of a later generation has an entry all the same.
 */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import { entryKeys } from '../sharing/entry-keys.ts';
import type { SharedEntries } from '../sharing/shared-entries.ts';
import { generationIn, nameIn } from './keys.ts';
import { documentListCap, keptDocumentsCap, maxAnnouncedBytes, maxKeptDocuments, maxKeptPrefixes } from './limits.ts';

const { prefix } = entryKeys.document;
export const storedStamp = 0;

/** Returns the document whose holders have entries under this key. */
export const documentOfKey = (key: string): string | undefined =>
  key.startsWith(prefix) ? key.slice(prefix.length) : undefined;

const isStamp = (value: Value): value is number => Number.isSafeInteger(value) && (value as number) >= 0;

const arePrefixes = (value: Value): value is string[] =>
  Array.isArray(value) && value.length <= maxKeptPrefixes && value.every((one) => typeof one === 'string');

const isBelow = (prefixes: readonly string[], key: string): boolean =>
  prefixes.some((one) => nameIn(key).startsWith(one));

export class Holders {
  /** The keys of this node's copies that have an entry. */
  readonly held = new Set<string>();
  /** Those of them that are open here. */
  readonly open = new Set<string>();
  /** What this node keeps. */
  prefixes: readonly string[] = [];
  /** The keys of the closed copies that have no entry. */
  readonly #unlisted = new Set<string>();
  /** The other live nodes that keep anything. Undefined after a change. */
  #keepers: (readonly [NodeId, readonly string[]])[] | undefined;
  readonly #entries: SharedEntries;
  /** The keys with a generation that some node holds, by name. */
  readonly #later = new Map<string, readonly string[]>();
  #bytes = 0;

  constructor(entries: SharedEntries) {
    this.#entries = entries;
    for (const key of this.names()) this.#index(key);
    entries.onAnyKey((entry) => {
      if (entry.startsWith(prefix)) this.#index(entry.slice(prefix.length));
      else if (entry === entryKeys.holder) this.#keepers = undefined;
    });
  }

  /** Returns the keys under which live nodes hold a document. */
  keysOf(name: string): string[] {
    const isHeld = (key: string): boolean =>
      this.#unlisted.has(key) || this.#entries.of(entryKeys.document(key)).size > 0;
    return [name, ...(this.#later.get(name) ?? [])].filter(isHeld);
  }

  holds(key: string): boolean {
    return this.held.has(key) || this.#unlisted.has(key);
  }

  /** Returns the keys of all copies of this node. */
  own(): string[] {
    return [...this.held, ...this.#unlisted];
  }

  get count(): number {
    return this.held.size + this.#unlisted.size;
  }

  keeps(key: string): boolean {
    return isBelow(this.prefixes, key);
  }

  /** Sets what this node keeps. A copy that is no longer kept gets an entry again, if the list has room. */
  keep(prefixes: readonly string[]): void {
    this.prefixes = prefixes;
    this.#introduce();
    for (const key of this.own()) {
      const isMisplaced = !this.open.has(key) && this.#needsEntry(key, storedStamp) !== this.held.has(key);
      if (isMisplaced && this.hasRoomFor(key, storedStamp)) this.announce(key, storedStamp);
    }
  }

  /** Returns undefined for a node that is not live, or does not meet others. */
  prefixesOf(node: NodeId): readonly string[] | undefined {
    const value = this.#entries.of(entryKeys.holder).get(node);
    return arePrefixes(value) ? value : undefined;
  }

  /** Returns what any live node keeps. */
  allPrefixes(): string[] {
    return [...this.prefixes, ...this.#otherKeepers().flatMap(([, prefixes]) => prefixes)];
  }

  /** Returns the other live nodes that keep a name. */
  keepersOf(name: string): NodeId[] {
    return this.#otherKeepers().flatMap(([node, prefixes]) => (isBelow(prefixes, name) ? [node] : []));
  }

  /** Whether another node keeps a name, or has a copy of any generation. */
  wants(node: NodeId, name: string): boolean {
    const isHeld = (key: string): boolean => this.stampOf(key, node) !== undefined;
    return isBelow(this.prefixesOf(node) ?? [], name) || this.keysOf(name).some(isHeld);
  }

  /** Returns the other live nodes that want a name, and meet others. */
  wanting(name: string): NodeId[] {
    const holding = this.keysOf(name).flatMap((key) => [...this.#entries.of(entryKeys.document(key)).keys()]);
    const others = holding.filter((node) => node !== this.self && this.prefixesOf(node) !== undefined);
    return [...new Set([...others, ...this.keepersOf(name)])];
  }

  areBothOpen(key: string, peer: NodeId): boolean {
    return this.open.has(key) && (this.stampOf(key, peer) ?? storedStamp) !== storedStamp;
  }

  #otherKeepers(): readonly (readonly [NodeId, readonly string[]])[] {
    this.#keepers ??= [...this.#entries.of(entryKeys.holder)].flatMap(([node, value]) =>
      node !== this.self && arePrefixes(value) && value.length > 0 ? [[node, value] as const] : [],
    );
    return this.#keepers;
  }

  #introduce(): void {
    this.#entries.set(entryKeys.holder, this.prefixes);
  }

  #needsEntry(key: string, stamp: number): boolean {
    return stamp !== storedStamp || generationIn(key) > 0 || !this.keeps(key);
  }

  #index(key: string): void {
    const name = nameIn(key);
    if (name === key) return;
    const keys = (this.#later.get(name) ?? []).filter((other) => other !== key);
    if (this.#entries.of(entryKeys.document(key)).size > 0) keys.push(key);
    if (keys.length > 0) this.#later.set(name, keys);
    else this.#later.delete(name);
  }

  get self(): NodeId {
    return this.#entries.self;
  }

  /** Returns the stamp of a live node, or undefined if it has no entry. This node's own copies always have one. */
  stampOf(name: string, node: NodeId = this.self): number | undefined {
    if (node === this.self && this.#unlisted.has(name)) return storedStamp;
    const value = this.#entries.of(entryKeys.document(name)).get(node);
    return isStamp(value) ? value : undefined;
  }

  /** Returns the other live holders. Those that keep the name count, although they may have no copy yet. */
  others(name: string): { readonly open: readonly NodeId[]; readonly stored: readonly NodeId[] } {
    const open: NodeId[] = [];
    const stored: NodeId[] = [];
    for (const [node, value] of this.#entries.of(entryKeys.document(name))) {
      if (node !== this.self && isStamp(value)) (value === storedStamp ? stored : open).push(node);
    }
    const keepers = generationIn(name) > 0 ? [] : this.keepersOf(name);
    return { open, stored: [...stored, ...keepers.filter((node) => this.stampOf(name, node) === undefined)] };
  }

  /** Returns the keys that have an entry. */
  names(): string[] {
    return [...this.#entries.keys()].filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length));
  }

  /** Returns what a name takes in a node's list. */
  static bytesOf(name: string): number {
    return Buffer.byteLength(name) + 32;
  }

  /** The size of this node's list. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The default is for a document that is opened. */
  hasRoomFor(name: string, stamp?: number): boolean {
    if (stamp !== undefined && !this.#needsEntry(name, stamp)) return true;
    return this.held.has(name) || this.#bytes + Holders.bytesOf(name) <= maxAnnouncedBytes;
  }

  /** Throws `LIMIT_EXCEEDED` if this node cannot hold another document. */
  requireRoomFor(name: string, stamp: number): void {
    const isOneTooMany = this.count >= maxKeptDocuments && !this.holds(name);
    if (!isOneTooMany && this.hasRoomFor(name, stamp)) return;
    const { advice, most } = isOneTooMany ? keptDocumentsCap : documentListCap;
    const text = `This node holds too many documents to add '${name}'. ${advice}`;
    throw new QuorateError('LIMIT_EXCEEDED', text, { name, limit: most });
  }

  /** Throws as `requireRoomFor`. */
  announce(name: string, stamp: number): void {
    this.requireRoomFor(name, stamp);
    if (!this.#needsEntry(name, stamp)) {
      this.#unlisted.add(name);
      this.#unlist(name);
      return;
    }
    if (this.held.size === 0) this.#introduce();
    if (!this.held.has(name)) this.#bytes += Holders.bytesOf(name);
    this.#unlisted.delete(name);
    this.held.add(name);
    if (stamp === storedStamp) this.open.delete(name);
    else this.open.add(name);
    this.#entries.set(entryKeys.document(name), stamp);
  }

  withdraw(name: string): void {
    this.#unlisted.delete(name);
    this.#unlist(name);
  }

  #unlist(name: string): void {
    if (!this.held.delete(name)) return;
    this.#bytes -= Holders.bytesOf(name);
    this.open.delete(name);
    this.#entries.delete(entryKeys.document(name));
  }

  /** Calls `listener` when the entries of a document that this node holds or keeps have changed. */
  onChange(listener: (name: string) => void): () => void {
    return this.#entries.onAnyKey((entry) => {
      const key = documentOfKey(entry);
      if (key !== undefined && (this.holds(key) || this.keeps(key))) listener(key);
    });
  }

  /** Calls `listener` when a node that holds documents has come or gone, or keeps others. */
  onNodes(listener: () => void): () => void {
    return this.#entries.onKey(entryKeys.holder, listener);
  }
}
