/**
 * Works out where Yjs would put each new item, without changing the document, and refuses what would break its lists.
 *
 * A trial on a second document could not replace this. Yjs accepts an item whose neighbors are in different types, and
 * throws only later, halfway through the honest update that deletes one of them.
 */
import * as Y from 'yjs';
import { maxDepth, Refusal } from './limits.ts';
import {
  type DeleteSet,
  endOf,
  type NewChanges,
  nestedTooDeep,
  originOf,
  referencesOf,
  type Struct,
} from './read-update.ts';

type SharedType = Y.AbstractType<unknown>;

/** One list of items: a type's sequence, or the values that one of its keys has had. A name is a new root type. */
interface List {
  readonly parent: SharedType | string;
  readonly key: string | null;
}

/** The parent is deleted and collected, so Yjs drops the item. */
const gone = undefined;

/** Throws a `Refusal`. Returns the changes with the deletes that they imply. All that they refer to must be present. */
export function checkStructure(doc: Y.Doc, changes: NewChanges): NewChanges {
  const layout = new Layout(doc, changes);
  for (const client of changes.runs.keys()) layout.placeAll(client);
  const { overwritten } = layout;
  return overwritten.clients.size === 0
    ? changes
    : { ...changes, deletes: Y.mergeDeleteSets([changes.deletes, overwritten]) };
}

class Layout {
  /** A key has one value. Yjs would leave the earlier ones of a longer item alive, and later fail to collect them. */
  readonly overwritten: DeleteSet = Y.createDeleteSet();
  readonly #doc: Y.Doc;
  readonly #runs: NewChanges['runs'];
  /** For each client, the lists of the new structs that are placed so far. */
  readonly #lists = new Map<number, (List | typeof gone)[]>();
  /** The depths of the new types. */
  readonly #depths = new Map<List['parent'], number>();

  constructor(doc: Y.Doc, { runs }: NewChanges) {
    this.#doc = doc;
    this.#runs = runs;
    for (const client of runs.keys()) this.#lists.set(client, []);
  }

  /** Places each struct of a client after those that it refers to. A chain of clients may be too long for recursion. */
  placeAll(first: number): void {
    const goals = [Y.createID(first, Number.POSITIVE_INFINITY)];
    const blocked = new Set([first]);
    for (let goal = goals.at(-1); goal !== undefined; goal = goals.at(-1)) {
      const struct = this.#nextUpTo(goal);
      if (struct === undefined) {
        blocked.delete(goal.client);
        goals.pop();
        continue;
      }
      const from = this.#runs.get(goal.client)?.from ?? 0;
      const before = referencesOf(struct, from).find((id) => this.#nextUpTo(id) !== undefined);
      if (before === undefined) this.#lists.get(goal.client)?.push(this.#place(struct, from));
      else if (blocked.has(before.client)) throw new Refusal('malformed', 'its changes build on each other');
      else {
        blocked.add(before.client);
        goals.push(before);
      }
    }
  }

  /** Returns the client's next struct to place, unless the change `id` has its place already. */
  #nextUpTo({ client, clock }: Y.ID): Struct | undefined {
    const run = this.#runs.get(client);
    if (run === undefined || clock < run.from) return undefined;
    const next = run.structs[this.#lists.get(client)?.length ?? 0];
    return next !== undefined && next.id.clock <= clock ? next : undefined;
  }

  #place(struct: Struct, from: number): List | typeof gone {
    if (!(struct instanceof Y.Item)) return gone;
    const list = this.#listFor(struct, from);
    if (list === gone) return gone;
    const { content, id } = struct;
    if (content instanceof Y.ContentType) {
      const depth = this.#depthOf(list.parent) + 1;
      if (depth > maxDepth) throw nestedTooDeep();
      this.#depths.set(content.type, depth);
    }
    if (content instanceof Y.ContentDoc && typeof content.doc.guid !== 'string') {
      throw new Refusal('malformed', 'the id of a subdocument is not text');
    }
    if (list.key === null) return list;
    if (struct.rightOrigin !== null) throw new Refusal('malformed', 'a value of a key is put before another');
    const clock = Math.max(id.clock, from);
    const len = endOf(struct) - 1 - clock;
    if (len > 0) {
      this.overwritten.clients.getOrInsertComputed(id.client, () => []).push({ clock, len });
    }
    return list;
  }

  #listFor(item: Y.Item, from: number): List | typeof gone {
    const neighbors = [originOf(item, from), item.rightOrigin].filter((id) => id !== null);
    if (neighbors.length > 0) {
      const lists = neighbors.map((id) => this.#find(id).list);
      const [left, right] = [lists[0], lists.at(-1)];
      if (left === gone || right === gone) return gone;
      if (left.parent === right.parent && left.key === right.key) return left;
      throw new Refusal('malformed', 'the neighbors of a change are in different types');
    }
    // A decoded item has the name of a root type where an integrated one has the type.
    const parent = item.parent as Y.ID | string;
    const key = item.parentSub;
    if (typeof parent === 'string') return { parent: (this.#doc.share.get(parent) as SharedType) ?? parent, key };
    const { struct, list } = this.#find(parent);
    if (list === gone || !(struct instanceof Y.Item) || struct.content instanceof Y.ContentDeleted) return gone;
    if (struct.content instanceof Y.ContentType) return { parent: struct.content.type, key };
    throw new Refusal('malformed', 'the parent of a change is not a shared type');
  }

  #find(id: Y.ID): { readonly struct: Struct; readonly list: List | typeof gone } {
    const run = this.#runs.get(id.client);
    if (run !== undefined && id.clock >= run.from) {
      const index = Y.findIndexSS(run.structs, id.clock);
      return { struct: run.structs[index] as Struct, list: this.#lists.get(id.client)?.[index] };
    }
    const struct: Struct = Y.getItem(this.#doc.store, id);
    if (!(struct instanceof Y.Item)) return { struct, list: gone };
    return { struct, list: { parent: struct.parent as SharedType, key: struct.parentSub } };
  }

  #depthOf(type: List['parent']): number {
    if (typeof type === 'string') return 0;
    let depth = this.#depths.get(type);
    if (depth !== undefined) return depth;
    depth = 0;
    for (let above = type.parent; above !== null; above = above.parent) depth++;
    return depth;
  }
}
