/**
 * The size of a document: the bytes of its content that is not deleted, and a fixed amount for each part (`bytesOf`).
 * The encoded document is usually shorter. Keeping the size current costs as much as the change, not the document.
 */
import * as Y from 'yjs';
import { bytesOf, maxDepth } from './limits.ts';
import { type DeleteSet, endOf, type NewChanges, nestedTooDeep, type Struct } from './read-update.ts';

export class DocumentSize {
  readonly #doc: Y.Doc;
  /** For each client, the clock up to which its content is counted. */
  readonly #counted = new Map<number, number>();
  #contentBytes = 0;
  #mayBeLess = false;

  /** The document must be empty. */
  constructor(doc: Y.Doc) {
    this.#doc = doc;
  }

  get bytes(): number {
    let bytes = this.#contentBytes;
    for (const structs of this.#doc.store.clients.values()) bytes += bytesOf.writer + structs.length * bytesOf.item;
    return bytes;
  }

  /** Call it for each transaction, before Yjs collects what that has deleted. */
  readonly count = ({ deleteSet }: Y.Transaction): void => {
    this.#countNew(true);
    for (const [client, ranges] of deleteSet.clients) {
      this.#mayBeLess = true;
      eachPart(this.#doc.store.clients.get(client) ?? [], ranges, (item, start, end) => {
        this.#contentBytes -= finite(contentBytes(item, start, end));
      });
    }
  };

  /** Counts all again, if something was deleted. Only this notices the keys that went with a deleted type. */
  recount(): void {
    if (!this.#mayBeLess) return;
    this.#mayBeLess = false;
    this.#counted.clear();
    this.#contentBytes = 0;
    this.#countNew(false);
  }

  #countNew(withDeleted: boolean): void {
    for (const [client, structs] of this.#doc.store.clients) {
      const clock = this.#counted.get(client) ?? 0;
      const len = endOf(structs.at(-1) as Struct) - clock;
      if (len === 0) continue;
      this.#counted.set(client, clock + len);
      eachPart(structs, [{ clock, len }], (item, start, end) => {
        if (start === 0) this.#contentBytes += nameBytes(item);
        if (withDeleted || !item.deleted) this.#contentBytes += finite(contentBytes(item, start, end));
      });
    }
  }
}

/** Returns by how much the changes would change the size. Throws a `Refusal` for a value that is nested too deep. */
export function growthBy(doc: Y.Doc, { runs, deletes }: NewChanges): number {
  let bytes = 0;
  for (const [client, { from, structs }] of runs) {
    bytes += structs.length * bytesOf.item + (from === 0 ? bytesOf.writer : 0);
    eachPart(structs, [{ clock: from, len: Number.POSITIVE_INFINITY }], (item, start, end) => {
      bytes += contentBytes(item, start, end) + (start === 0 ? nameBytes(item) : 0);
    });
    if (!Number.isFinite(bytes)) throw nestedTooDeep();
    const free = (item: Y.Item, start: number, end: number): void => {
      bytes += growthByDelete(item, Math.max(start, Math.min(end, from - item.id.clock)), end);
    };
    eachPart(structs, deletes.clients.get(client) ?? [], free);
  }
  for (const [client, ranges] of deletes.clients) {
    eachPart(doc.store.clients.get(client) ?? [], ranges, (item, start, end) => {
      bytes += growthByDelete(item, start, end);
    });
  }
  return bytes;
}

/** Deleting a part of an item splits the item. */
function growthByDelete(item: Y.Item, start: number, end: number): number {
  if (item.deleted || start === end) return 0;
  return bytesOf.item * (Number(start > 0) + Number(end < item.length)) - finite(contentBytes(item, start, end));
}

type Ranges = NonNullable<ReturnType<DeleteSet['clients']['get']>>;

/** Visits the items in these ranges of clocks, with the offsets of the part that lies in the range. */
function eachPart(structs: Struct[], ranges: Ranges, visit: (item: Y.Item, start: number, end: number) => void): void {
  const [first, last] = [structs[0], structs.at(-1)];
  if (first === undefined || last === undefined) return;
  for (const { clock, len } of ranges) {
    if (clock >= endOf(last)) continue;
    for (let index = Y.findIndexSS(structs, Math.max(clock, first.id.clock)); index < structs.length; index++) {
      const struct = structs[index] as Struct;
      const at = struct.id.clock;
      if (at >= clock + len) break;
      if (struct instanceof Y.Item) visit(struct, Math.max(0, clock - at), Math.min(struct.length, clock + len - at));
    }
  }
}

/** A value of this node's own may be nested too deep to measure. */
const finite = (bytes: number): number => (Number.isFinite(bytes) ? bytes : 0);

/** An item without neighbors names its key and its root type, even when it is deleted. */
function nameBytes({ origin, rightOrigin, parent, parentSub }: Y.Item): number {
  if (origin !== null || rightOrigin !== null) return 0;
  const root: unknown = parent instanceof Y.AbstractType && parent.parent === null ? Y.findRootTypeKey(parent) : parent;
  return textBytes(parentSub ?? '') + (typeof root === 'string' ? textBytes(root) : 0);
}

function contentBytes({ content }: Y.Item, start: number, end: number): number {
  if (content instanceof Y.ContentString) return textBytes(content.str, start, end);
  if (content instanceof Y.ContentDeleted) return 0;
  if (content instanceof Y.ContentFormat) return textBytes(content.key) + valueBytes(content.value, 0, true);
  if (content instanceof Y.ContentDoc) {
    return bytesOf.subdocument + textBytes(content.doc.guid) + valueBytes(content.opts, 0, false);
  }
  if (content instanceof Y.ContentType) {
    const { type } = content;
    const name = type instanceof Y.XmlElement ? type.nodeName : type instanceof Y.XmlHook ? type.hookName : '';
    return bytesOf.value + textBytes(name);
  }
  const isJson = content instanceof Y.ContentEmbed || content instanceof Y.ContentJSON;
  const values = content.getContent();
  let bytes = 0;
  for (let index = start; index < end; index++) bytes += valueBytes(values[index], 0, isJson);
  return bytes;
}

/** Returns `Infinity` for a value that is nested too deep. */
function valueBytes(value: unknown, depth: number, isJson: boolean): number {
  if (depth > maxDepth) return Number.POSITIVE_INFINITY;
  if (typeof value === 'string') return bytesOf.value + textBytes(isJson ? JSON.stringify(value) : value);
  if (value instanceof Uint8Array) return bytesOf.value + value.length;
  let bytes: number = bytesOf.value;
  if (typeof value !== 'object' || value === null) return bytes;
  if (!Array.isArray(value)) for (const key of Object.keys(value)) bytes += textBytes(key);
  for (const inner of Array.isArray(value) ? value : Object.values(value)) {
    bytes += valueBytes(inner, depth + 1, isJson);
    if (!Number.isFinite(bytes)) break;
  }
  return bytes;
}

/** The length in UTF-8. Half of a surrogate pair counts as the character that replaces it when the pair is split. */
function textBytes(text: string, start = 0, end = text.length): number {
  let bytes = end - start;
  for (let index = start; index < end; index++) {
    const code = text.charCodeAt(index);
    if (code >= 0x80) bytes += code < 0x800 ? 1 : 2;
  }
  return bytes;
}
